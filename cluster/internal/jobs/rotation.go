package jobs

import (
	"errors"
	"fmt"
	"math"
	"time"

	"meridian/cluster/keys"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// errVersionLimit says that the region has no room for another version.
var errVersionLimit = errors.New("the region has as many key versions as it may")

// rotateDue gives every key whose rotation is due a new primary version.
func (j *Jobs) rotateDue(now time.Time) error {
	if j.Keys.Sealed() {
		return nil
	}
	due, err := j.dueRotations(now)
	if err != nil {
		return err
	}
	var errs []error
	if due.unserved > 0 {
		errs = append(errs, fmt.Errorf("%d keys that are due are of a spec that this node does not serve in FIPS-only mode", due.unserved))
	}
	for _, k := range due.keys {
		err := j.rotate(k, crypto.VersionID{})
		if errors.Is(err, errVersionLimit) {
			due.held = true
			break
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("rotating key %s: %w", k.ID, err))
		}
		if j.ctx.Err() != nil {
			break
		}
	}
	j.holdBack(due.held)
	return errors.Join(errs...)
}

// holdBack raises and ends the alarm over rotations for which there is no room.
func (j *Jobs) holdBack(on bool) {
	j.Metrics.hold(on)
	switch {
	case on && !j.held:
		j.Logger.Error("keys that are due are not rotated: the key versions that limits.key_versions has left are kept for new keys", "limit", j.KeyVersions)
	case !on && j.held:
		j.Logger.Info("there is room for key versions again: keys that are due are rotated")
	}
	j.held = on
}

// dueKeys are keys whose rotation is due.
type dueKeys struct {
	keys     []*store.Key
	unserved int  // others that cannot be rotated here
	held     bool // there are others for whose versions there is no room
}

// dueRotations returns up to Batch keys. It goes past those that have a version
// in waiting already, and past the unserved ones that cannot be rotated here:
// however many they are, they keep no other key from its turn.
func (j *Jobs) dueRotations(now time.Time) (due dueKeys, err error) {
	v, err := j.Store.View()
	if err != nil {
		return due, err
	}
	defer v.Close()
	ids, err := v.DueRotations(now, math.MaxInt)
	if err != nil {
		return due, err
	}
	room := Batch
	if j.KeyVersions > 0 {
		room = max(0, keys.RotationLimit(j.KeyVersions, j.KeyLimit, v.Totals())-int(v.Totals().Versions))
	}
	for _, id := range ids {
		k, err := v.Key(id)
		switch {
		case err != nil:
			return due, err
		case !k.NextVersion.IsZero():
		case k.Algorithm().Available() != nil:
			due.unserved++
		case len(due.keys) == room:
			due.held = true
			return due, nil
		default:
			due.keys = append(due.keys, k)
		}
		if len(due.keys) == Batch {
			break
		}
	}
	return due, nil
}

// rotate gives a symmetric key a new primary version, in place of one that waits
// to be and does not work if there is one. Error: errVersionLimit.
func (j *Jobs) rotate(k *store.Key, replaces crypto.VersionID) error {
	place := crypto.MaterialOf(j.Region, k.ID, crypto.NewVersionID(), k.Algorithm())
	wrapped, err := j.newMaterial(place)
	if err != nil {
		return err
	}
	command := keys.AddVersion(k, keys.NewVersion{Place: place, Wrapped: wrapped, Replaces: replaces, RegionLimit: j.KeyVersions})
	result, err := j.Propose(j.ctx, command)
	if err != nil {
		return err
	}
	switch result.Code {
	case storepb.Code_OK:
		return j.switchTo(place, wrapped)
	case storepb.Code_PRIMARY_CHANGED, storepb.Code_KEY_STATE, storepb.Code_KEY_NOT_FOUND:
		return nil // somebody was faster
	case storepb.Code_LIMIT:
		return errVersionLimit
	}
	return errors.New(result.Code.String())
}

// newMaterial makes the material of a version of a symmetric key, and sees that it
// works before there is a version.
func (j *Jobs) newMaterial(place crypto.Binding) ([]byte, error) {
	material := crypto.NewMaterial(place.Algorithm)
	defer material.Wipe()
	wrapped, err := j.Keys.Wrap(place, material)
	if err != nil {
		return nil, err
	}
	return wrapped, j.Keys.SelfCheck(place, wrapped)
}
