package undo

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"slices"

	"golang.org/x/sys/unix"

	"meridian/cmd/meridian/internal/migrate/journal"
	"meridian/cmd/meridian/internal/migrate/rowfile"
)

// Error codes of rows that a rollback does not restore.
const (
	// CodeRejected means that the row could not be restored now. A later rollback may succeed.
	CodeRejected = "Refused"
	// CodeCorrupt means that the row's line in the undo log is corrupt.
	CodeCorrupt = "UndoDamaged"
)

// RowState is the state in which a rollback or verification finds a row that a run has changed.
type RowState string

const (
	StateAfter   RowState = "after"  // the row has the new blob, so a rollback restores it
	StateBefore  RowState = "before" // the row has the old blob
	StateOther   RowState = "other"  // the row has some other value, which is left alone
	StateMissing RowState = "none"   // the row has been deleted
	// StateRejected means that the row has the new blob but cannot be restored now, or that it cannot be read.
	StateRejected RowState = "refused"
)

// Restorer writes old blobs back to a table or directory.
type Restorer interface {
	// Restore durably writes Before to every row that still has After, as far as it can, and returns the state in which
	// it found each row. The changes have distinct keys. In a dry run it only reads.
	Restore(ctx context.Context, changes []Change, dry bool) ([]RowState, error)
}

// reserver is a Restorer that must be locked against concurrent runs and rollbacks.
type reserver interface{ Reserve() error }

// Result counts the outcomes of a rollback. Changes is the sum of the next four fields.
type Result struct {
	Changes  int64 `json:"changes"`   // in the undo log, including corrupt lines
	Restored int64 `json:"restored"`  // rows that have their old blob again
	AsBefore int64 `json:"as_before"` // changes never applied, or rolled back earlier
	Repeated int64 `json:"repeated"`  // duplicates, which a killed and resumed run logs
	Left     int64 `json:"left"`      // changed, deleted or rejected rows, and corrupt lines
	// Failures lists the rows counted in Left, up to [journal.MaxReported].
	Failures []journal.Failure `json:"failures,omitempty"`
	Omitted  int64             `json:"failures_cut,omitempty"` // failures that are not listed
}

// restoreBatchSize is the number of changes passed to one Restore call.
const restoreBatchSize = 500

// RollBack restores the old blobs recorded in a run's undo log, whether or not the run has finished. The run cannot be
// resumed afterwards. A rollback may be interrupted at any point and started again. A dry run changes nothing and takes
// no lock. Rows that are not restored are counted in [Result.Left] and are not an error. Memory use grows only with the
// number of such rows. If progress is not nil, it is called after each batch.
//
// RollBack returns [runfile.ErrInUse] while the run is in progress, [runfile.ErrDirInUse] while another run works on
// the same directory, [ErrCorrupt] if the log has no header, [journal.ErrOtherRun], the restorer's errors, and I/O
// errors.
func RollBack(ctx context.Context, file File, to Restorer, dry bool, progress func(Result)) (*Result, error) {
	r, err := OpenReader(file)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	b := &rollback{to: to, dry: dry, left: map[string]leftRow{}, progress: progress}
	end := func() error { return nil }
	if dry {
		if err := unix.Access(file.Path, unix.W_OK); err != nil {
			return nil, &fs.PathError{Op: "open", Path: file.Path, Err: err} // as beginRollback would fail
		}
	} else {
		if res, ok := to.(reserver); ok { // first, so that a rejected rollback leaves no marker in the log
			if err := res.Reserve(); err != nil {
				return nil, err
			}
		}
		log, err := beginRollback(file)
		if err != nil {
			return nil, err
		}
		defer log.Close()
		end = func() error { return log.MarkRollbackEnded(b.Left) }
	}
	if err := b.restoreAll(ctx, r); err != nil {
		return &b.Result, err
	}
	b.finish()
	return &b.Result, end()
}

// beginRollback locks the undo log and appends the marker that prevents the run from ever being resumed.
func beginRollback(file File) (*Log, error) {
	u, err := openForRollback(file)
	if err != nil {
		return nil, err
	}
	if err := u.MarkRollbackStarted(); err != nil {
		return nil, errors.Join(err, u.Close())
	}
	return u, nil
}

// rollback is the state of a rollback in progress.
type rollback struct {
	Result
	to       Restorer
	dry      bool
	progress func(Result)
	batch    []Change
	keys     map[string]bool    // of the batch
	left     map[string]leftRow // by key: rows that match none of their changes so far
}

type leftRow struct {
	number int64
	found  RowState
}

// failure explains why the row was not restored.
func (l leftRow) failure(key string) journal.Failure {
	f := journal.Failure{
		Row: l.number, ID: key, Code: rowfile.CodeChanged,
		Reason: "another writer changed the row after the run; that change is kept",
	}
	switch l.found {
	case StateMissing:
		f.Reason = "another writer deleted the row after the run"
	case StateRejected:
		f.Code = CodeRejected
		f.Reason = "the row is locked, access was denied, or the old value was rejected; you can retry the rollback"
	}
	return f
}

// restoreAll reads the whole log and restores it in batches. A batch ends early if a key would appear in it twice. A
// corrupt line is counted in Left and is not an error.
func (b *rollback) restoreAll(ctx context.Context, r *Reader) error {
	for {
		c, err := r.Next()
		switch {
		case err == io.EOF:
			return b.restoreBatch(ctx)
		case errors.Is(err, ErrCorrupt):
			b.Changes = b.Changes + 1
			b.Left = b.Left + 1
			if len(b.Failures) < journal.MaxReported {
				b.Failures = append(b.Failures, journal.Failure{Code: CodeCorrupt, Reason: err.Error()})
			}
			continue
		case err != nil:
			return err
		}
		if b.keys[c.Key] || len(b.batch) == restoreBatchSize {
			if err := b.restoreBatch(ctx); err != nil {
				return err
			}
		}
		if b.keys == nil {
			b.keys = map[string]bool{}
		}
		b.batch = append(b.batch, c)
		b.keys[c.Key] = true
	}
}

// restoreBatch restores the collected changes and counts the results.
func (b *rollback) restoreBatch(ctx context.Context) error {
	if len(b.batch) == 0 {
		return nil
	}
	found, err := b.to.Restore(ctx, b.batch, b.dry)
	if err != nil {
		return err
	}
	for i, c := range b.batch {
		b.Changes++
		if _, twice := b.left[c.Key]; twice {
			b.Repeated++
		}
		switch found[i] {
		case StateAfter:
			b.Restored++
			delete(b.left, c.Key)
		case StateBefore:
			b.AsBefore++
			delete(b.left, c.Key)
		default: // a later change of the same key may still match
			b.left[c.Key] = leftRow{c.Row, found[i]}
		}
	}
	b.batch = b.batch[:0]
	clear(b.keys)
	if b.progress != nil {
		b.progress(b.Result)
	}
	return nil
}

// finish counts and lists the rows that were not restored.
func (b *rollback) finish() {
	b.Left += int64(len(b.left))
	byRow := func(k, l string) int {
		return cmp.Or(cmp.Compare(b.left[k].number, b.left[l].number), cmp.Compare(k, l))
	}
	for _, key := range slices.SortedFunc(maps.Keys(b.left), byRow) {
		if len(b.Failures) == journal.MaxReported {
			break
		}
		b.Failures = append(b.Failures, b.left[key].failure(key))
	}
	b.Omitted = b.Left - int64(len(b.Failures))
}
