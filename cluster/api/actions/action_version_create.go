package actions

import (
	"context"
	"errors"
	"fmt"
	"time"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/cluster/keys"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// maxVersions bounds the versions of one key (API page CreateKeyVersion).
const maxVersions = 50

// handleCreateKeyVersion adds a version. Under one of a symmetric key nothing is sealed before every node that may
// answer can open it: it is added first, which is acknowledged once they all have it, and becomes the primary one then.
func handleCreateKeyVersion(ctx context.Context, c *Call) error {
	k, err := c.versionedKey(ctx)
	if err != nil {
		return err
	}
	version := crypto.NewVersionID()
	binding := crypto.MaterialOf(c.service.cfg.RegionID, k.ID, version, algorithmOf(k.Spec))
	wrapped, err := c.newMaterial(ctx, binding)
	if err != nil {
		return err
	}
	command := keys.AddVersion(&k, keys.NewVersion{
		Place: binding, Wrapped: wrapped, KeyLimit: maxVersions, RegionLimit: c.service.cfg.Limits.KeyVersions,
		Interval: max(c.service.cfg.Limits.VersionInterval, 0),
	})
	result, err := c.propose(ctx, command, subject{key: k.ID, refusals: refusals{
		storepb.Code_TOO_SOON: c.errTooYoung(k.ID),
		// Whether all nodes have the other version is known to who added it, and in the end to the leader.
		storepb.Code_PRIMARY_CHANGED: wire.Throttled("another version of key "+k.ID.String()+" is being made", time.Second),
	}})
	if err != nil {
		return err
	}
	added, ok := store.KeyOf(result)
	if !ok {
		return errors.New("api: the result of AddKeyVersion holds no key")
	}
	if binding.Algorithm.Symmetric() {
		if err := c.switchPrimary(ctx, k.ID, version); err != nil {
			// The version is there, and will be primary: whoever is told that nothing was done would make another.
			return fmt.Errorf("%w: switch to version %s of key %s: %v", cluster.ErrOutcomeUnknown, version, k.ID, err)
		}
	}
	c.Answer.Object("KeyVersion")
	c.answerVersion(k.ID, version, added.LastRotation)
	c.Answer.End()
	return nil
}

// mayAddVersion refuses early what the region would refuse in the end, as far as this node can tell: a pair costs a
// hundred thousand times what a refusal does.
func (c *Call) mayAddVersion(k *store.Key) error {
	const clocksApart = 10 * time.Second // a refusal must not hang on whose clock is judged by
	interval := c.service.cfg.Limits.VersionInterval
	switch {
	case c.service.cfg.Now().Sub(k.LastRotation) < interval-clocksApart:
		return c.errTooYoung(k.ID)
	case k.Versions >= maxVersions:
		return wire.NewError(protocol.CodeRejectedLimitExceeded, decimal(maxVersions), "versions")
	}
	return nil
}

// roomForVersion refuses early what the region's limit of versions would refuse.
func (c *Call) roomForVersion(v *store.View) error {
	limit := uint64(c.service.cfg.Limits.KeyVersions)
	if v.Totals().Versions < limit {
		return nil
	}
	return wire.NewError(protocol.CodeRejectedLimitExceeded, limit, "versions of the region")
}

// roomForRotation also rejects a rotation that would take one of the versions that are kept for new keys.
func (c *Call) roomForRotation(v *store.View) error {
	limits := c.service.cfg.Limits
	limit := keys.RotationLimit(limits.KeyVersions, limits.Keys, v.Totals())
	if err := c.roomForVersion(v); err != nil || int(v.Totals().Versions) < limit {
		return err
	}
	return wire.NewError(protocol.CodeRejectedLimitExceeded, limit, "versions that rotation may use (the rest is kept for new keys)")
}

func (c *Call) errTooYoung(id crypto.KeyID) error {
	interval := c.service.cfg.Limits.VersionInterval
	reason := "the newest version of key " + id.String() + " is younger than " + interval.String()
	e := wire.NewError(protocol.CodeRejectedUnsupportedOperation, c.Action.Name, reason)
	return e.With(protocol.ErrorDetails{Reason: protocol.ReasonVersionTooRecent, KeyID: id.String()})
}

// versionedKey finds the key of the request, allowed and fit for a new version, for which there is room.
func (c *Call) versionedKey(ctx context.Context) (found store.Key, err error) {
	err = c.readKey(ctx, func(v *store.View, k *store.Key) error {
		if err := c.checkState(k); err != nil {
			return err
		}
		if k.Origin != originOwn {
			return c.errOrigin(k)
		}
		found = *k
		if err := c.mayAddVersion(k); err != nil {
			return err
		}
		return c.roomForRotation(v)
	})
	return found, err
}

// switchPrimary looks once more whether a version works, as it is stored, and makes it the primary one. Its AddKeyVersion
// was acknowledged to this request: every node that may answer has it. Should this node end before the switch is done,
// the leader does it.
func (c *Call) switchPrimary(ctx context.Context, id crypto.KeyID, version crypto.VersionID) error {
	var wrapped []byte
	var binding crypto.Binding
	err := c.read(ctx, func(v *store.View) error {
		record, err := v.Version(id, version)
		if err != nil {
			return err
		}
		wrapped, binding = record.Wrapped, crypto.MaterialOf(c.service.cfg.RegionID, id, version, record.Algorithm)
		return nil
	})
	if err != nil {
		return err
	}
	if err := c.selfCheck(ctx, binding, wrapped); err != nil {
		return err
	}
	c.grounds = nil // what was allowed is done
	_, err = c.proposeOwn(ctx, keys.SwitchPrimary(binding), subject{key: id, refusals: refusals{
		storepb.Code_PRIMARY_CHANGED: errPrimaryChanged,
	}})
	if err != errPrimaryChanged {
		return err
	}
	return c.read(ctx, func(v *store.View) error { // unless the leader found that it does not work, and replaced it
		_, err := v.Version(id, version)
		return err
	})
}

// errPrimaryChanged says that the leader or another request was faster, and another version is primary by now.
var errPrimaryChanged = errors.New("api: another version is primary")

func (c *Call) answerVersion(id crypto.KeyID, version crypto.VersionID, created time.Time) {
	c.Answer.Text("KeyId", id.String())
	c.Answer.Text("KeyVersionId", version.String())
	c.Answer.Time("CreationDate", created)
}
