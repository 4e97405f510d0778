package table

import (
	"context"

	"meridian/cluster/migrate"
)

// Restore implements [undo.Restorer].
func (t *Table) Restore(ctx context.Context, changes []migrate.Change, dry bool) ([]migrate.RowState, error) {
	records, err := t.lookUp(ctx, keysOf(changes))
	if err != nil {
		return nil, err
	}
	found := make([]migrate.RowState, len(changes))
	var back []change
	var indexes []int
	for i, c := range changes {
		found[i] = t.compare(c, records[i])
		if found[i] == migrate.StateAfter {
			back = append(back, change{Change: migrate.Change{Row: c.Row, Key: c.Key, Before: c.After, After: c.Before, Text: c.Text}})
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
		case r.rowErr != nil || r.found == migrate.StateBefore:
			found[indexes[i]] = migrate.StateRejected
		case r.found != migrate.StateAfter: // another writer came first
			found[indexes[i]] = migrate.StateOther
		}
	}
	return found, nil
}
