package jobs

import (
	"fmt"
	"time"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// deleteDue deletes up to BatchSize keys whose pending-deletion window has passed. Below store.GuardLevel that destroys
// them, and from that level on they remain until PurgeDue.
func (j *Jobs) deleteDue(now time.Time) (hasMore bool, err error) {
	ids, err := j.findDue(now, (*store.View).AllowedDeletions)
	if err != nil || len(ids) == 0 {
		return false, err
	}
	result, err := j.Propose(j.ctx, &storepb.Command{
		Body: &storepb.Command_DestroyKeys{DestroyKeys: &storepb.DestroyKeys{KeyIds: ids}},
	})
	if err != nil {
		return false, err
	}
	switch result.Code {
	case storepb.Code_OK:
		j.Logger.Info("keys deleted", "keys", len(result.Destroyed))
	case storepb.Code_NOT_DUE, storepb.Code_KEY_NOT_FOUND:
	default:
		return false, fmt.Errorf("destroying keys: %s", result.Code)
	}
	return len(ids) == BatchSize && len(result.Destroyed) > 0, nil
}

// refreshTimestamp proposes a no-op command if the state's last timestamp is over an hour old. A malicious leader can
// backdate commands to that timestamp. After ten idle days it could otherwise fit all waiting periods of a key's
// destruction between then and now. Below store.GuardLevel it does nothing.
func (j *Jobs) refreshTimestamp(now time.Time) error {
	stale, err := store.FromView(j.Store, func(v *store.View) (bool, error) {
		region, _ := v.Region()
		return region.FeatureLevel >= store.GuardLevel && now.Sub(v.LastTimestamp()) > time.Hour, nil
	})
	if stale {
		_, err = j.Propose(j.ctx, &storepb.Command{Body: &storepb.Command_UseNonce{UseNonce: new(storepb.UseNonce)}})
	}
	return err
}

// expireDue deletes the expired imported material of up to BatchSize keys.
func (j *Jobs) expireDue(now time.Time) (hasMore bool, err error) {
	ids, err := j.findDue(now, (*store.View).DueExpiries)
	if err != nil || len(ids) == 0 {
		return false, err
	}
	result, err := j.Propose(j.ctx, &storepb.Command{
		Body: &storepb.Command_ExpireKeyMaterial{ExpireKeyMaterial: &storepb.ExpireKeyMaterial{KeyIds: ids}},
	})
	if err != nil {
		return false, err
	}
	switch result.Code {
	case storepb.Code_OK:
		j.Logger.Info("imported key material expired", "keys", len(result.Expired))
	case storepb.Code_NOT_DUE: // the material was reimported or deleted in the meantime
	default:
		return false, fmt.Errorf("expiring key material: %s", result.Code)
	}
	return len(ids) == BatchSize && len(result.Expired) > 0, nil
}

// A dueQuery returns up to limit keys that are due at now.
type dueQuery func(v *store.View, now time.Time, limit int) ([]crypto.KeyID, error)

// findDue runs the query find on the current state and returns the ids of up to BatchSize keys that are due at now.
func (j *Jobs) findDue(now time.Time, find dueQuery) (ids [][]byte, err error) {
	found, err := store.FromView(j.Store, func(v *store.View) ([]crypto.KeyID, error) { return find(v, now, BatchSize) })
	for _, id := range found {
		ids = append(ids, id[:])
	}
	return ids, err
}
