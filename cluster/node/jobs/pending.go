package jobs

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"time"

	"meridian/cluster/keys"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// makePrimary self-checks a pending version and makes it the primary one. Every serving node must already have it. If a
// concurrent command has changed the key, makePrimary returns nil without switching.
func (j *Jobs) makePrimary(binding crypto.Binding, wrapped []byte) error {
	if err := j.Keys.SelfCheck(binding, wrapped); err != nil {
		return fmt.Errorf("version %s failed its self-check and will not be used: %w", binding.VersionID, err)
	}
	result, err := j.Propose(j.ctx, keys.SwitchPrimary(binding))
	if err != nil {
		return err
	}
	switch result.Code {
	case storepb.Code_OK:
		j.Logger.Info("key rotated", "key", binding.KeyID.String(), "version", binding.VersionID.String())
	case storepb.Code_PRIMARY_CHANGED, storepb.Code_KEY_NOT_FOUND:
		// A concurrent command changed the key.
	default:
		return errors.New(result.Code.String())
	}
	return nil
}

// pendingVersion is a key version that was added but has not become primary yet.
type pendingVersion struct {
	key     *store.Key
	version *store.Version
	since   time.Duration // the boot time at which this leader first saw it
	bad     bool          // its failed self-check has been reported
}

// maxPendingVersions bounds the pending versions that one pass reads. It is far more than can be expected, so that
// versions that fail their self-check do not hide others.
const maxPendingVersions = 4096

// finishAbandonedRotations finishes the rotations whose version this leader has seen pending for longer than the write
// timeout, which means that the original caller has given up. It does not need a confirmed time, because switching
// early does no harm. On a sealed node it does nothing.
func (j *Jobs) finishAbandonedRotations() error {
	if j.Keys.Sealed() {
		return nil
	}
	pending, index, errRead := j.pendingVersions()
	if errRead != nil && !errors.Is(errRead, store.ErrCorrupt) {
		return errRead
	}
	j.Metrics.versionsWaiting.Set(float64(len(pending)))
	abandoned := j.findAbandoned(pending)
	if len(abandoned) == 0 {
		return errRead
	}
	if err := j.WaitReleased(j.ctx, index); err != nil {
		return err
	}
	errs := []error{errRead}
	for _, v := range abandoned {
		if err := j.finishRotation(v); err != nil {
			errs = append(errs, fmt.Errorf("finishing the rotation of key %s: %w", v.key.ID, err))
		}
		if j.ctx.Err() != nil {
			break
		}
	}
	return errors.Join(errs...)
}

// findAbandoned tracks since when each version has been pending, and returns those that have exceeded the write
// timeout.
func (j *Jobs) findAbandoned(pending []*pendingVersion) (abandoned []*pendingVersion) {
	seen := make(map[crypto.VersionID]*pendingVersion, len(pending))
	for _, v := range pending {
		v.since = j.BootTime()
		if before := j.seen[v.version.ID]; before != nil {
			v.since = before.since
			v.bad = before.bad
		}
		seen[v.version.ID] = v
		if j.BootTime()-v.since >= j.WriteTimeout {
			abandoned = append(abandoned, v)
		}
	}
	j.seen = seen
	return abandoned
}

// finishRotation makes a pending version primary. If the version fails its self-check, it is replaced with a new one,
// which is safe because nothing has been encrypted under it. The replacement waits until the key is enabled.
func (j *Jobs) finishRotation(v *pendingVersion) error {
	binding := crypto.MaterialBinding(j.Region, v.key.ID, v.version.ID, v.version.Algorithm)
	err := j.makePrimary(binding, v.version.Wrapped)
	if !errors.Is(err, crypto.ErrSelfCheck) && !errors.Is(err, crypto.ErrUnwrap) {
		return err
	}
	if !v.bad {
		v.bad = true
		j.Metrics.badVersions.Inc()
		j.Logger.Error("a key version failed its self-check: it will not be used, and a replacement will be created",
			"key", v.key.ID.String(), "version", v.version.ID.String(), "error", err)
	}
	if v.key.State != store.Enabled {
		return nil
	}
	if err := j.rotate(v.key, v.version.ID); !errors.Is(err, errKeyChanged) {
		return err
	}
	return nil
}

// pendingVersions returns the pending versions and the index of the view that they were read from. It returns the
// readable ones even with an error.
func (j *Jobs) pendingVersions() (pending []*pendingVersion, index uint64, err error) {
	v, err := j.Store.View()
	if err != nil {
		return nil, 0, err
	}
	defer v.Close()
	ids, err := v.DueSwitches(time.UnixMilli(math.MaxInt64), maxPendingVersions)
	for _, id := range ids {
		k, errKey := v.Key(id)
		if errKey != nil {
			err = cmp.Or(err, errKey)
			continue
		}
		version, errVersion := v.Version(id, k.NextVersion)
		if errVersion != nil {
			err = cmp.Or(err, errVersion)
			continue
		}
		pending = append(pending, &pendingVersion{key: k, version: version})
	}
	return pending, v.Index(), err
}
