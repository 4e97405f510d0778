package table

import (
	"context"

	"meridian/cmd/meridian/internal/migrate/undo"
)

// Restore implements [undo.Restorer]. It also restores rows that no longer meet the table's condition.
func (t *Table) Restore(ctx context.Context, changes []undo.Change, dry bool) ([]undo.RowState, error) {
	found := make([]undo.RowState, len(changes))
	if dry {
		records, err := t.lookUp(ctx, keysOf(changes))
		if err != nil {
			return nil, err
		}
		for i, c := range changes {
			found[i] = t.layout.compare(c, records[i])
		}
		return found, nil
	}
	back := make([]change, len(changes))
	for i, c := range changes {
		back[i].Change = c.Reversed()
	}
	results, err := t.swapAll(ctx, back, false)
	if err != nil {
		return nil, wrapError(t.db, "writing the table", err)
	}
	// The results describe the reversed changes.
	for i, r := range results {
		switch {
		case r.applied:
			found[i] = undo.StateAfter
		case r.locked:
			found[i] = undo.StateLocked
		case r.rowErr != nil, r.found == undo.StateBefore: // the database rejected or silently ignored the write
			found[i] = undo.StateRejected
		case r.found == undo.StateAfter:
			found[i] = undo.StateBefore
		default:
			found[i] = r.found
		}
	}
	return found, nil
}
