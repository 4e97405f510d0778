package undo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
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
	// StateLocked means that the row has the new blob, and that another transaction has locked it for now.
	StateLocked RowState = "locked"
)

// Restorer writes old blobs back to a table or directory.
type Restorer interface {
	// Restore durably writes Before to every row that still has After, as far as it can, and returns the state in which
	// it found each row. The changes have distinct keys. In a dry run it only reads.
	Restore(ctx context.Context, changes []Change, dry bool) ([]RowState, error)
}

// Explainer is a Restorer that can say why it found a row in [StateRejected].
type Explainer interface {
	// Rejection returns the reason for the row with the given key, or "" if it has none.
	Rejection(key string) string
}

// reserver is a Restorer that must be locked against concurrent runs and rollbacks.
type reserver interface{ Reserve() error }

// DelayedStore is a store whose writes become durable only some time after they are acknowledged.
type DelayedStore interface {
	// AwaitDurable returns when the writes so far are durable.
	AwaitDurable(ctx context.Context) error
}

// Result counts the outcomes of a rollback or a redo. Changes is the sum of the next four fields and of those in Redo.
type Result struct {
	Changes  int64 `json:"changes"`   // in the undo log, including corrupt lines
	Restored int64 `json:"restored"`  // rows that have their old blob again
	AsBefore int64 `json:"as_before"` // changes never applied, or rolled back earlier
	Repeated int64 `json:"repeated"`  // duplicates, which a killed and resumed run logs
	Left     int64 `json:"left"`      // changed, deleted or rejected rows, and corrupt lines
	// Redo is set only for a redo, whose Restored and AsBefore are 0.
	Redo *RedoCounts `json:"redo,omitempty"`
	// Failures lists the rows counted in Left, up to [journal.MaxReported].
	Failures []journal.Failure `json:"failures,omitempty"`
	Omitted  int64             `json:"failures_cut,omitempty"` // failures that are not listed
}

// RedoCounts are the outcomes that only a redo has.
type RedoCounts struct {
	Redone  int64 `json:"redone"`   // rows that have their new blob again
	AsAfter int64 `json:"as_after"` // rows never rolled back, or redone earlier
	Skipped int64 `json:"skipped"`  // changes that the run withdrew, or whose rows failed in the run
}

// Written returns the number of rows that were restored or redone.
func (r Result) Written() int64 {
	if r.Redo != nil {
		return r.Redo.Redone
	}
	return r.Restored
}

// Limits that a run and a rollback share.
const (
	// LockTimeout is how long a locked row is retried, and LockPause is the time between the attempts.
	LockTimeout = 8 * time.Second
	LockPause   = 200 * time.Millisecond
	// MaxLockedRows is the number of locked rows at which other rows have to wait, so that memory stays bounded.
	MaxLockedRows = 5000
	// MaxChecks limits how often the store is checked for writes that it has lost.
	MaxChecks = 5
)

// ErrNotKept means that a store has lost writes, and that repeating them did not help.
var ErrNotKept = errors.New("rows did not keep the ciphertext that was written")

// RollBack restores the old blobs recorded in a run's undo log, whether or not the run has finished. The run cannot be
// resumed afterwards. A rollback may be interrupted at any point and started again. A dry run changes nothing and takes
// no lock. Rows that are not restored are counted in [Result.Left] and are not an error. Memory use grows only with the
// number of such rows. If progress is not nil, it is called after each batch.
//
// A database can lose committed writes in a failover. So RollBack finally reads all rows once more, and restores those
// that have the new blob again.
//
// If file is from [File.Reversed], RollBack redoes the run in the same way.
//
// RollBack returns [runfile.ErrInUse] while the run is in progress, [runfile.ErrDirInUse] while another run works on
// the same directory, [ErrCorrupt] if the log has no header, [journal.ErrOtherRun], [ErrNotKept], the restorer's
// errors, and I/O errors.
func RollBack(ctx context.Context, file File, to Restorer, dry bool, progress func(Result)) (*Result, error) {
	r, err := OpenReader(file)
	if err != nil {
		return nil, err
	}
	if err := r.Close(); err != nil {
		return nil, err
	}
	b := &rollback{
		to: to, dry: dry, redo: file.redo, left: map[string]leftRow{}, locked: map[string]Change{}, progress: progress,
	}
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
		if file.redo == nil {
			end = func() error { return log.MarkRollbackEnded(b.Left) }
		}
	}
	if err := b.restoreAll(ctx, file); err != nil {
		return new(b.result()), err
	}
	b.finish()
	return new(b.result()), end()
}

// beginRollback locks the undo log and appends the marker that prevents the run from ever being resumed. A redo appends
// that marker only after a rollback that has ended, so that the log no longer says that the rows hold their old blobs.
func beginRollback(file File) (*Log, error) {
	u, err := openForRollback(file)
	if err != nil {
		return nil, err
	}
	status, err := file.Status()
	if err == nil && (file.redo == nil || status.Ended) {
		err = u.MarkRollbackStarted()
	}
	if err != nil {
		return nil, errors.Join(err, u.Close())
	}
	return u, nil
}

// rollback is the state of a rollback in progress. In a redo, old and new blobs have changed places.
type rollback struct {
	Result
	to       Restorer
	dry      bool
	redo     *redoPlan // nil unless this is a redo
	progress func(Result)
	locked   map[string]Change  // by key: changes that wait for their row's lock, and are not counted yet
	left     map[string]leftRow // by key: rows that match none of their changes so far
}

