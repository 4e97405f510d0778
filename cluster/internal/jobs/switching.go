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

// switchTo has a version used that every node has.
func (j *Jobs) switchTo(place crypto.Binding, wrapped []byte) error {
	if err := j.Keys.SelfCheck(place, wrapped); err != nil {
		return fmt.Errorf("version %s stays out of use: %w", place.VersionID, err)
	}
	result, err := j.Propose(j.ctx, keys.SwitchPrimary(place))
	if err != nil {
		return err
	}
	switch result.Code {
	case storepb.Code_OK:
		j.Logger.Info("key rotated", "key", place.KeyID.String(), "version", place.VersionID.String())
	case storepb.Code_PRIMARY_CHANGED, storepb.Code_KEY_NOT_FOUND:
		// Somebody was faster.
	default:
		return errors.New(result.Code.String())
	}
	return nil
}

// waitingVersion is a version that waits to become primary.
type waitingVersion struct {
	key     *store.Key
	version *store.Version
	since   time.Duration // when the leader first saw it wait
	bad     bool          // it fails its check
}

// switchBatch bounds the versions in waiting that one look takes on: many more
// than there can be, so that those that fail their check do not hide others.
const switchBatch = 4096

// finishSwitches finishes rotations that whoever began them has left behind. A
// version that has waited for as long as a write is held waits in vain. The time of day does not matter to it: a switch that comes
// early does no harm.
func (j *Jobs) finishSwitches() error {
	if j.Keys.Sealed() {
		return nil
	}
	waiting, index, err := j.waitingVersions()
	if err != nil {
		return err
	}
	j.Metrics.versionsWaiting.Set(float64(len(waiting)))
	left := j.left(waiting)
	if len(left) == 0 {
		return nil
	}
	if err := j.Released(j.ctx, index); err != nil {
		return err
	}
	var errs []error
	for _, v := range left {
		if err := j.finishOne(v); err != nil {
			errs = append(errs, fmt.Errorf("finishing the rotation of key %s: %w", v.key.ID, err))
		}
		if j.ctx.Err() != nil {
			break
		}
	}
	return errors.Join(errs...)
}

// left notes what waits, and returns what has waited for too long.
func (j *Jobs) left(waiting []*waitingVersion) (left []*waitingVersion) {
	seen := make(map[crypto.VersionID]*waitingVersion, len(waiting))
	for _, v := range waiting {
		v.since = j.BootTime()
		if before := j.seen[v.version.ID]; before != nil {
			v.since = before.since
			v.bad = before.bad
		}
		seen[v.version.ID] = v
		if j.BootTime()-v.since >= j.Hold {
			left = append(left, v)
		}
	}
	j.seen = seen
	return left
}

// finishOne has a version used, or replaced if it does not work: nothing was
// sealed under it yet. One of a key that is not enabled waits until the key is.
func (j *Jobs) finishOne(v *waitingVersion) error {
	place := crypto.MaterialOf(j.Region, v.key.ID, v.version.ID, v.version.Algorithm)
	err := j.switchTo(place, v.version.Wrapped)
	if !errors.Is(err, crypto.ErrSelfCheck) && !errors.Is(err, crypto.ErrUnwrap) {
		return err
	}
	if !v.bad {
		v.bad = true
		j.Metrics.badVersions.Inc()
		j.Logger.Error("a key version does not work: it stays out of use, and another is made in its place",
			"key", v.key.ID.String(), "version", v.version.ID.String(), "error", err)
	}
	if v.key.State != store.Enabled {
		return nil
	}
	return j.rotate(v.key, v.version.ID)
}

// waitingVersions returns the versions that wait to become primary, and the index
// of the state that shows them.
func (j *Jobs) waitingVersions() (waiting []*waitingVersion, index uint64, err error) {
	v, err := j.Store.View()
	if err != nil {
		return nil, 0, err
	}
	defer v.Close()
	ids, err := v.DueSwitches(time.UnixMilli(math.MaxInt64), switchBatch)
	if err != nil {
		return nil, 0, err
	}
	for _, id := range ids {
		k, err := v.Key(id)
		if err != nil {
			return nil, 0, err
		}
		version, err := v.Version(id, k.NextVersion)
		if err != nil {
			return nil, 0, err
		}
		waiting = append(waiting, &waitingVersion{key: k, version: version})
	}
	return waiting, v.Index(), nil
}
