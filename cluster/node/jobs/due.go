package jobs

import (
	"errors"
	"fmt"
	"time"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// deleteDue deletes up to BatchSize keys whose pending-deletion window has passed. They remain until PurgeDue.
func (j *Jobs) deleteDue(now time.Time) (hasMore bool, err error) {
	return j.runDue(now, (*store.View).AllowedDeletions, &j.deletionOffset, j.deleteKeys)
}

func (j *Jobs) deleteKeys(ids [][]byte) (deleted int, _ error) {
	result, err := j.Propose(j.ctx, &storepb.Command{
		Body: &storepb.Command_DestroyKeys{DestroyKeys: &storepb.DestroyKeys{KeyIds: ids}},
	})
	if err != nil {
		return 0, err
	}
	switch result.Code {
	case storepb.Code_OK:
		j.Logger.Info("keys deleted", "keys", len(result.Destroyed))
	case storepb.Code_NOT_DUE, storepb.Code_KEY_NOT_FOUND:
	default:
		return 0, fmt.Errorf("destroying keys: %s", result.Code)
	}
	return len(result.Destroyed), nil
}

// refreshTimestamp proposes a no-op command if the state's last timestamp is over an hour old. A malicious leader can
// backdate commands to that timestamp. After ten idle days it could otherwise fit all waiting periods of a key's
// destruction between then and now.
func (j *Jobs) refreshTimestamp(now time.Time) error {
	stale, err := store.FromView(j.Store, func(v *store.View) (bool, error) {
		return now.Sub(v.LastTimestamp()) > time.Hour, nil
	})
	if stale {
		_, err = j.Propose(j.ctx, &storepb.Command{Body: &storepb.Command_UseNonce{UseNonce: new(storepb.UseNonce)}})
	}
	return err
}

// expireDue deletes the expired imported material of up to BatchSize keys.
func (j *Jobs) expireDue(now time.Time) (hasMore bool, err error) {
	return j.runDue(now, (*store.View).DueExpiries, &j.expiryOffset, j.expireMaterial)
}

func (j *Jobs) expireMaterial(ids [][]byte) (expired int, _ error) {
	result, err := j.Propose(j.ctx, &storepb.Command{
		Body: &storepb.Command_ExpireKeyMaterial{ExpireKeyMaterial: &storepb.ExpireKeyMaterial{KeyIds: ids}},
	})
	if err != nil {
		return 0, err
	}
	switch result.Code {
	case storepb.Code_OK:
		j.Logger.Info("imported key material expired", "keys", len(result.Expired))
	case storepb.Code_NOT_DUE: // the material was reimported or deleted in the meantime
	default:
		return 0, fmt.Errorf("expiring key material: %s", result.Code)
	}
	return len(result.Expired), nil
}

// A dueQuery returns up to limit keys that are due at now.
type dueQuery func(v *store.View, now time.Time, limit int) ([]crypto.KeyID, error)

// runDue proposes a command for the next BatchSize keys that find returns, even if find could not read others.
func (j *Jobs) runDue(now time.Time, find dueQuery, offset *dueOffset, propose batchProposal) (hasMore bool, _ error) {
	due, errFind := store.FromView(j.Store, func(v *store.View) ([]crypto.KeyID, error) {
		return find(v, now, int(*offset)+BatchSize)
	})
	batch := offset.skip(due)
	changed, rejected, err := proposeBatch(batch, propose)
	offset.advance(len(batch), rejected)
	return len(batch) == BatchSize && changed > 0, errors.Join(errFind, err)
}
