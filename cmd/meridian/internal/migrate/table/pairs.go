package table

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/migrate/journal"
	"meridian/cmd/meridian/internal/migrate/undo"
)

// Pairs returns the rows that a run has changed, according to its undo log. The log must belong to a run over this
// table.
func (t *Table) Pairs(undoLog undo.File) (*undo.Pairs, error) {
	return undo.OpenPairs(undoLog, t.currentRows)
}

// currentRows returns the current state of the changed rows. A row whose blob is NULL counts as deleted.
func (t *Table) currentRows(ctx context.Context, changes []undo.Change) ([]undo.CurrentRow, error) {
	records, err := t.lookUp(ctx, keysOf(changes))
	if err != nil {
		return nil, err
	}
	found := make([]undo.CurrentRow, len(changes))
	for i, c := range changes {
		r := records[i]
		if r == nil || r.size < 0 {
			found[i].State = undo.StateMissing
			continue
		}
		now := t.row(*r, c.Row)
		now.ID = c.Key // keep the spelling by which the run knows the row
		now.Skip = !r.meets
		found[i] = undo.CurrentRow{State: t.layout.compare(c, r), Now: now}
		if found[i].State == undo.StateAfter {
			before := *now
			before.Blob = c.Before
			before.Err = nil // the old value was valid when the run read it
			if c.Text {
				before.ReadBlob(&t.blobs, c.Before)
			}
			found[i].Before = &before
		}
	}
	return found, nil
}

// CheckSameData returns [journal.ErrOtherRun] unless this is the table of the run that wrote an undo log.
//
// The database may have moved to another server since. No server identifier survives all ways to move it, so the data
// is the evidence: ciphertexts are unique, and some row must hold one that the log has for its key. If the log has no
// changes, there is no evidence, and needsEvidence decides.
func (t *Table) CheckSameData(ctx context.Context, undoLog undo.File, needsEvidence bool) error {
	if undoLog.Input == t.Name() {
		return nil
	}
	other := fmt.Errorf(
		"%w: that run was over %q, but --db refers to %q", journal.ErrOtherRun, undoLog.Input, t.Name(),
	)
	if strings.HasPrefix(undoLog.Input, t.source.server()) { // another database or schema of the same server
		return other
	}
	errFound := errors.New("found")
	err := undo.EachBatch(undoLog, func(changes []undo.Change) error {
		needsEvidence = true
		found, err := t.Restore(ctx, changes, true)
		if slices.Contains(found, undo.StateAfter) || slices.Contains(found, undo.StateBefore) {
			return errFound
		}
		return err
	}, nil)
	switch {
	case errors.Is(err, errFound):
		return nil
	case err != nil || !needsEvidence:
		return err
	}
	return fmt.Errorf("%w, which holds none of the ciphertexts that the run has replaced or written", other)
}

func keysOf(changes []undo.Change) []string {
	keys := make([]string, len(changes))
	for i, c := range changes {
		keys[i] = c.Key
	}
	return keys
}
