package jobs

import (
	"errors"
	"fmt"
	"math"
	"time"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// maxPurgeSearch bounds the time that one pass spends on keys that it may not purge, so that the other jobs can run.
const maxPurgeSearch = time.Second

// PurgeDue permanently destroys up to BatchSize soft-deleted keys whose undelete window has passed. It holds a paired
// key until the partner confirms the purge. Successive passes go through all due keys, so that no held key blocks
// another.
func (j *Jobs) PurgeDue(now time.Time) (hasMore bool, err error) {
	var errFind error // the keys that were found are purged all the same
	if len(j.duePurges) == 0 {
		j.duePurges, errFind = store.FromView(j.Store, func(v *store.View) ([]crypto.KeyID, error) {
			return v.DuePurges(now, math.MaxInt)
		})
	}
	var ids []crypto.KeyID
	started := j.BootTime()
	for err == nil && len(ids) == 0 && len(j.duePurges) > 0 && j.BootTime()-started < maxPurgeSearch {
		batch := j.duePurges[:min(len(j.duePurges), BatchSize)]
		j.duePurges = j.duePurges[len(batch):]
		ids, err = j.selectPurges(batch, now)
	}
	_, _, errPurge := proposeBatch(ids, j.purge)
	err = errors.Join(err, errPurge)
	return err == nil && len(j.duePurges) > 0, errors.Join(errFind, err)
}

// selectPurges returns the keys of a batch that may be purged now. If the partner fails or a key is corrupt, it returns
// the other keys together with the error.
func (j *Jobs) selectPurges(batch []crypto.KeyID, now time.Time) ([]crypto.KeyID, error) {
	v, err := j.Store.View()
	if err != nil {
		return nil, err
	}
	alone, shared, err := v.SplitPurges(batch, now)
	v.Close()
	if len(shared) == 0 {
		return alone, err
	}
	confirmed, errConfirm := j.ConfirmPurges(j.ctx, shared)
	return append(alone, confirmed...), errors.Join(err, errConfirm)
}

func (j *Jobs) purge(ids [][]byte) (purged int, _ error) {
	body := &storepb.PurgeKeys{KeyIds: ids}
	result, err := j.Propose(j.ctx, &storepb.Command{Body: &storepb.Command_PurgeKeys{PurgeKeys: body}})
	if err != nil {
		return 0, err
	}
	switch result.Code {
	case storepb.Code_OK:
		j.Logger.Info("keys destroyed", "keys", len(result.Destroyed))
	case storepb.Code_NOT_DUE:
	default:
		return 0, fmt.Errorf("purging keys: %s", result.Code)
	}
	return len(result.Destroyed), nil
}
