package jobs

import (
	"fmt"
	"time"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// destroyDue deletes keys whose waiting time is over; below store.GuardLevel that destroys them.
func (j *Jobs) destroyDue(now time.Time) error {
	ids, err := j.due(now, (*store.View).DueDeletions)
	if err != nil || len(ids) == 0 {
		return err
	}
	result, err := j.Propose(j.ctx, &storepb.Command{Body: &storepb.Command_DestroyKeys{DestroyKeys: &storepb.DestroyKeys{KeyIds: ids}}})
	if err != nil {
		return err
	}
	switch result.Code {
	case storepb.Code_OK:
		j.Logger.Info("keys deleted", "keys", len(result.Destroyed))
	case storepb.Code_NOT_DUE, storepb.Code_KEY_NOT_FOUND:
	default:
		return fmt.Errorf("destroying keys: %s", result.Code)
	}
	return nil
}

// purgeDue destroys deleted keys whose grace is over.
func (j *Jobs) purgeDue(now time.Time) error {
	ids, err := j.due(now, (*store.View).DuePurges)
	if err != nil || len(ids) == 0 {
		return err
	}
	result, err := j.Propose(j.ctx, &storepb.Command{Body: &storepb.Command_PurgeKeys{PurgeKeys: &storepb.PurgeKeys{KeyIds: ids}}})
	if err != nil {
		return err
	}
	switch result.Code {
	case storepb.Code_OK:
		j.Logger.Info("keys destroyed", "keys", len(result.Destroyed))
	case storepb.Code_NOT_DUE:
	default:
		return fmt.Errorf("purging keys: %s", result.Code)
	}
	return nil
}

// keepTime stamps a state that nobody has written to for an hour. A false leader can date commands back to the last stamp: after ten
// quiet days a whole destruction would fit between that and now.
func (j *Jobs) keepTime(now time.Time) error {
	stale, err := store.FromView(j.Store, func(v *store.View) (bool, error) {
		region, _ := v.Region()
		return region.FeatureLevel >= store.GuardLevel && now.Sub(v.LastStamp()) > time.Hour, nil
	})
	if stale {
		_, err = j.Propose(j.ctx, &storepb.Command{Body: &storepb.Command_UseNonce{UseNonce: new(storepb.UseNonce)}})
	}
	return err
}

// expireDue takes imported material out where it has expired.
func (j *Jobs) expireDue(now time.Time) error {
	ids, err := j.due(now, (*store.View).DueExpiries)
	if err != nil || len(ids) == 0 {
		return err
	}
	result, err := j.Propose(j.ctx, &storepb.Command{Body: &storepb.Command_ExpireKeyMaterial{ExpireKeyMaterial: &storepb.ExpireKeyMaterial{KeyIds: ids}}})
	if err != nil {
		return err
	}
	switch result.Code {
	case storepb.Code_OK:
		j.Logger.Info("imported key material expired", "keys", len(result.Expired))
	case storepb.Code_NOT_DUE: // it was imported again, or is gone
	default:
		return fmt.Errorf("expiring key material: %s", result.Code)
	}
	return nil
}

// due returns keys that are due by now, up to Batch of them.
func (j *Jobs) due(now time.Time, find func(v *store.View, now time.Time, limit int) ([]crypto.KeyID, error)) (ids [][]byte, err error) {
	found, err := store.FromView(j.Store, func(v *store.View) ([]crypto.KeyID, error) { return find(v, now, Batch) })
	for _, id := range found {
		ids = append(ids, id[:])
	}
	return ids, err
}
