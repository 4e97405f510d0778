package migrate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
)

// write writes finished batches in the order that the sequencer allows, and takes a checkpoint periodically and at the
// end. It calls stop when a batch fails or too many rows have failed. It returns nil only if every row of
// the input has been processed.
func (r *runner) write(ctx context.Context, o *sequencer, stop func()) error {
	next := time.Now().Add(r.cfg.CheckpointInterval)
	var end error // why the run ends early
	for !o.isFinished() {
		b := r.nextBatch(o, next)
		switch {
		case b == nil:
		case b.err != nil:
			end = b.err // the error of the earliest batch wins
			o.stopBefore(b)
			stop()
		default:
			if m, ok := r.cfg.Store.(writeBatcher); ok {
				o.mergeFinished(b, m.WriteBatchSize())
			}
			if err := r.writeBatch(ctx, o, b); err != nil {
				return err
			}
			if r.hasTooManyFailures() && end == nil {
				end = fmt.Errorf(
					"%w: %d of %d", ErrTooManyFailures, r.written.Counts.Failed, r.written.Counts.InShard(),
				)
				o.stopAfterPending()
				stop()
			}
		}
		isFull := len(r.failures) >= journal.MaxPendingFailures || len(r.locked) >= undo.MaxLockedRows
		if !isFull && time.Now().Before(next) {
			continue
		}
		// A checkpoint has to wait for the locked rows. Later batches are written meanwhile, but not for long.
		if err := r.retryLocked(ctx, isFull || time.Since(r.lockedSince) > undo.LockTimeout); err != nil {
			return errors.Join(end, err)
		}
		if len(r.locked) > 0 {
			next = time.Now().Add(undo.LockPause)
			continue
		}
		o.pausing = !r.canCheckpoint(o)
		if o.pausing {
			continue
		}
		if err := r.checkpoint(o.isComplete() && r.inPlace == nil); err != nil {
			return errors.Join(end, err)
		}
		next = time.Now().Add(r.cfg.CheckpointInterval)
	}
	if err := r.retryLocked(ctx, true); err != nil {
		return errors.Join(end, err)
	}
	if r.canCheckpoint(o) { // otherwise there is a gap, and the rows after it are moved again on resume
		if err := r.checkpoint(o.isComplete() && r.inPlace == nil); err != nil {
			return errors.Join(end, err)
		}
	}
	switch {
	case o.isComplete():
		return nil
	case end == nil:
		return fmt.Errorf("%w: %w", ErrStopped, context.Cause(ctx))
	}
	return end
}

// canCheckpoint reports whether a checkpoint may cover the written rows. Gaps matter only if there is a journal to
// resume from.
func (r *runner) canCheckpoint(o *sequencer) bool { return r.journal == nil || o.isContiguous() }

// nextBatch returns the next finished batch. It returns nil after the last batch or when a checkpoint is due.
func (r *runner) nextBatch(o *sequencer, next time.Time) *batch {
	if r.written == r.last || o.pausing {
		return o.next(nil)
	}
	timer := time.NewTimer(time.Until(next))
	defer timer.Stop()
	return o.next(timer.C)
}

// hasTooManyFailures reports whether MaxFailures or MaxFailureRate is exceeded.
func (r *runner) hasTooManyFailures() bool {
	failed := r.written.Counts.Failed
	total := r.written.Counts.InShard()
	return r.cfg.MaxFailures > 0 && failed > r.cfg.MaxFailures ||
		r.cfg.MaxFailureRate > 0 && total >= MinRowsForRate && float64(failed) > r.cfg.MaxFailureRate*float64(total)
}

// writeBatch writes a batch to the store, counts its outcomes, and releases its share of the memory limit. It writes
// even if ctx is canceled, because cancellation only stops new rows from being read.
func (r *runner) writeBatch(ctx context.Context, o *sequencer, b *batch) error {
	if err := r.cfg.Store.Write(context.WithoutCancel(ctx), b.rows, b.outcomes); err != nil {
		return err
	}
	r.inFlight.Release(b.bytes)
	for i, row := range b.rows {
		if b.outcomes[i].Status == rowfile.Locked {
			r.setAside(row, b.outcomes[i])
		} else {
			r.count(row, &b.outcomes[i])
		}
	}
	r.written.Counts.Others += b.others
	r.written.Rows += int64(len(b.rows)) + b.others
	if b.seq > o.written {
		o.written = b.seq
		r.written.Position = b.position
		o.last = b.last
	}
	return nil
}

// count counts the final outcome of a row.
func (r *runner) count(row *rowfile.Row, outcome *rowfile.Outcome) {
	r.written.Counts.Add(journal.CountOf(outcome.Status))
	r.groups.CountRow(row, outcome)
	if outcome.Status == rowfile.Failed {
		r.failures = append(r.failures, journal.NewFailure(row, outcome.Err))
	}
}

// checkpoint syncs the store and then records the progress in the journal, if there is one. It also calls the Failed
// and Progress hooks. It does nothing if there has been no progress since the last checkpoint.
func (r *runner) checkpoint(done bool) (err error) {
	r.written.Done = done
	if r.written == r.last {
		return nil
	}
	r.written.Output, err = r.cfg.Store.Sync()
	if err != nil {
		return err
	}
	if r.cfg.Failed != nil && len(r.failures) > 0 {
		r.cfg.Failed(r.failures)
	}
	if r.journal != nil {
		if err := r.journal.Checkpoint(r.written, r.takeDelta()); err != nil {
			return err
		}
	}
	r.last = r.written
	r.failures = r.failures[:0]
	if r.cfg.Progress != nil {
		r.cfg.Progress(r.last)
	}
	return nil
}

// takeDelta returns the details for the next checkpoint and resets the group counts.
func (r *runner) takeDelta() journal.Delta {
	delta := journal.Delta{At: journal.Now(), Failures: r.failures, Groups: r.groups.Flush()}
	for _, region := range r.cfg.Regions {
		delta.Traffic = append(delta.Traffic, region.Traffic())
	}
	return delta
}
