package store

import (
	"bytes"
	"cmp"
	"math"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// regionVersionsLimitName names the region-wide limit on key versions in a LIMIT result. The limit counts the versions
// of all keys, including first and imported versions.
const regionVersionsLimitName = "versions of the region"

// addKeyVersion adds a version to an enabled key.
//
// The new version of a symmetric key is pending until switchPrimary makes it primary. A node encrypts with a primary
// version as soon as it has applied it, so every node must already have the version to be able to decrypt. If two
// rotations start from the same primary version, the second is rejected, unless it explicitly replaces the pending
// version of the first. Earlier versions still decrypt their ciphertexts.
//
// The versions of an asymmetric key are used side by side, and the first stays primary. A new one is pending only if
// the key has replicas.
func (a *applier) addKeyVersion(c *storepb.AddKeyVersion) (*storepb.Result, error) {
	id, err := parseKeyID(c.KeyId)
	if err != nil {
		return nil, err
	}
	version, err := parseVersionID(c.VersionId)
	if err != nil {
		return nil, err
	}
	if err := checkNewVersion(c); err != nil {
		return nil, err
	}
	old, err := a.loadKey(id)
	if err != nil {
		return nil, err
	}
	if err := a.checkCanAddVersion(c, old); err != nil {
		return nil, err
	}
	if a.has(record.Versions, record.VersionKey(id, version)) {
		return nil, rejectInvalid("version %s exists", version)
	}
	k := proto.CloneOf(old)
	k.Versions = old.Versions + 1
	k.LastRotationMs = a.timestamp
	if len(c.Replaces) != 0 { // no tombstone is needed: the replaced version never encrypted anything
		a.removeVersion(id, record.VersionKey(id, crypto.VersionID(c.Replaces)))
		k.Versions--
	}
	if k.RotationIntervalMs != 0 && !c.KeepSchedule {
		k.NextRotationMs = a.timestamp + k.RotationIntervalMs
	}
	if specAlgorithm(k.Spec).UsesPrimaryVersion() || a.isShared(k) {
		k.NextVersion = c.VersionId
	}
	if !specAlgorithm(k.Spec).UsesPrimaryVersion() && a.isShared(k) {
		k.Replication.UnusedVersions = append(k.Replication.UnusedVersions, c.VersionId)
	}
	a.putVersionRecord(id, version, &storepb.VersionRecord{
		CreatedMs: a.timestamp, Algorithm: c.Algorithm, Wrapped: c.Wrapped, RotationType: c.RotationType,
	})
	a.putKey(id, old, k)
	return &storepb.Result{Code: storepb.Code_OK, KeyId: c.KeyId, Key: k, VersionId: c.VersionId}, nil
}

// checkNewVersion rejects an AddKeyVersion command with a missing or malformed field.
func checkNewVersion(c *storepb.AddKeyVersion) error {
	switch {
	case len(c.Wrapped) == 0:
		return rejectInvalid("a version without material")
	case c.Algorithm == 0 || c.Algorithm > math.MaxUint8:
		return rejectInvalid("algorithm %d", c.Algorithm)
	case len(c.Replaces) != 0 && len(c.Replaces) != record.IDBytes:
		return rejectInvalid("version id of %d bytes", len(c.Replaces))
	}
	return checkInterval(c.MinIntervalMs)
}

// checkCanAddVersion rejects a new version if the key's state, origin or spec does not allow it, the last rotation is
// too recent, another rotation came first, or a version limit is reached.
func (a *applier) checkCanAddVersion(c *storepb.AddKeyVersion, k *storepb.KeyRecord) error {
	switch state := a.effectiveState(k); {
	case state != storepb.KeyState_ENABLED:
		return rejectState(state)
	case cmp.Or(k.Origin, defaultOrigin) != defaultOrigin:
		return reject(storepb.Code_UNSUPPORTED_ORIGIN)
	}
	if err := cmp.Or(a.requirePrimary(k), checkAlgorithmMatchesSpec(k.Spec, c.Algorithm)); err != nil {
		return err
	}
	if len(c.Replaces) != 0 && a.isShared(k) { // a replica may hold the version, and never removes one
		return reject(storepb.Code_PRIMARY_CHANGED)
	}
	replaced := uint32(len(c.Replaces) / record.IDBytes) // 1 if a pending version is replaced, otherwise 0
	pendingChanged := !bytes.Equal(k.NextVersion, c.Replaces)
	primaryChanged := specAlgorithm(k.Spec).UsesPrimaryVersion() && !bytes.Equal(k.PrimaryVersion, c.ExpectedPrimary)
	switch {
	case a.timestamp-lastRotation(k) < c.MinIntervalMs:
		return reject(storepb.Code_TOO_SOON)
	case pendingChanged, primaryChanged:
		return reject(storepb.Code_PRIMARY_CHANGED)
	case c.Limit != 0 && k.Versions-replaced >= c.Limit:
		return rejectLimit("versions", uint64(c.Limit))
	case c.RegionLimit != 0 && a.state.Versions-uint64(replaced) >= c.RegionLimit:
		return rejectLimit(regionVersionsLimitName, c.RegionLimit)
	}
	return nil
}

// switchPrimary puts a key's pending version into use, whatever the key's state. It succeeds without a change if
// that version is already primary.
func (a *applier) switchPrimary(c *storepb.SwitchPrimary) (*storepb.Result, error) {
	if _, err := parseVersionID(c.VersionId); err != nil {
		return nil, err
	}
	r, err := a.updateKey(c.KeyId, func(k *storepb.KeyRecord) error {
		if bytes.Equal(k.PrimaryVersion, c.VersionId) {
			return nil
		}
		if !bytes.Equal(k.NextVersion, c.VersionId) || !replica.CanSwitch(k.Replication, a.regionID(), c.Revision) {
			return reject(storepb.Code_PRIMARY_CHANGED)
		}
		k.NextVersion = nil
		if specAlgorithm(k.Spec).UsesPrimaryVersion() {
			k.PrimaryVersion = c.VersionId
		}
		replica.MarkUsed(k.Replication, c.VersionId)
		return nil
	})
	if err != nil {
		return nil, err
	}
	r.VersionId = c.VersionId
	return r, nil
}

// discountAbandonedVersion sets the time of the last rotation back to the creation of the newest version in use, unless
// a version is pending. A version that was abandoned never encrypts, so it must not postpone the next rotation.
func (a *applier) discountAbandonedVersion(id crypto.KeyID, k *storepb.KeyRecord) {
	if a.featureLevel() < rejoinLevel || k.Replication == nil || k.Origin == originExternal || len(k.NextVersion) > 0 {
		return
	}
	newest := k.CreatedMs
	for _, key := range a.recordKeysOf(record.Versions, id) {
		versionID := key[record.IDBytes:]
		isInUse := !replica.IsUnused(k.Replication, versionID)
		if specAlgorithm(k.Spec).UsesPrimaryVersion() {
			isInUse = bytes.Equal(versionID, k.PrimaryVersion)
		}
		if version := new(storepb.VersionRecord); isInUse && a.load(record.Versions, key, version) {
			newest = max(newest, version.CreatedMs)
		}
	}
	if newest == lastRotation(k) {
		return
	}
	k.LastRotationMs = newest
	if k.RotationIntervalMs != 0 {
		k.NextRotationMs = newest + k.RotationIntervalMs
	}
}

// updateRotationPolicy turns automatic rotation on or off. Either needs an enabled symmetric key that the service
// generated. The next rotation is scheduled one interval after the last, so it can be due immediately.
func (a *applier) updateRotationPolicy(c *storepb.UpdateRotationPolicy) (*storepb.Result, error) {
	if err := checkInterval(c.IntervalMs); err != nil {
		return nil, err
	}
	return a.updateKey(c.KeyId, func(k *storepb.KeyRecord) error {
		switch state := a.effectiveState(k); {
		case state != storepb.KeyState_ENABLED:
			return rejectState(state)
		case cmp.Or(k.Origin, defaultOrigin) != defaultOrigin:
			return reject(storepb.Code_UNSUPPORTED_ORIGIN)
		case !specAlgorithm(k.Spec).CanAutoRotate():
			return reject(storepb.Code_UNSUPPORTED_SPEC)
		}
		if err := a.requirePrimary(k); err != nil {
			return err
		}
		k.RotationIntervalMs = c.IntervalMs
		k.NextRotationMs = 0
		if c.IntervalMs != 0 {
			k.NextRotationMs = lastRotation(k) + c.IntervalMs
		}
		return nil
	})
}

// lastRotation returns the time of the key's last rotation in Unix ms, or its creation time if it was never rotated.
func lastRotation(k *storepb.KeyRecord) int64 { return cmp.Or(k.LastRotationMs, k.CreatedMs) }
