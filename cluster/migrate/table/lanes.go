package table

import (
	"context"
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
	// maxLanes leaves the eighth connection to the reading of pages.
	maxLanes = 7
	// batchRows is the number of rows that fill all lanes.
	batchRows = maxLanes * partRows
	// tripPerLane is the round-trip time that earns another lane. Lanes that do not wait only compete for the CPU.
	tripPerLane = 4 * time.Millisecond
	// serialPause is how long only one lane is used after a part has failed.
	serialPause = time.Minute
)

// lanes decides how many parts are in progress at once.
type lanes struct {
	trip        time.Duration // to the database and back
	connections int           // the most that the table uses
	serialUntil atomic.Int64  // in Unix nanoseconds
}

// wanted returns the number of lanes that keeps the database busy. Two let it work while the client does.
func (l *lanes) wanted() int { return min(2+int(l.trip/tripPerLane), maxLanes) }

// laneCount returns the number of parts that may now be in progress at once.
//
// A table with a trigger is written in one lane. A trigger that reads and then writes, as for a chain of audit records,
// would otherwise race with itself.
func (t *Table) laneCount(mode txMode) int {
	if mode == modeWrite && t.db.mayHaveTriggers() || time.Now().UnixNano() < t.lanes.serialUntil.Load() {
		return 1
	}
	return max(t.lanes.connections-1, 1)
}

// partSize returns the number of rows for one transaction. A single lane takes the rows of the lanes that the distance
// calls for, but locks only half as many.
func (t *Table) partSize(mode txMode) int {
	least := partRows
	if t.layout.partitioned { // PostgreSQL plans and locks every partition for each statement
		least *= 2
	}
	switch rows := t.lanes.wanted() * partRows; {
	case t.laneCount(mode) > 1:
		return least
	case mode == modeWrite:
		return max(least, rows/2)
	default:
		return rows
	}
}

// divide returns parts that have at most so many rows, and at most maxBytes unless they have only one.
func divide[Item any](items []Item, rows int, maxBytes int64, bytes func(Item) int64) (parts [][]Item) {
	for len(items) > 0 {
		n := 1
		for size := bytes(items[0]); n < min(rows, len(items)) && size+bytes(items[n]) <= maxBytes; n++ {
			size += bytes(items[n])
		}
		parts = append(parts, items[:n:n])
		items = items[n:]
	}
	return parts
}

// inParts processes the parts, and returns the joined results.
//
// With several lanes, each part gets one attempt with quickly. The parts that fail are passed to patiently, one at a
// time, which retries and isolates rows. With one lane, all parts go there.
func inParts[Item, Result any](
	ctx context.Context, t *Table, mode txMode, parts [][]Item,
	quickly, patiently func(context.Context, []Item) ([]Result, error),
) ([]Result, error) {
	results := make([][]Result, len(parts))
	if count := t.laneCount(mode); count > 1 && len(parts) > 1 {
		var running sync.WaitGroup
		busy := make(chan struct{}, count)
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
	if t.laneCount(mode) == 1 {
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
