package table

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
)

// Pairs returns the rows that a run has changed, according to its undo log. The log must belong to a run over this
// table.
func (t *Table) Pairs(undoLog undo.File) (*undo.Pairs, error) {
	return undo.OpenPairs(undoLog, t.currentRows)
}

// currentRows returns the current state of the changed rows. For a row that still holds its new ciphertext, it also
// rebuilds the row from before the change. A row whose blob is NULL or empty counts as deleted.
func (t *Table) currentRows(ctx context.Context, changes []undo.Change) ([]undo.CurrentRow, error) {
	records, err := t.lookUp(ctx, keysOf(changes))
	if err != nil {
		return nil, err
	}
	found := make([]undo.CurrentRow, len(changes))
	for i, c := range changes {
		r := records[i]
		if r == nil || r.size <= 0 {
			found[i].State = undo.StateMissing
			continue
		}
		now := t.row(*r, c.Row)
		now.ID = c.Key // keep the spelling by which the run knows the row
		now.Skip = !r.meets
		found[i] = undo.CurrentRow{State: t.layout.compare(c, r), Now: now}
		if found[i].State == undo.StateAfter {
			found[i].Before = t.rowBefore(now, c)
		} else {
			found[i].IsMisencoded = undo.IsMisencoded(r.blob, []byte(t.layout.columnValue(c, c.After)), &t.blobs)
		}
	}
	return found, nil
}

// rowBefore returns a copy of a row with the ciphertext that a change has replaced.
func (t *Table) rowBefore(now *rowfile.Row, c undo.Change) *rowfile.Row {
	before := *now
	before.Blob = c.Before
	before.Err = nil // the old value was valid when the run read it
	if c.Text {
		before.ReadBlob(&t.blobs, c.Before)
	}
	return &before
}

// Evidence is the proof that a table at another address belongs to a run. No identifier of a server survives all ways
// to move a database, but ciphertexts are unique.
type Evidence int

const (
	// EvidenceIfLogged is a row with its old or new ciphertext. None is needed if the run has logged no change.
	EvidenceIfLogged Evidence = iota
	// EvidenceAlways is such a row, whether or not the run has logged a change.
	EvidenceAlways
	// EvidenceOfMove is like EvidenceIfLogged, but only a new ciphertext counts. It rules out a copy from before the
	// run.
	EvidenceOfMove
)

// CheckSameData returns [journal.ErrOtherRun] unless this is the table of the run that wrote an undo log. The database
// may have moved to another server since.
func (t *Table) CheckSameData(ctx context.Context, undoLog undo.File, want Evidence) error {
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
	needsEvidence := want == EvidenceAlways
	holdsOld := false
	err := undo.EachBatch(undoLog, func(changes []undo.Change) error {
		needsEvidence = true
		found, err := t.Restore(ctx, changes, true)
		holdsOld = holdsOld || slices.Contains(found, undo.StateBefore)
		if slices.Contains(found, undo.StateAfter) || holdsOld && want != EvidenceOfMove {
			return errFound
		}
		return err
	}, nil)
	switch {
	case errors.Is(err, errFound):
		return nil
	case err != nil || !needsEvidence:
		return err
	case holdsOld:
		return fmt.Errorf("%w, which holds only old ciphertexts and may be a copy from before the run", other)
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
