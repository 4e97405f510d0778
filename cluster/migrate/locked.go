package migrate

import (
	"context"
	"slices"
	"time"

	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
)

// lockedRow is a row that the store could not write yet, because another transaction had locked it.
type lockedRow struct {
	row      *rowfile.Row
	outcome  rowfile.Outcome
	deadline time.Time // after which the row fails
}

// setAside keeps a locked row for retryLocked, so that it does not hold up the rows after it.
func (r *runner) setAside(row *rowfile.Row, outcome rowfile.Outcome) {
	now := time.Now()
	if len(r.locked) == 0 {
		r.lockedSince = now
	}
	r.locked = append(r.locked, lockedRow{row: row, outcome: outcome, deadline: now.Add(undo.LockTimeout)})
}

// retryLocked writes all locked rows again. If wait is true, it repeats that until each is written or has failed.
func (r *runner) retryLocked(ctx context.Context, wait bool) error {
	size := 1
	if m, ok := r.cfg.Store.(writeBatcher); ok {
		size = m.WriteBatchSize()
	}
	for {
		waiting := r.locked
		r.locked = nil
		for some := range slices.Chunk(waiting, size) {
			if err := r.writeLocked(ctx, some); err != nil {
				return err
			}
		}
		if !wait || len(r.locked) == 0 {
			return nil
		}
		time.Sleep(undo.LockPause)
	}
}

// writeLocked writes rows that were locked, and counts them. A row that is still locked is set aside again, or fails
// after its deadline.
func (r *runner) writeLocked(ctx context.Context, waiting []lockedRow) error {
	rows := make([]*rowfile.Row, len(waiting))
	outcomes := make([]rowfile.Outcome, len(waiting))
	for i, l := range waiting {
		rows[i] = l.row
		outcomes[i] = l.outcome
	}
	if err := r.cfg.Store.Write(context.WithoutCancel(ctx), rows, outcomes); err != nil {
		return err
	}
	for i, l := range waiting {
		switch {
		case outcomes[i].Status != rowfile.Locked:
			r.count(l.row, &outcomes[i])
		case time.Now().Before(l.deadline):
			r.locked = append(r.locked, l)
		default:
			r.count(l.row, &rowfile.Outcome{
				Status: rowfile.Failed, From: l.outcome.From,
				Err: rowfile.RowErrorf(rowfile.CodeLocked, "another transaction kept the row locked"),
			})
		}
	}
	return nil
}
