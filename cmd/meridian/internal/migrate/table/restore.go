package table

import (
	"context"

	"meridian/cmd/meridian/internal/migrate/undo"
)

// Restore implements [undo.Restorer]. It also restores rows that no longer meet the table's condition.
func (t *Table) Restore(ctx context.Context, changes []undo.Change, dry bool) ([]undo.RowState, error) {
	records, err := t.lookUp(ctx, keysOf(changes))
	if err != nil {
		return nil, err
	}
	found := make([]undo.RowState, len(changes))
	var back []change
	var indexes []int
	for i, c := range changes {
		found[i] = t.compare(c, records[i])
		if found[i] == undo.StateAfter {
			back = append(back, change{Change: undo.Change{
				Row: c.Row, Key: c.Key, Before: c.After, After: c.Before, Text: c.Text,
			}})
			indexes = append(indexes, i)
		}
	}
	if dry || len(back) == 0 {
		return found, nil
	}
	results, err := t.swapAll(ctx, back, false)
	if err != nil {
		return nil, wrapError(t.db, "writing the table", err)
	}
	for i, r := range results {
		switch {
		// the database rejected or silently ignored the write
		case r.rowErr != nil || r.found == undo.StateBefore:
			found[indexes[i]] = undo.StateRejected
		case r.found != undo.StateAfter: // another writer came first
			found[indexes[i]] = undo.StateOther
		}
	}
	return found, nil
}
