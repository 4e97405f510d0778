package table

import (
	"context"

	"meridian/cluster/migrate"
)

// Pairs begins to read what a run has changed. The undo file has to be of a run over the table.
func (t *Table) Pairs(undo migrate.UndoFile) (*migrate.UndoPairs, error) {
	return migrate.PairUndo(undo, t.replaced)
}

// replaced says what is where changes were made.
func (t *Table) replaced(ctx context.Context, changes []migrate.Change) ([]migrate.CurrentRow, error) {
	records, err := t.lookUp(ctx, keysOf(changes))
	if err != nil {
		return nil, err
	}
	found := make([]migrate.CurrentRow, len(changes))
	for i, c := range changes {
		found[i].State = t.compare(c, records[i])
		if found[i].State == migrate.StateAfter {
			after := t.row(*records[i], c.Row)
			before := *after
			before.Blob = c.Before
			before.Fault = nil // the run could read it
			if c.Text {
				before.ReadBlob(&t.blobs, c.Before)
			}
			found[i].Before = &before
			found[i].After = after
		}
	}
	return found, nil
}

func keysOf(changes []migrate.Change) []string {
	keys := make([]string, len(changes))
	for i, c := range changes {
		keys[i] = c.Key
	}
	return keys
}
