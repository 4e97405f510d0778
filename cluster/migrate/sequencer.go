package migrate

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// maxAhead is the number of rows that an unordered run may write ahead of an earlier row, plus one batch. It bounds the
// memory of [PairNumbered] and the number of failures in a checkpoint.
const maxAhead = 10_000

// sequencer decides which batch is written next: the oldest pending batch, or in an unordered run any finished batch. A
// checkpoint covers a prefix of the input, so none can be taken while a written batch follows an unwritten batch.
type sequencer struct {
	queue <-chan *batch // in input order
	woken chan struct{} // signals that a batch may have finished
	ahead int64         // rows that may overtake an earlier row; 0 keeps input order

	pending     []*batch // dequeued but not yet written, in input order
	newest      *batch   // the batch dequeued last
	rows        int64    // total rows dequeued
	written     int64    // the highest sequence number written
	last        bool     // that batch ends the input
	pausing     bool     // a checkpoint is due: only batches that fill gaps are written
	queueClosed bool     // the queue is closed and empty
	stopAt      int64    // batches from this sequence number on are not written
}

func newSequencer(queue <-chan *batch, unordered bool) *sequencer {
	o := &sequencer{queue: queue, woken: make(chan struct{}, 1), stopAt: math.MaxInt64}
	if unordered {
		o.ahead = maxAhead
	}
	return o
}

// wake signals that a batch has finished.
func (o *sequencer) wake() {
	select {
	case o.woken <- struct{}{}:
	default: // a signal is already pending
	}
}

// next waits for the next batch to write, which may be one that failed. It returns nil when due fires, or when no batch
// is pending and none may be dequeued.
func (o *sequencer) next(due <-chan time.Time) *batch {
	for {
		if b := o.popFinished(); b != nil {
			return b
		}
		dequeuing := o.canDequeue()
		if !dequeuing && !o.hasPending() {
			return nil
		}
		queue := o.queue
		if !dequeuing || !o.hasCapacity() {
			queue = nil
		}
		select {
		case b, more := <-queue:
			o.accept(b, more)
		case <-o.woken:
		case <-due:
			return nil
		}
	}
}

// mergeFinished merges other finished batches into b until it has at least the given number of rows. It never waits,
// and it stops at a batch that failed.
func (o *sequencer) mergeFinished(b *batch, rows int) {
	for len(b.rows) < rows {
		if other := o.popFinished(); other != nil {
			if other.err != nil {
				o.putBack(other)
				return
			}
			b.merge(other)
			continue
		}
		if !o.canDequeue() || !o.hasCapacity() {
			return
		}
		select {
		case next, more := <-o.queue:
			o.accept(next, more)
		default:
			return
		}
	}
}

// accept records the result of a receive from the queue.
func (o *sequencer) accept(b *batch, more bool) {
	if !more {
		o.queueClosed = true
		return
	}
	b.rowsBefore = o.rows
	o.rows += int64(len(b.rows))
	o.pending = append(o.pending, b)
	o.newest = b
}

// popFinished removes and returns the first pending batch that has finished and may be written, or nil.
func (o *sequencer) popFinished() *batch {
	for i, b := range o.pending {
		if b.seq >= o.stopAt || o.pausing && b.seq > o.written {
			break
		}
		select {
		case <-b.done:
			o.pending = slices.Delete(o.pending, i, i+1)
			return b
		default:
		}
	}
	return nil
}

// putBack reverses popFinished.
func (o *sequencer) putBack(b *batch) {
	at, _ := slices.BinarySearchFunc(o.pending, b.seq, func(b *batch, seq int64) int { return cmp.Compare(b.seq, seq) })
	o.pending = slices.Insert(o.pending, at, b)
}

// canDequeue reports whether the sequencer still takes batches from the queue.
func (o *sequencer) canDequeue() bool {
	return !o.queueClosed && !o.pausing && o.stopAt == math.MaxInt64
}

// hasCapacity reports whether another pending batch would stay within the limit on rows written ahead.
func (o *sequencer) hasCapacity() bool {
	return len(o.pending) == 0 || o.rows-o.pending[0].rowsBefore < o.ahead
}

// hasPending reports whether a pending batch remains to be written.
func (o *sequencer) hasPending() bool { return len(o.pending) > 0 && o.pending[0].seq < o.stopAt }

// isContiguous reports whether the written batches form a prefix of the input without gaps.
func (o *sequencer) isContiguous() bool {
	first := o.stopAt
	if len(o.pending) > 0 {
		first = min(first, o.pending[0].seq)
	}
	return o.written < first
}

// isComplete reports whether every batch of the input has been written.
func (o *sequencer) isComplete() bool { return o.last && o.isContiguous() }

// stopBefore stops dequeuing and restricts writing to the pending batches that precede b.
func (o *sequencer) stopBefore(b *batch) { o.stopAt = min(o.stopAt, b.seq) }

// stopAfterPending stops dequeuing. The pending batches are still written. At least one batch must have been dequeued.
func (o *sequencer) stopAfterPending() { o.stopAt = min(o.stopAt, o.newest.seq+1) }

// isFinished reports whether no batch remains to be written.
func (o *sequencer) isFinished() bool {
	return !o.hasPending() && (o.queueClosed || o.stopAt < math.MaxInt64)
}

// drain waits for the batches that will not be written to finish. It blocks until the queue is closed.
func (o *sequencer) drain() {
	for _, b := range o.pending {
		<-b.done
	}
	for b := range o.queue {
		<-b.done
	}
}
