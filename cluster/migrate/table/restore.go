package table

import (
	"context"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/undo"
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
	if t.spec.Extract != "" { // the sizes of the documents decide those of the transactions
		records, err := t.lookUp(ctx, keysOf(changes))
		if err != nil {
			return nil, err
		}
		for i, r := range records {
			if r != nil {
				back[i].outer = r.outer
			}
		}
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
		case r.rowErr != nil:
			found[i] = undo.StateRejected
			t.noteRejection(changes[i].Key, r.rowErr.Reason)
		case r.found == undo.StateBefore: // another writer has changed the row, and changed it back
			found[i] = undo.StateRejected
		case r.found == undo.StateAfter:
			found[i] = undo.StateBefore
		default:
			found[i] = r.found
		}
	}
	return found, nil
}

// noteRejection keeps the reasons for as many rows as a rollback lists.
func (t *Table) noteRejection(key, reason string) {
	if t.rejected == nil {
		t.rejected = map[string]string{}
	}
	if len(t.rejected) < journal.MaxReported {
		t.rejected[key] = reason
	}
}

// Rejection implements [undo.Explainer].
func (t *Table) Rejection(key string) string { return t.rejected[key] }
