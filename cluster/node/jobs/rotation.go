package jobs

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"time"

	"meridian/cluster/keys"
	"meridian/cluster/node/nodeerr"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

var (
	// errVersionLimit means that the region has reached its limit on key versions.
	errVersionLimit = errors.New("the region has reached its limit of key versions")
	// errKeyChanged means that a concurrent command has changed the key, which therefore got no new version.
	errKeyChanged = errors.New("the key has changed")
)

// concurrentRotations bounds the rotations in progress. Concurrent proposals share a write to the disk.
const concurrentRotations = 32

// rotateDue gives up to BatchSize keys whose rotation is due a new primary version. On a sealed node it does nothing.
// Reaching the limit on key versions is logged and is not an error.
func (j *Jobs) rotateDue(now time.Time) (hasMore bool, err error) {
	if j.Keys.Sealed() {
		return false, nil
	}
	due, err := j.dueRotations(now)
	if err != nil {
		return false, err
	}
	errs := []error{due.damage}
	if due.unsupported > 0 {
		errs = append(errs, fmt.Errorf(
			"%d keys due for rotation have a key spec that this node does not support in FIPS-only mode", due.unsupported))
	}
	rejected := 0
	for i, err := range j.rotateAll(due.keys) {
		if nodeerr.IsCorrupt(err) {
			rejected++
		}
		switch {
		case err == nil:
			hasMore = len(due.keys) == BatchSize
		case errors.Is(err, errVersionLimit):
			due.blocked = true
		case !errors.Is(err, errKeyChanged):
			errs = append(errs, fmt.Errorf("rotating key %s: %w", due.keys[i].ID, err))
		}
	}
	j.rotationOffset.advance(len(due.keys), rejected)
	j.setRotationsBlocked(due.blocked)
	return hasMore, errors.Join(errs...)
}

// rotateAll rotates the keys, and returns the result for each.
func (j *Jobs) rotateAll(due []*store.Key) []error {
	errs := make([]error, len(due))
	var rotations sync.WaitGroup
	for first := range min(concurrentRotations, len(due)) {
		rotations.Go(func() {
			for i := first; i < len(due); i += concurrentRotations {
				errs[i] = j.rotate(due[i], crypto.VersionID{})
			}
		})
	}
	rotations.Wait()
	return errs
}

// setRotationsBlocked updates the gauge for rotations that the limit on key versions blocks, and logs each change.
func (j *Jobs) setRotationsBlocked(blocked bool) {
	j.Metrics.setRotationsBlocked(blocked)
	switch {
	case blocked && !j.rotationsBlocked:
		j.Logger.Error("scheduled rotations are paused: the versions remaining under limits.key_versions are reserved for new keys", "limit", j.KeyVersions)
	case !blocked && j.rotationsBlocked:
		j.Logger.Info("key versions are available again: resuming scheduled rotations")
	}
	j.rotationsBlocked = blocked
}

// dueKeys are keys whose rotation is due.
type dueKeys struct {
	keys        []*store.Key
	unsupported int   // further due keys whose algorithm is unavailable on this node
	blocked     bool  // further keys are due, but the limit on key versions blocks them
	damage      error // the first corrupt record, whose key was skipped
}

// dueRotations returns up to BatchSize keys to rotate. Keys that are corrupt, already have a pending version or have an
// unsupported algorithm are skipped and do not count towards the batch, so they cannot starve other keys.
func (j *Jobs) dueRotations(now time.Time) (due dueKeys, err error) {
	v, err := j.Store.View()
	if err != nil {
		return due, err
	}
	defer v.Close()
	// Skipped keys are rare, so most passes read only one batch of a backlog.
	for limit := int(j.rotationOffset) + BatchSize; ; limit *= 4 {
		ids, errFind := v.DueRotations(now, limit)
		if errFind != nil && !errors.Is(errFind, store.ErrCorrupt) {
			return due, errFind
		}
		due, err = j.selectRotations(v, j.rotationOffset.skip(ids))
		due.damage = cmp.Or(errFind, due.damage)
		if err != nil || due.blocked || len(due.keys) == BatchSize || len(ids) < limit {
			return due, err
		}
	}
}

