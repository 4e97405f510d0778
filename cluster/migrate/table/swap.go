package table

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
)

// swapResult is the result of one change.
type swapResult struct {
	applied bool              // this call applied the change
	found   undo.RowState     // StateAfter also if an earlier attempt applied it
	outside bool              // the row no longer meets the condition
	locked  bool              // another transaction holds a lock that the change needs; a later call may succeed
	rowErr  *rowfile.RowError // the database rejected the change; found is then meaningless
}

// swapAll applies the changes, in one transaction for each part if it can. If the whole table is unwritable, swapAll
// waits or returns an error. After an error it is unknown which changes were applied.
func (t *Table) swapAll(ctx context.Context, changes []change, guarded bool) ([]swapResult, error) {
	defer func() { t.lastWrite = time.Now() }()
	quickly := func(ctx context.Context, part []change) ([]swapResult, error) {
		statuses, err := t.db.swap(ctx, part, guarded)
		if err != nil {
			return nil, err
		}
		return t.explainSwap(ctx, part, statuses)
	}
	patiently := func(ctx context.Context, part []change) ([]swapResult, error) {
		return t.swapPart(ctx, part, guarded, &conflicts{since: time.Now()})
	}
	maxBytes := cmp.Or(t.layout.maxWriteBytes, maxPartBytes)
	parts := divide(changes, t.partSize(modeWrite), maxBytes, func(c change) int64 { return c.outer })
	return inParts(ctx, t, modeWrite, parts, quickly, patiently)
}

// conflicts counts the transactions of one part that have ended while waiting for a lock, as in a trigger.
type conflicts struct {
	count int
	since time.Time
}

// isTooMany reports whether so many rows need a lock that isolating them one by one takes too long. The count suffices
// to isolate one row of a part.
func (c *conflicts) isTooMany() bool { return c.count > 12 && time.Since(c.since) > 2*time.Second }

// swapPart applies the changes in one transaction if it can. Otherwise it halves them until it has isolated the rows
// that the database rejects, so that these do not stop the others.
func (t *Table) swapPart(ctx context.Context, changes []change, guarded bool, seen *conflicts) ([]swapResult, error) {
	if seen.isTooMany() {
		return slices.Repeat([]swapResult{{locked: true}}, len(changes)), nil
	}
	tries := 1
	if len(changes) == 1 {
		tries = rowTries
	}
	statuses, err := retry(ctx, t.db, t.policyWithTries(tries), func(ctx context.Context) ([]swapStatus, error) {
		return t.db.swap(ctx, changes, guarded)
	})
	if err == nil {
		return t.explainSwap(ctx, changes, statuses)
	}
	if altered, ok := errors.AsType[*alteredError](err); ok {
		return t.swapUnaltered(ctx, changes, guarded, seen, altered)
	}
	class := t.db.classify(err)
	if class == classFatal || class == classConnection || class == classReadOnly {
		return nil, err
	}
	if class != classRow { // find out whether the row or the whole table is the problem
		waited, err := t.waitWritable(ctx, t.policyWithTries(0))
		if err != nil {
			return nil, err
		}
		if waited {
			return t.swapPart(ctx, changes, guarded, seen)
		}
	}
	if class == classConflict {
		seen.count++
	}
	switch {
	case len(changes) > 1:
		first, err := t.swapPart(ctx, changes[:len(changes)/2], guarded, seen)
		if err != nil {
			return nil, err
		}
		second, err := t.swapPart(ctx, changes[len(changes)/2:], guarded, seen)
		return append(first, second...), err
	case class == classConflict:
		return []swapResult{{locked: true}}, nil
	case class == classCanceled:
		return []swapResult{{rowErr: rowfile.RowErrorf(
			CodeDatabase, "the database server canceled the statement on every attempt: %v", err,
		)}}, nil
	}
	return []swapResult{{rowErr: rowfile.RowErrorf(CodeDatabase, "%v", err)}}, nil
}

// swapUnaltered fails the rows that a write has altered, and applies the other changes. It returns the error instead if
// the cause is not in single rows: all of several rows were altered, or a row was altered by the write of another.
func (t *Table) swapUnaltered(
	ctx context.Context, changes []change, guarded bool, seen *conflicts, altered *alteredError,
) ([]swapResult, error) {
	if len(changes) > 1 && len(altered.columns) == len(changes) {
		return nil, altered
	}
	changes = slices.Clone(changes)
	for i, c := range changes {
		if _, isAltered := altered.columns[c.Key]; !isAltered {
			continue
		}
		if c.withheld {
			return nil, altered
		}
		changes[i].withheld = true
	}
	results, err := t.swapPart(ctx, changes, guarded, seen)
	if err != nil {
		return nil, err
	}
	for i, c := range changes {
		if column, isAltered := altered.columns[c.Key]; isAltered {
			results[i] = swapResult{rowErr: rowfile.RowErrorf(CodeDatabase, "%s", altered.describe(column))}
		}
	}
	return results, nil
}

// explainSwap returns the results of a committed transaction. It looks up the rows that were not updated.
func (t *Table) explainSwap(ctx context.Context, changes []change, statuses []swapStatus) ([]swapResult, error) {
	results := make([]swapResult, len(changes))
	var left []string
	var indexes []int
	for i, c := range changes {
		if statuses[i] == swapApplied {
			results[i] = swapResult{applied: true, found: undo.StateAfter}
			continue
		}
		left = append(left, c.Key)
		indexes = append(indexes, i)
	}
	records, err := t.lookUp(ctx, left)
	if err != nil {
		return nil, err
	}
	for n, r := range records {
		i := indexes[n]
		found := t.layout.compare(changes[i].Change, r)
		results[i] = swapResult{
			found:   found,
			outside: r != nil && !r.meets,
			locked:  statuses[i] == swapPassed && found == undo.StateBefore,
		}
	}
	return results, nil
}

// lookUp returns the row for each key, or nil if there is none. It retries transient errors.
func (t *Table) lookUp(ctx context.Context, keys []string) ([]*record, error) {
	patiently := func(ctx context.Context, part []string) ([]*record, error) {
		return retry(ctx, t.db, t.policyWithTries(readTries), func(ctx context.Context) ([]*record, error) {
			return t.db.find(ctx, part)
		})
	}
	parts := divide(keys, t.partSize(modeFind), maxPartBytes, func(string) int64 { return t.documentBytes.Load() })
	records, err := inParts(ctx, t, modeFind, parts, t.db.find, patiently)
	var total int64
	for _, r := range records {
		if r != nil {
			total += r.outer
		}
	}
	t.noteDocuments(total, len(records))
	return records, wrapError(t.db, "reading rows of the table", err)
}

// compare returns the state of a record relative to a change.
func (l *layout) compare(c undo.Change, r *record) undo.RowState {
	switch {
	case r == nil:
		return undo.StateMissing
	case len(r.blob) == 0:
		return undo.StateOther
	case l.holds(r, c, c.After):
		return undo.StateAfter
	case l.holds(r, c, c.Before):
		return undo.StateBefore
	}
	return undo.StateOther
}
