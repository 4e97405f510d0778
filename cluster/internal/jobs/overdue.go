package jobs

import (
	"time"

	"meridian/cluster/api/protocol"
	"meridian/store"
)

// CountOverdue updates Metrics.OverdueKeys: the keys whose rotation, expiry, deletion or purge has been due for
// protocol.OverdueAfter, whatever holds them back.
func (j *Jobs) CountOverdue(now time.Time) error {
	v, err := j.Store.View()
	if err != nil {
		return err
	}
	defer v.Close()
	count := 0
	for _, find := range []dueQuery{
		(*store.View).DueRotations, (*store.View).DueExpiries, (*store.View).AllowedDeletions, (*store.View).DuePurges,
	} {
		ids, err := find(v, now.Add(-protocol.OverdueAfter), protocol.MaxOverdueKeys-count)
		if err != nil {
			return err
		}
		count += len(ids)
	}
	j.Metrics.overdueKeys.Store(int64(count))
	return nil
}