// selectRotations returns the first BatchSize keys of ids that can be rotated.
func (j *Jobs) selectRotations(v *store.View, ids []crypto.KeyID) (due dueKeys, err error) {
	pair, err := v.Pair()
	if err != nil {
		return due, err
	}
	capacity := BatchSize
	if j.KeyVersions > 0 {
		capacity = max(0, keys.RotationLimit(j.KeyVersions, j.KeyLimit, v.Totals())-int(v.Totals().Versions))
	}
	for _, id := range ids {
		k, err := v.Key(id)
		switch {
		case errors.Is(err, store.ErrCorrupt):
			due.damage = cmp.Or(due.damage, err)
		case err != nil:
			return due, err
		case !k.NextVersion.IsZero(), k.Pairing.IsPaired() && pair.GetHandover().PausesChanges():
		case k.Algorithm().Available() != nil:
			due.unsupported++
		case len(due.keys) == capacity:
			due.blocked = true
			return due, nil
		default:
			due.keys = append(due.keys, k)
		}
		if len(due.keys) == BatchSize {
			break
		}
	}
	return due, nil
}

// rotate adds a new version to a symmetric key and makes it primary. replaces is a pending version that failed its
// self-check, or zero. It returns errVersionLimit if the region cannot hold another version, and errKeyChanged if a
// concurrent command has changed the key.
func (j *Jobs) rotate(k *store.Key, replaces crypto.VersionID) error {
	binding := crypto.MaterialBinding(j.Region, k.ID, crypto.NewVersionID(), k.Algorithm())
	wrapped, err := j.newMaterial(binding)
	if err != nil {
		return err
	}
	rotation, err := j.rotationType(k, replaces)
	if err != nil {
		return err
	}
	command := keys.AddVersion(k, keys.NewVersion{
		Rotation:    rotation,
		Place:       binding,
		Wrapped:     wrapped,
		Replaces:    replaces,
		RegionLimit: j.KeyVersions,
	})
	result, err := j.Propose(j.ctx, command)
	if err != nil {
		return err
	}
	switch result.Code {
	case storepb.Code_OK:
		return j.makePrimary(binding, wrapped)
	case storepb.Code_PRIMARY_CHANGED, storepb.Code_KEY_STATE, storepb.Code_KEY_NOT_FOUND:
		return errKeyChanged
	case storepb.Code_REJECTED: // a handover has begun, or another region has become primary
		return errKeyChanged
	case storepb.Code_LIMIT:
		return errVersionLimit
	}
	return errors.New(result.Code.String())
}

// newMaterial generates and wraps the material for a version of a symmetric key, and self-checks it before the version
// is added.
func (j *Jobs) newMaterial(binding crypto.Binding) ([]byte, error) {
	material := crypto.NewMaterial(binding.Algorithm)
	defer material.Wipe()
	wrapped, err := j.Keys.Wrap(binding, material)
	if err != nil {
		return nil, err
	}
	return wrapped, j.Keys.SelfCheck(binding, wrapped)
}

// rotationType returns the type to record for a new version. A replacement has the type of the version that it replaces.
func (j *Jobs) rotationType(k *store.Key, replaces crypto.VersionID) (storepb.RotationType, error) {
	const unknown = storepb.RotationType_ROTATION_UNKNOWN
	v, err := j.Store.View()
	if err != nil {
		return unknown, err
	}
	defer v.Close()
	if replaces.IsZero() {
		return storepb.RotationType_ROTATION_AUTOMATIC, nil
	}
	replaced, err := v.Version(k.ID, replaces)
	if err != nil { // the version is gone or corrupt, which must not prevent its replacement
		return unknown, nil
	}
	return replaced.Rotation, nil
}
