package table

import (
	"context"
	"errors"

	"meridian/cmd/meridian/internal/migrate/rowfile"
	"meridian/cmd/meridian/internal/migrate/undo"
)

// errAltered means that a row, read back in the same transaction, did not hold the value just written. A trigger may
// have changed it to a value that a rollback would not recognize.
var errAltered = errors.New(
	"a trigger or rule on the table changes the written value or the key; the write was rolled back",
)

// swapResult is the result of one change.
type swapResult struct {
	applied bool              // this call applied the change
	found   undo.RowState     // StateAfter also if an earlier attempt applied it
	outside bool              // the row no longer meets the condition
	rowErr  *rowfile.RowError // the database rejected the change; found is then meaningless
}

// swapAll applies the changes in one transaction if it can, and otherwise one by one, so that a bad row does not stop
// the others. A row that is rejected or stays locked gets a rowErr in its result. If the whole table is unwritable,
// swapAll waits or returns an error. After an error it is unknown which changes were applied.
func (t *Table) swapAll(ctx context.Context, changes []change, guarded bool) ([]swapResult, error) {
	results, err := t.swapOnce(ctx, changes, guarded)
	if err == nil {
		return results, nil
	}
	class := t.db.classify(err)
	if errors.Is(err, errAltered) {
		class = classRow
	}
	if class == classFatal || class == classConnection {
		return nil, err
	}
	if class != classRow { // find out whether the row or the whole table is the problem
		waited, err := t.waitWritable(ctx, t.policyWithTries(0))
		if err != nil {
			return nil, err
		}
		if waited {
			return t.swapAll(ctx, changes, guarded)
		}
	}
	switch {
	case len(changes) == 1 && class == classConflict:
		return []swapResult{{
			rowErr: rowfile.RowErrorf(CodeLocked, "another transaction kept the row locked"),
		}}, nil
	case len(changes) == 1 && class == classCanceled:
		return []swapResult{{rowErr: rowfile.RowErrorf(
			CodeDatabase, "the database server canceled the statement on every attempt: %v", err,
		)}}, nil
	case len(changes) == 1:
		return []swapResult{{rowErr: rowfile.RowErrorf(CodeDatabase, "%v", err)}}, nil
	}
	results = results[:0]
	for i := range changes {
		one, err := t.swapAll(ctx, changes[i:i+1], guarded)
		if err != nil {
			return nil, err
		}
		results = append(results, one...)
	}
	return results, nil
}

// swapOnce applies the changes in one transaction, retrying transient errors. It then looks up the state of the rows
// that were not updated.
func (t *Table) swapOnce(ctx context.Context, changes []change, guarded bool) ([]swapResult, error) {
	tries := batchTries
	if len(changes) == 1 {
		tries = rowTries
	}
	applied, err := retry(ctx, t.db, t.policyWithTries(tries), func() ([]bool, error) {
		ctx, cancel := context.WithTimeout(ctx, statementTimeout)
		defer cancel()
		return t.db.swap(ctx, changes, guarded)
	})
	if err != nil {
		return nil, err
	}
	results := make([]swapResult, len(changes))
	var left []string
	var indexes []int
	for i, c := range changes {
		results[i] = (swapResult{applied: applied[i], found: undo.StateAfter})
		if !applied[i] {
			left = append(left, c.Key)
			indexes = append(indexes, i)
		}
	}
	if len(left) == 0 {
		return results, nil
	}
	records, err := t.lookUp(ctx, left)
	if err != nil {
		return nil, err
	}
	for i, r := range records {
		result := &results[indexes[i]]
		result.found = t.compare(changes[indexes[i]].Change, r)
		result.outside = r != nil && !r.meets
	}
	return results, nil
}

// lookUp returns the row for each key, or nil if there is none. It retries transient errors.
func (t *Table) lookUp(ctx context.Context, keys []string) ([]*record, error) {
	records, err := retry(ctx, t.db, t.policyWithTries(readTries), func() ([]*record, error) {
		ctx, cancel := context.WithTimeout(ctx, statementTimeout)
		defer cancel()
		return t.db.find(ctx, keys)
	})
	return records, wrapError(t.db, "reading rows of the table", err)
}

// compare returns the state of a record relative to a change.
func (t *Table) compare(c undo.Change, r *record) undo.RowState {
	if r == nil {
		return undo.StateMissing
	}
	switch string(r.blob) {
	case t.layout.columnValue(c, c.After):
		return undo.StateAfter
	case t.layout.columnValue(c, c.Before):
		return undo.StateBefore
	}
	return undo.StateOther
}