// result returns the counts so far. It moves those of a redo to their own fields.
func (b *rollback) result() Result {
	r := b.Result
	if b.redo != nil {
		r.Redo = &RedoCounts{Redone: r.Restored, AsAfter: r.AsBefore, Skipped: b.redo.skipped}
		r.Restored = 0
		r.AsBefore = 0
		r.Repeated += b.redo.repeated
		r.Changes += b.redo.repeated + b.redo.skipped
	}
	return r
}

type leftRow struct {
	number       int64
	found        RowState
	isMisencoded bool // set only by Pairs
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
	case StateRejected, StateLocked:
		f.Code = CodeRejected
		f.Reason = "the row is locked, access was denied, or the value was rejected; you can repeat the command"
	}
	return f
}

// restoreAll restores the changes of the log, and then checks that the store has kept the old blobs. A corrupt line is
// counted in Left and is not an error.
func (b *rollback) restoreAll(ctx context.Context, file File) error {
	err := EachBatch(file, func(batch []Change) error { return b.restoreBatch(ctx, batch) }, b.countCorrupt)
	if err != nil || b.dry {
		return err
	}
	for range MaxChecks {
		if err := b.awaitLocked(ctx); err != nil {
			return err
		}
		if lost, err := b.restoreLost(ctx, file); err != nil || lost == 0 {
			return err
		}
	}
	return fmt.Errorf("%w: another writer or the database keeps bringing the replaced ciphertexts back", ErrNotKept)
}

func (b *rollback) countCorrupt(err error) {
	b.Changes++
	b.Left++
	if len(b.Failures) < journal.MaxReported {
		b.Failures = append(b.Failures, journal.Failure{Code: CodeCorrupt, Reason: err.Error()})
	}
}

// restoreLost restores the rows that have the new blob although they were counted as restored, and returns their
// number. A store loses its latest writes first, and these are checked last, so a failover during the check is noticed
// too.
func (b *rollback) restoreLost(ctx context.Context, file File) (lost int, err error) {
	if delayed, ok := b.to.(DelayedStore); ok {
		if err := delayed.AwaitDurable(ctx); err != nil {
			return 0, err
		}
	}
	err = EachBatch(file, func(batch []Change) error {
		found, err := b.to.Restore(ctx, batch, true)
		if err != nil {
			return err
		}
		var again []Change
		for i, c := range batch {
			if _, isLeft := b.left[c.Key]; found[i] == StateAfter && !isLeft {
				again = append(again, c)
				b.uncount()
			}
		}
		lost += len(again)
		return b.restoreBatch(ctx, again)
	}, nil)
	return lost, err
}

// uncount takes back the count of a change whose row was taken to have the old blob.
func (b *rollback) uncount() {
	b.Changes--
	if b.Restored > 0 {
		b.Restored--
	} else {
		b.AsBefore--
	}
}

// restoreBatch restores changes and reports the progress. It waits for locked rows only if there are too many.
func (b *rollback) restoreBatch(ctx context.Context, batch []Change) error {
	if len(batch) == 0 {
		return nil
	}
	if err := b.restore(ctx, batch); err != nil {
		return err
	}
	if b.progress != nil {
		b.progress(b.result())
	}
	if len(b.locked) >= MaxLockedRows {
		return b.awaitLocked(ctx)
	}
	return nil
}

// restore restores changes and counts the results. It sets the changes of locked rows aside.
func (b *rollback) restore(ctx context.Context, batch []Change) error {
	found, err := b.to.Restore(ctx, batch, b.dry)
	if err != nil {
		return err
	}
	for i, c := range batch {
		if found[i] == StateLocked {
			b.locked[c.Key] = c
		} else {
			b.count(c, found[i])
		}
	}
	return nil
}

// awaitLocked retries all locked rows together, and gives up on those that are still locked after LockTimeout.
func (b *rollback) awaitLocked(ctx context.Context) error {
	for end := time.Now().Add(LockTimeout); len(b.locked) > 0 && time.Now().Before(end); {
		time.Sleep(LockPause)
		waiting := slices.Collect(maps.Values(b.locked))
		clear(b.locked)
		for batch := range slices.Chunk(waiting, batchSize) {
			if err := b.restore(ctx, batch); err != nil {
				return err
			}
		}
	}
	for _, c := range b.locked {
		b.count(c, StateLocked)
	}
	clear(b.locked)
	return nil
}

// count counts a change by the state in which its row was found.
func (b *rollback) count(c Change, found RowState) {
	b.Changes++
	if _, twice := b.left[c.Key]; twice {
		b.Repeated++
	}
	switch found {
	case StateAfter:
		b.Restored++
		delete(b.left, c.Key)
	case StateBefore:
		b.AsBefore++
		delete(b.left, c.Key)
	default: // a later change of the same key may still match
		b.left[c.Key] = leftRow{number: c.Row, found: found}
	}
}

// finish counts and lists the rows that were not restored.
func (b *rollback) finish() {
	b.Left += int64(len(b.left))
	for _, key := range sortedByRow(b.left) {
		if len(b.Failures) == journal.MaxReported {
			break
		}
		f := b.left[key].failure(key)
		if e, ok := b.to.(Explainer); ok && f.Code == CodeRejected {
			f.Reason = cmp.Or(e.Rejection(key), f.Reason)
		}
		b.Failures = append(b.Failures, f)
	}
	b.Omitted = b.Left - int64(len(b.Failures))
}

// sortedByRow returns the keys in the order in which the run read their rows.
func sortedByRow(rows map[string]leftRow) []string {
	return slices.SortedFunc(maps.Keys(rows), func(k, l string) int {
		return cmp.Or(cmp.Compare(rows[k].number, rows[l].number), cmp.Compare(k, l))
	})
}
