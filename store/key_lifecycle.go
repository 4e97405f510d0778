package store

import (
	"math"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// maxDays limits deletion windows, rotation intervals and token lifetimes. It is far above the API's limits, and only
// ensures that adding such a duration to a timestamp cannot overflow.
const maxDays = 3660

// MinDeletionDays is the shortest deletion window that the API allows. From GuardLevel on, the store enforces it too.
const MinDeletionDays = 7

// createKey creates a key with its first version, tags and policy. A key without material starts as PendingImport.
func (a *applier) createKey(c *storepb.CreateKey) (*storepb.Result, error) {
	id, err := parseKeyID(c.KeyId)
	if err != nil {
		return nil, err
	}
	if err := checkNewKey(c, a.featureLevel()); err != nil {
		return nil, err
	}
	// A key id is never reused, even after the key is deleted or destroyed.
	idTaken := a.has(record.Keys, id[:]) || a.findDeletedKey(id) != nil ||
		len(a.recordKeysOf(record.Tombstones, id)) > 0
	if idTaken {
		return nil, reject(storepb.Code_KEY_EXISTS)
	}
	switch {
	case c.Limit != 0 && a.state.Keys >= c.Limit:
		return nil, rejectLimit("keys", c.Limit)
	case len(c.Wrapped) > 0 && c.VersionLimit != 0 && a.state.Versions >= c.VersionLimit:
		return nil, rejectLimit(regionVersionsLimitName, c.VersionLimit)
	}
	k := &storepb.KeyRecord{
		State:              storepb.KeyState_PENDING_IMPORT,
		Spec:               omitDefault(c.Spec, defaultSpec),
		Usage:              omitDefault(c.Usage, defaultUsage),
		Origin:             omitDefault(c.Origin, defaultOrigin),
		ProtectionLevel:    omitDefault(c.ProtectionLevel, defaultProtectionLevel),
		Description:        c.Description,
		Creator:            c.Creator,
		CreatedMs:          a.timestamp,
		RotationIntervalMs: c.RotationIntervalMs,
		Tags:               uint32(len(c.Tags)),
		Policy:             c.Policy != "",
	}
	if c.Local {
		k.Pairing = &storepb.Pairing{Local: true}
	}
	if k.RotationIntervalMs != 0 {
		k.NextRotationMs = a.timestamp + k.RotationIntervalMs
	}
	if len(c.Wrapped) > 0 {
		k.State = storepb.KeyState_ENABLED
		k.PrimaryVersion = c.VersionId
		k.Versions = 1
		a.putVersion(id, crypto.VersionID(c.VersionId), a.timestamp, c.Algorithm, c.Wrapped)
	}
	for _, tag := range c.Tags {
		a.put(record.Tags, record.ChildKey(id, tag.Key), &storepb.TagRecord{Value: tag.Value})
	}
	if k.Policy {
		stored := &storepb.PolicyRecord{Policy: c.Policy, Principals: c.Principals, AwsPolicy: c.AwsPolicy}
		a.put(record.Policies, id[:], stored)
	}
	if k.Policy || k.Tags > 0 { // a write to this id may have been authorized before the key existed
		a.markAttributesChanged(id, k)
	}
	a.put(record.Created, record.CreatedKey(k.CreatedMs, id), nil)
	a.state.Keys++
	a.putKey(id, nil, k)
	return &storepb.Result{Code: storepb.Code_OK, KeyId: c.KeyId, Key: k, VersionId: c.VersionId}, nil
}

// checkNewKey rejects a CreateKey command whose fields are invalid or inconsistent.
func checkNewKey(c *storepb.CreateKey, level uint32) error {
	hasMaterial := len(c.Wrapped) > 0
	if hasMaterial {
		if _, err := parseVersionID(c.VersionId); err != nil {
			return err
		}
	}
	switch {
	case hasMaterial && (c.Algorithm == 0 || c.Algorithm > math.MaxUint8):
		return rejectInvalid("algorithm %d", c.Algorithm)
	case !hasMaterial && (len(c.VersionId) != 0 || c.Algorithm != 0):
		return rejectInvalid("a version without material")
	}
	if err := checkInterval(c.RotationIntervalMs); err != nil {
		return err
	}
	if err := checkSpec(c, level); err != nil {
		return err
	}
	return checkTags(c.Tags)
}

// checkSpec rejects a new key whose spec is unknown at a feature level, or whose spec, origin, material and rotation
// settings do not fit together.
func checkSpec(c *storepb.CreateKey, level uint32) error {
	imported := c.Origin == originExternal
	switch algorithm := specAlgorithm(c.Spec); {
	case !isKnownAt(algorithm, level):
		return rejectInvalid("spec %q", c.Spec)
	case imported == (len(c.Wrapped) > 0):
		return rejectInvalid("origin %q, material of %d bytes", c.Origin, len(c.Wrapped))
	case c.RotationIntervalMs != 0 && (imported || !algorithm.CanAutoRotate()):
		return rejectInvalid("rotation of a key of spec %q and origin %q", c.Spec, c.Origin)
	case imported && !isImportableAt(algorithm, level):
		return rejectInvalid("origin %q of a key of spec %q", c.Origin, c.Spec)
	case imported:
		return nil
	}
	return checkAlgorithmMatchesSpec(c.Spec, c.Algorithm)
}

// checkInterval rejects an interval that is negative or could overflow when added to a timestamp.
func checkInterval(ms int64) error {
	if ms < 0 || ms > maxDays*24*time.Hour.Milliseconds() {
		return rejectInvalid("rotation interval of %d ms", ms)
	}
	return nil
}

// enableOrDisableKey sets a key that is Enabled or Disabled to one of these two states. It changes nothing if the key
// already has that state, and rejects a key whose imported material has expired. It affects only this node; package
// lease in cluster makes DisableKey final on all nodes.
func (a *applier) enableOrDisableKey(rawID []byte, to storepb.KeyState) (*storepb.Result, error) {
	return a.updateKey(rawID, func(k *storepb.KeyRecord) error {
		if err := a.requireEnabledOrDisabled(k); err != nil {
			return err
		}
		if to == storepb.KeyState_ENABLED && replica.IsBlocked(k.Replication) {
			return rejectByRule(storepb.Rejection_ORDER_IN_FORCE)
		}
		a.setState(k, to)
		return nil
	})
}

func (a *applier) requireEnabledOrDisabled(k *storepb.KeyRecord) error {
	if state := a.effectiveState(k); state != storepb.KeyState_ENABLED && state != storepb.KeyState_DISABLED {
		return rejectState(state)
	}
	return nil
}

// scheduleKeyDeletion sets a key to PendingDeletion and sets its deletion time. It rejects a key that has deletion
// protection or is already pending deletion, and the primary of a key with replicas.
func (a *applier) scheduleKeyDeletion(c *storepb.ScheduleKeyDeletion) (*storepb.Result, error) {
	tooShort := c.Days == 0 || (c.Days < MinDeletionDays && a.featureLevel() >= GuardLevel)
	if tooShort || c.Days > maxDays {
		return nil, rejectInvalid("window of %d days", c.Days)
	}
	return a.updateKey(c.KeyId, func(k *storepb.KeyRecord) error {
		if k.State == storepb.KeyState_PENDING_DELETION {
			return rejectState(k.State)
		}
		if k.DeletionProtection {
			return reject(storepb.Code_DELETION_PROTECTION)
		}
		if a.isShared(k) && a.requirePrimary(k) == nil {
			return rejectByRule(storepb.Rejection_HAS_REPLICAS)
		}
		a.setState(k, storepb.KeyState_PENDING_DELETION)
		k.DeleteAtMs = a.timestamp + int64(c.Days)*24*time.Hour.Milliseconds()
		return nil
	})
}

// cancelKeyDeletion moves a key from PendingDeletion to Enabled or, if the command says so, to Disabled, whatever its
// state was before. A key without material becomes PendingImport.
func (a *applier) cancelKeyDeletion(c *storepb.CancelKeyDeletion) (*storepb.Result, error) {
	return a.updateKey(c.KeyId, func(k *storepb.KeyRecord) error {
		if k.State != storepb.KeyState_PENDING_DELETION {
			return rejectState(replica.State(k))
		}
		k.DeleteAtMs = 0
		switch {
		case len(k.PrimaryVersion) == 0:
			a.setState(k, storepb.KeyState_PENDING_IMPORT)
		case c.Disabled:
			a.setState(k, storepb.KeyState_DISABLED)
		default:
			a.setState(k, storepb.KeyState_ENABLED)
		}
		return nil
	})
}

// updateKeyDescription replaces a key's description. It rejects a key that is pending deletion.
func (a *applier) updateKeyDescription(c *storepb.UpdateKeyDescription) (*storepb.Result, error) {
	return a.updateKey(c.KeyId, func(k *storepb.KeyRecord) error {
		if k.State == storepb.KeyState_PENDING_DELETION {
			return rejectState(k.State)
		}
		k.Description = c.Description
		return nil
	})
}

// updateKey calls change on a copy of a key's record and writes the copy if it differs. The result contains the updated
// record. If change returns an error, the record is not written, but other records that change wrote stay written.
func (a *applier) updateKey(rawID []byte, change func(*storepb.KeyRecord) error) (*storepb.Result, error) {
	id, err := parseKeyID(rawID)
	if err != nil {
		return nil, err
	}
	old, err := a.loadKey(id)
	if err != nil {
		return nil, err
	}
	k := proto.CloneOf(old)
	if err := change(k); err != nil {
		return nil, err
	}
	if !proto.Equal(old, k) {
		a.putKey(id, old, k)
	}
	return &storepb.Result{Code: storepb.Code_OK, KeyId: rawID, Key: k}, nil
}

// setState changes the state in k and records the time and the principal. It does nothing if k already has that state.
// The caller must write k.
func (a *applier) setState(k *storepb.KeyRecord, to storepb.KeyState) {
	if k.State == to {
		return
	}
	k.State = to
	k.StateChangedMs = a.timestamp
	k.StateChangedBy = a.principal
}

// setDeletionProtection turns protection against ScheduleKeyDeletion on or off. It rejects a key that is already
// pending deletion.
func (a *applier) setDeletionProtection(c *storepb.SetDeletionProtection) (*storepb.Result, error) {
	return a.updateKey(c.KeyId, func(k *storepb.KeyRecord) error {
		if k.State == storepb.KeyState_PENDING_DELETION {
			return rejectState(k.State)
		}
		k.DeletionProtection = c.Enabled
		k.DeletionProtectionDescription = ""
		if c.Enabled {
			k.DeletionProtectionDescription = c.Description
		}
		return nil
	})
}
