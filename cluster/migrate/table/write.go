package table

import (
	"bytes"
	"context"
	"slices"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
)

// Write replaces the old blobs with the new ones by compare-and-swap, after syncing them to the undo log. A row that
// another writer has changed since it was read is read, moved and written once more. It fails if it has changed again
// or was deleted. A row that no longer meets the condition is skipped. Write stores each row's result in outcomes,
// which is [rowfile.Locked] if the caller should pass the row again later.
func (s *Store) Write(ctx context.Context, rows []*rowfile.Row, outcomes []rowfile.Outcome) error {
	given := slices.Clone(outcomes)
	if err := s.write(ctx, rows, outcomes); err != nil || s.isChecking {
		return err
	}
	for i, row := range rows {
		status := outcomes[i].Status
		if status != given[i].Status && (status == rowfile.Skipped || status == rowfile.Kept) {
			if err := s.undo.Withdraw(row.Number, row.ID); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *Store) write(ctx context.Context, rows []*rowfile.Row, outcomes []rowfile.Outcome) error {
	unwritten, err := s.replace(ctx, rows, outcomes)
	if err != nil || len(unwritten) == 0 {
		return err
	}
	fresh, indexes, err := s.reread(ctx, rows, outcomes, unwritten)
	if err != nil || len(fresh) == 0 {
		return err
	}
	for _, row := range fresh {
		s.rules.Apply(row)
	}
	moved, err := migrate.MoveBatch(ctx, s.method, fresh)
	if err != nil {
		return err
	}
	unwritten, err = s.replace(ctx, fresh, moved)
	if err != nil {
		return err
	}
	for _, index := range unwritten {
		rowErr := rowfile.RowErrorf(
			rowfile.CodeChanged, "another writer changed the row twice during the run; that writer's value is kept",
		)
		moved[index] = failed(moved[index], rowErr)
	}
	for i, index := range indexes {
		if moved[i].Status == rowfile.Locked { // the next attempt starts from the row that the caller has
			outcomes[index].Status = rowfile.Locked
		} else {
			outcomes[index] = moved[i]
		}
	}
	return nil
}

// failed converts an outcome to a failure.
func failed(o rowfile.Outcome, rowErr *rowfile.RowError) rowfile.Outcome {
	return rowfile.Outcome{Status: rowfile.Failed, From: o.From, Err: rowErr}
}

// skipped converts an outcome to that of a row that no longer meets the condition.
func skipped(o rowfile.Outcome) rowfile.Outcome {
	return rowfile.Outcome{Status: rowfile.Skipped, From: o.From}
}

// replace syncs the old blobs of the moved rows to the undo log and then writes the new blobs. It updates the outcomes
// of rows that were rejected, are locked or deleted, or no longer meet the condition. It returns the indexes of the
// other rows that do not hold their new blob.
func (s *Store) replace(
	ctx context.Context, rows []*rowfile.Row, outcomes []rowfile.Outcome,
) (unwritten []int, err error) {
	changes := make([]change, 0, len(rows))
	undoChanges := make([]undo.Change, 0, len(rows))
	indexes := make([]int, 0, len(rows))
	for i, row := range rows {
		o := &outcomes[i]
		if o.Status != rowfile.Moved && o.Status != rowfile.Locked {
			continue
		}
		c := change{Change: s.changeOf(row, o.Blob), to: row.To, outer: row.Outer.Length}
		if rowErr := s.checkFits(row, c.Change); rowErr != nil {
			*o = failed(*o, rowErr)
			continue
		}
		changes = append(changes, c)
		indexes = append(indexes, i)
		if !bytes.Equal(o.Logged, c.After) { // the change of a locked row is in the log already
			undoChanges = append(undoChanges, c.Change)
			o.Logged = c.After
		}
		o.Status = rowfile.Moved
	}
	if len(changes) == 0 {
		return nil, nil
	}
	if err := s.CheckKeepsColumns(); err != nil { // Begin does not check this for a finished run
		return nil, err
	}
	if err := s.undo.Append(undoChanges...); err != nil {
		return nil, err
	}
	if err := s.undo.Sync(); err != nil {
		return nil, err
	}
	results, err := s.swapAll(ctx, changes, !s.isChecking)
	if err != nil {
		return nil, wrapError(s.db, "writing the table", err)
	}
	for i, r := range results {
		switch {
		case r.rowErr != nil:
			outcomes[indexes[i]] = failed(outcomes[indexes[i]], r.rowErr)
		case r.found == undo.StateMissing:
			outcomes[indexes[i]] = failed(outcomes[indexes[i]], rowfile.RowErrorf(
				rowfile.CodeChanged, "another writer deleted the row during the run",
			))
		case r.found == undo.StateAfter:
		case r.locked:
			outcomes[indexes[i]].Status = rowfile.Locked
		case r.outside:
			outcomes[indexes[i]] = skipped(outcomes[indexes[i]])
		default:
			unwritten = append(unwritten, indexes[i])
		}
	}
	return unwritten, nil
}

// reread reads unwritten rows again. It returns those that still exist and meet the condition, with their indexes in
// rows. It changes the outcomes of the others to Failed if they were deleted, and otherwise to Skipped.
func (s *Store) reread(
	ctx context.Context, rows []*rowfile.Row, outcomes []rowfile.Outcome, unwritten []int,
) (fresh []*rowfile.Row, indexes []int, err error) {
	keys := make([]string, len(unwritten))
	for i, index := range unwritten {
		keys[i] = rows[index].ID
	}
	records, err := s.lookUp(ctx, keys)
	if err != nil {
		return nil, nil, err
	}
	for i, index := range unwritten {
		r := records[i]
		if r == nil {
			outcomes[index] = failed(outcomes[index], rowfile.RowErrorf(
				rowfile.CodeChanged, "another writer deleted the row during the run",
			))
			continue
		}
		if !r.meets {
			outcomes[index] = skipped(outcomes[index])
			continue
		}
		row := s.row(*r, rows[index].Number)
		row.ID = keys[i] // keep the spelling by which the run knows the row
		fresh = append(fresh, row)
		indexes = append(indexes, index)
	}
	return fresh, indexes, nil
}
