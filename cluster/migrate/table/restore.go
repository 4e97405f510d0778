package table

import (
	"context"

	"meridian/cluster/migrate"
)

// Restore puts Before back where After still is.
func (t *Table) Restore(ctx context.Context, changes []migrate.Change, dry bool) ([]migrate.RowState, error) {
	records, err := t.lookUp(ctx, keysOf(changes))
	if err != nil {
		return nil, err
	}
	found := make([]migrate.RowState, len(changes))
	var back []change
	var places []int
	for i, c := range changes {
		found[i] = t.compare(c, records[i])
		if found[i] == migrate.StateAfter {
			back = append(back, change{Change: migrate.Change{Row: c.Row, Key: c.Key, Before: c.After, After: c.Before, Text: c.Text}})
			places = append(places, i)
		}
	}
	if dry || len(back) == 0 {
		return found, nil
	}
	results, err := t.swapAll(ctx, back, false)
	if err != nil {
		return nil, failure(t.db, "writing the table", err)
	}
	for i, r := range results {
		switch {
		case r.refused != nil || r.found == migrate.StateBefore: // with or without a word
			found[places[i]] = migrate.StateRejected
		case r.found != migrate.StateAfter: // somebody was faster
			found[places[i]] = migrate.StateOther
		}
	}
	return found, nil
}
