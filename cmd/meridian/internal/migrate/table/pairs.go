package table

import (
	"context"

	"meridian/cmd/meridian/internal/migrate/undo"
)

// Pairs returns the rows that a run has changed, according to its undo log. The log must belong to a run over this
// table.
func (t *Table) Pairs(undoLog undo.File) (*undo.Pairs, error) {
	return undo.OpenPairs(undoLog, t.currentRows)
}

// currentRows returns the current state of the changed rows.
func (t *Table) currentRows(ctx context.Context, changes []undo.Change) ([]undo.CurrentRow, error) {
	records, err := t.lookUp(ctx, keysOf(changes))
	if err != nil {
		return nil, err
	}
	found := make([]undo.CurrentRow, len(changes))
	for i, c := range changes {
		found[i].State = t.compare(c, records[i])
		if found[i].State == undo.StateAfter {
			after := t.row(*records[i], c.Row)
			before := *after
			before.Blob = c.Before
			before.Err = nil // the old value was valid when the run read it
			if c.Text {
				before.ReadBlob(&t.blobs, c.Before)
			}
			found[i].Before = &before
			found[i].After = after
		}
	}
	return found, nil
}

func keysOf(changes []undo.Change) []string {
	keys := make([]string, len(changes))
	for i, c := range changes {
		keys[i] = c.Key
	}
	return keys
}
