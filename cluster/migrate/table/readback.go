package table

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"meridian/cluster/migrate/undo"
)

// alteredError means that rows, read back before the commit, were not as a write should have left them. The
// transaction was rolled back.
type alteredError struct {
	columns    map[string]string // by key: the quoted name of the column that differed
	hasExtract bool
}

func (e *alteredError) Error() string {
	return e.describe(slices.Min(slices.Collect(maps.Values(e.columns))))
}

func (e *alteredError) describe(column string) string {
	text := fmt.Sprintf(
		"the write was rolled back, because column %s did not read back as expected; a trigger or rule must not discard "+
			"the write, or change a row's key, ciphertext or encryption context", column,
	)
	if e.hasExtract {
		text += ". Also, --extract must select a new ciphertext of any length, and a value of MySQL's JSON type must " +
			"not repeat its ciphertext"
	}
	return text
}

// lockedChange is a change with its row, as the transaction found it when it took the lock.
type lockedChange struct {
	change
	row *record
}

// updateAndReadBack writes the new blobs. It returns an [*alteredError] if a row's key, context or ciphertext is then
// anything else than expected. The statement's own result would not show the effect of an AFTER trigger.
func (d *sqlDatabase) updateAndReadBack(ctx context.Context, tx *sql.Tx, locked []lockedChange) error {
	keys := make([]string, 0, len(locked))
	changes := make([]change, 0, len(locked))
	for _, l := range locked {
		keys = append(keys, l.Key)
		if !l.withheld {
			changes = append(changes, l.change)
		}
	}
	if len(changes) == 0 {
		return nil
	}
	if err := d.update(ctx, tx, changes, false); err != nil {
		return err
	}
	stored, err := d.findRows(ctx, tx, keys, false)
	if d.isMalformed(err) {
		return errMalformed
	}
	if err != nil {
		return err
	}
	altered := map[string]string{}
	for i, l := range locked {
		if column := d.alteredColumn(l, stored[i]); column != "" {
			altered[l.Key] = strconv.Quote(column)
		}
	}
	if len(altered) > 0 {
		return &alteredError{columns: altered, hasExtract: d.expression != ""}
	}
	return nil
}

// alteredColumn returns the name of a column in which a row differs from what its change should have left, or "".
func (s *selection) alteredColumn(l lockedChange, stored *record) string {
	want := undo.StateAfter
	if l.withheld {
		want = undo.StateBefore
	}
	switch {
	case stored == nil, stored.key != l.row.key: // a collation can find a row under another spelling
		return s.spec.Key
	case s.compare(l.Change, stored) != want, stored.rest != l.row.rest: // MySQL can truncate silently
		return s.spec.Blob
	case !stored.context.equals(l.row.context):
		return s.spec.Context
	}
	for i, e := range s.spec.Entries {
		if !stored.entries[i].equals(l.row.entries[i]) {
			return e.Column
		}
	}
	return ""
}
