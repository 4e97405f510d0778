package migrate

import (
	"context"
	"fmt"
	"io"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
)

// batch is a run of consecutive input rows that are transferred together.
type batch struct {
	seq        int64 // sequence number, from 1
	rowsBefore int64 // rows of this shard in earlier batches
	rows       []*rowfile.Row
	bytes      int64 // approximate memory held by the rows
	others     int64 // rows of other shards that were passed over
	outcomes   []rowfile.Outcome
	position   journal.Position // input position after the batch
	last       bool             // the input ends with this batch
	err        error            // from reading or transferring
	done       chan struct{}
}

// merge adds the rows of other to b, so that both are written together.
func (b *batch) merge(other *batch) {
	b.rows = append(b.rows, other.rows...)
	b.outcomes = append(b.outcomes, other.outcomes...)
	b.others = b.others + other.others
	b.bytes = b.bytes + other.bytes
	if other.seq > b.seq {
		b.seq = other.seq
		b.position = other.position
		b.last = other.last
	}
}

// move reads, transfers and writes rows until the input ends, an error occurs or ctx is done. It returns nil only if
// every row has been processed.
func (r *runner) move(ctx context.Context) error {
	reading, endReading := context.WithCancel(ctx)
	moving, endMoving := context.WithCancel(context.WithoutCancel(ctx)) // batches in flight outlive ctx
	// The queue is in input order. Its capacity also bounds the batches in flight.
	queue := make(chan *batch, r.queueSize())
	o := newSequencer(queue, r.cfg.Unordered)
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		r.fill(ctx, reading, moving, queue, o.wake)
	}()
	stop := func() {
		endReading() // do not wait for rows that will not be written
		if r.cfg.Stop != nil {
			r.cfg.Stop()
		}
	}
	err := r.write(ctx, o, stop)
	stop()
	endMoving()
	o.drain()
	<-finished
	return err
}

// queueSize returns how many batches may wait to be written. They must be able to fill the store's next write.
func (r *runner) queueSize() int {
	size := 2 * r.cfg.Parallel
	if m, ok := r.cfg.Store.(writeBatcher); ok {
		size = max(size, m.WriteBatchSize()/max(r.cfg.Method.BatchSize(), 1))
	}
	return size
}

// fill reads batches, starts a goroutine to transfer each within the memory and concurrency limits, and sends them to
// the queue. It returns when the input ends or when reading or moving is canceled. It also checks ctx, the parent of
// reading, because an input that watches ctx may fail before reading is canceled. done is called whenever a batch
// finishes.
func (r *runner) fill(ctx, reading, moving context.Context, queue chan<- *batch, done func()) {
	defer close(queue)
	limiter := newAdaptiveLimiter(r.cfg.Parallel, r.cfg.Regions)
	for seq := int64(1); ; seq++ {
		b := r.readBatch(reading)
		b.seq = seq
		if b.err != nil && (ctx.Err() != nil || reading.Err() != nil) {
			return
		}
		ended := b.last || b.err != nil // read now: the goroutine owns b until b.done is closed
		if r.inFlight.Acquire(reading, b.bytes) != nil || limiter.acquire(reading) != nil {
			return
		}
		go func() {
			defer limiter.release()
			defer done()
			defer close(b.done)
			if b.err == nil {
				b.outcomes, b.err = MoveBatch(moving, r.cfg.Method, b.rows)
			}
		}()
		select {
		case queue <- b:
		case <-moving.Done():
			<-b.done
			return
		}
		if ended || reading.Err() != nil {
			return
		}
	}
}

const (
	// maxInFlightBytes approximately limits the memory held by all rows in flight.
	maxInFlightBytes = 64 << 20
	// MaxBatchBytes limits the memory held by the rows of one batch, not counting its last row.
	MaxBatchBytes = 4 << 20
)

// maxPassedRows limits the rows of other shards that one batch passes over, so that checkpoints are still written
// regularly.
const maxPassedRows = 50_000

// readBatch calls BeforeBatch, which may block, and then reads this shard's rows for one call of the transfer method
// and applies the rules to them. A read error is reported in a batch of its own, after the rows that precede it.
func (r *runner) readBatch(ctx context.Context) *batch {
	b := &batch{done: make(chan struct{})}
	if r.cfg.BeforeBatch != nil {
		b.err = r.cfg.BeforeBatch(ctx)
		if b.err != nil {
			return b
		}
	}
	for r.readErr == nil && len(b.rows) < max(r.cfg.Method.BatchSize(), 1) &&
		b.bytes < MaxBatchBytes && b.others < maxPassedRows {
		row, err := r.cfg.Store.Next(ctx)
		if err != nil {
			r.readErr = err
			break
		}
		r.read = row.Number
		if r.cfg.Shard.Has(row) {
			r.cfg.Rules.Apply(row)
			b.rows = append(b.rows, row)
			b.bytes += row.MemoryBytes()
		} else {
			b.others++
		}
	}
	b.bytes = min(b.bytes, maxInFlightBytes)
	b.last = r.readErr == io.EOF
	switch {
	case b.last || len(b.rows) > 0 || b.others > 0:
		b.position = r.cfg.Store.Position()
	case r.read > 0:
		b.err = fmt.Errorf("reading the input after row %d: %w", r.read, r.readErr)
	default:
		b.err = fmt.Errorf("reading the input: %w", r.readErr)
	}
	return b
}

// MoveBatch transfers the valid rows and returns an outcome for every row. Invalid rows fail, and rows marked Skip are
// skipped. If the method returns an error, there are no outcomes.
func MoveBatch(ctx context.Context, method Method, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	outcomes := make([]rowfile.Outcome, len(rows))
	readable := make([]*rowfile.Row, 0, len(rows))
	indexes := make([]int, 0, len(rows))
	for i, row := range rows {
		switch {
		case row.Err != nil:
			outcomes[i] = rowfile.Outcome{Status: rowfile.Failed, Err: row.Err}
			continue
		case row.Skip:
			outcomes[i] = rowfile.Outcome{Status: rowfile.Skipped, From: journal.KeyVersionName(row.Blob)}
			continue
		}
		readable = append(readable, row)
		indexes = append(indexes, i)
	}
	if len(readable) == 0 {
		return outcomes, nil
	}
	moved, err := method.Move(ctx, readable)
	if err != nil {
		return nil, err
	}
	if len(moved) != len(readable) {
		return nil, fmt.Errorf("got %d outcomes for %d rows", len(moved), len(readable))
	}
	for i, o := range moved {
		outcomes[indexes[i]] = o
	}
	return outcomes, nil
}
