package jobs

import (
	"time"

	"meridian/cluster/protocol"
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
	if err := j.unfinished.update(v, now.Add(-protocol.OverdueAfter)); err != nil {
		return err
	}
	count := min(j.unfinished.keys, protocol.MaxOverdueKeys)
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

// unfinishedCount is the last count of the overdue keys that a takeover has left unfinished. No index has those keys.
type unfinishedCount struct {
	keys int
	next time.Time
}

// update repeats the count, but spends at most a hundredth of the time on it.
func (c *unfinishedCount) update(v *store.View, dueAt time.Time) (err error) {
	if start := time.Now(); !start.Before(c.next) {
		c.keys, err = v.CountDueUnfinished(dueAt)
		c.next = start.Add(100 * time.Since(start))
	}
	return err
}
