package table

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A transaction waits for the database about seven times, so a single connection to a distant database is mostly idle.
// So a batch is divided into parts, and several parts are in progress at once, each on a connection of its own: a lane.
// Where that is not safe, the parts grow instead, which gains less and keeps their rows locked for longer.

const (
	// partRows is the number of rows per transaction: enough to amortize the commit, and few enough that no row stays
	// locked for long.
	partRows = 500
	// nearPartRows replaces partRows beside the database, where transactions slow each other down.
	nearPartRows = 350
	// batchRows is the number of rows that fill all lanes.
	batchRows = maxLanes * partRows
	// minLanes lets the database work while the client does. maxLanes leaves the eighth connection to the reading of
	// pages.
	minLanes = 2
	maxLanes = 7
	// tripPerLane is the round-trip time that earns another lane. Lanes that do not wait only compete for the CPU.
	tripPerLane = 4 * time.Millisecond
	// tripPerRow is the round-trip time that earns a single lane another row per part. It keeps the work on the rows
	// short beside the waiting.
	tripPerRow = 25 * time.Microsecond
	// serialPause is how long only one lane is used after a part has failed.
	serialPause = time.Minute
)

// lanes decides how many parts are in progress at once.
type lanes struct {
	trip        time.Duration // to the database and back
	free        int           // connections that the server would still grant
	connected   sync.Once
	count       int
	serialUntil atomic.Int64 // in Unix nanoseconds
}

// laneCount returns the number of parts that may now be in progress at once. The first call opens their connections.
// They take at most a quarter of the free ones. If the server or a pooler does not grant them all, there is one lane.
//
// A table with a trigger is written in one lane. A trigger that reads and then writes, as for a chain of audit records,
// would otherwise race with itself.
func (t *Table) laneCount(ctx context.Context, mode txMode) int {
	t.lanes.connected.Do(func() {
		count := min(minLanes+int(t.lanes.trip/tripPerLane), maxLanes, t.lanes.free/4)
		connections := count
		if t.run != nil {
			connections++ // a run reads pages meanwhile
		}
		t.lanes.count = 1
		if count > 1 && t.db.connect(ctx, connections) == nil {
			t.lanes.count = count
		}
	})
	if mode == modeWrite && t.db.mayHaveTriggers() || time.Now().UnixNano() < t.lanes.serialUntil.Load() {
		return 1
	}
	return t.lanes.count
}

// partSize returns the number of rows for one transaction.
func (t *Table) partSize(ctx context.Context, mode txMode) int {
	switch isSerial := t.laneCount(ctx, mode) == 1; {
	case isSerial && mode == modeWrite:
		return min(max(partRows, int(t.lanes.trip/tripPerRow)), batchRows/2)
	case isSerial: // a read locks nothing
		return min(max(partRows, 2*int(t.lanes.trip/tripPerRow)), batchRows)
	case t.lanes.trip < tripPerLane:
		return nearPartRows
	}
	return partRows
}

// inParts divides items into parts, and returns the joined results.
//
// With several lanes, each part gets one attempt with quickly. The parts that fail are passed to patiently, one at a
// time, which retries and isolates rows. With one lane, all parts go there.
func inParts[Item, Result any](
	ctx context.Context, t *Table, mode txMode, items []Item,
	quickly, patiently func(context.Context, []Item) ([]Result, error),
) ([]Result, error) {
	size := nearPartRows
	if len(items) > size {
		size = t.partSize(ctx, mode)
	}
	parts := slices.Collect(slices.Chunk(items, size))
	results := make([][]Result, len(parts))
	if len(parts) > 1 && t.laneCount(ctx, mode) > 1 {
		var running sync.WaitGroup
		busy := make(chan struct{}, t.laneCount(ctx, mode))
		for i, part := range parts {
			busy <- struct{}{}
			running.Go(func() {
				results[i] = attemptInLane(ctx, t, mode, part, quickly)
				<-busy
			})
		}
		running.Wait()
	}
	for i, part := range parts {
		if results[i] != nil {
			continue
		}
		var err error
		results[i], err = patiently(ctx, part)
		if err != nil {
			return nil, err
		}
	}
	return slices.Concat(results...), nil
}

// attemptInLane makes one attempt at a part, unless there is only one lane. It returns nil if the part is not done.
func attemptInLane[Item, Result any](
	ctx context.Context, t *Table, mode txMode, part []Item, do func(context.Context, []Item) ([]Result, error),
) []Result {
	if t.laneCount(ctx, mode) == 1 {
		return nil
	}
	results, err := attempt(ctx, func(ctx context.Context) ([]Result, error) { return do(ctx, part) })
	if err != nil {
		t.noteFailedLane(err)
		return nil
	}
	return results
}

// noteFailedLane pauses the other lanes, unless a row is the cause. It counts an outage, because the server may have
// lost writes.
func (t *Table) noteFailedLane(err error) {
	class := t.db.classify(err)
	if class == classRow {
		return
	}
	t.lanes.serialUntil.Store(time.Now().Add(serialPause).UnixNano())
	if class == classConnection || class == classReadOnly {
		t.noteOutage(err, false)
	}
}

// connect opens connections, and checks that the server runs a transaction on each of them at the same time.
func (d *sqlDatabase) connect(ctx context.Context, connections int) error {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	d.keepConnections(connections)
	errs := make([]error, connections)
	var begun, ended sync.WaitGroup
	begun.Add(connections)
	for i := range errs {
		ended.Go(func() {
			var tx *sql.Tx
			tx, errs[i] = d.pool.BeginTx(ctx, nil)
			begun.Done()
			begun.Wait()
			if errs[i] == nil {
				errs[i] = tx.Rollback()
			}
		})
	}
	ended.Wait()
	err := errors.Join(errs...)
	if err != nil {
		d.keepConnections(minConnections)
	}
	return err
}

// minConnections is the number of connections that a run needs: one reads and one writes.
const minConnections = 2

func (d *sqlDatabase) keepConnections(n int) {
	d.connections.Store(int64(n))
	d.pool.SetMaxIdleConns(n)
}

func (d *sqlDatabase) dropConnections() {
	d.pool.SetMaxIdleConns(0)
	d.pool.SetMaxIdleConns(int(d.connections.Load()))
}

// roundTrip returns the time that the server needs for a trivial query. It takes the best of several, because a busy
// machine only ever adds time.
func (d *sqlDatabase) roundTrip(ctx context.Context) (time.Duration, error) {
	var times [3]time.Duration
	for i := range times {
		started := time.Now()
		if _, err := d.pool.ExecContext(ctx, "SELECT 1"); err != nil {
			return 0, err
		}
		times[i] = time.Since(started)
	}
	return slices.Min(times[:]), nil
}

const (
	// tripsPerPart is about the number of round trips of a transaction that writes.
	tripsPerPart = 8
	// rowWriteTime is about the time that a near database needs to write a row.
	rowWriteTime = 30 * time.Microsecond
)

// EstimateRun returns the time that the database needs for a run that writes so many rows. Call it after reading the
// whole table, which a run does twice: before it writes, and in its final check.
func (t *Table) EstimateRun(ctx context.Context, rows int64) time.Duration {
	perRound := int64(t.partSize(ctx, modeWrite) * t.laneCount(ctx, modeWrite))
	rounds := (rows + perRound - 1) / perRound
	return 2*t.readTime + time.Duration(rounds)*tripsPerPart*t.lanes.trip + time.Duration(rows)*rowWriteTime
}
