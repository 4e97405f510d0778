package remote

import (
	"cmp"
	"context"
	"io"
	"sync"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// Verification is the result of comparing data keys before and after a migration.
type Verification struct {
	Rows     int64             `json:"rows"`
	Moved    int64             `json:"moved"`              // rows whose blob has changed
	Checked  int64             `json:"checked"`            // moved rows that were compared
	Equal    int64             `json:"equal"`              // checked rows with the same data key
	Failures []journal.Failure `json:"failures,omitempty"` // the other checked rows, up to journal.MaxReported
	// Omitted is the number of failures that are not listed.
	Omitted int64   `json:"failures_cut,omitempty"`
	Skipped Skipped `json:"skipped"`
	// Unfinished is true if the run's journal shows that the run is not done.
	Unfinished bool `json:"unfinished,omitempty"`
}

// Skipped counts the rows whose data keys were not compared, by reason.
type Skipped struct {
	NotMoved   int64 `json:"not_moved"`   // kept, skipped or failed in the run
	NotSampled int64 `json:"not_sampled"` // moved, but left out of the sample
	// Replaced and ReplacedUnderSource count the moved rows to which another writer has given another ciphertext. The
	// second is for ciphertexts of the source region.
	Replaced            int64 `json:"replaced"`
	ReplacedUnderSource int64 `json:"replaced_under_source"`
	Deleted             int64 `json:"deleted"`     // moved, and since deleted, emptied or set to NULL
	RolledBack          int64 `json:"rolled_back"` // moved, and since restored by a rollback
}

// CodeDiffers is the error code of a row whose new blob holds a different data key.
const CodeDiffers = "Differs"

// DeniedError stops a verification, because the caller may not compare a row. It says nothing about the data key.
type DeniedError struct{ Cause *rowfile.RowError }

func (e *DeniedError) Error() string { return e.Cause.Error() }

// Verifier compares data keys before and after a move.
type Verifier interface {
	// Verify compares the data keys of each moved row for which choose returns true, with up to workers concurrent
	// calls. A data key that differs is a failure in the result, not an error. A row that has become unreadable is a
	// failure regardless of choose. A row that another writer has replaced is a failure if its region cannot decrypt
	// it. The first comparison that is denied ends the verification with a [*DeniedError].
	Verify(ctx context.Context, pairs migrate.Pairs, choose func() bool, workers int) (*Verification, error)
}

// side says which side of a migration decrypts a row.
type side int

const (
	sideNeither side = iota // a third region, or unknown
	sideSource
	sideDestination
)

// verifyCollector collects the results of concurrent workers.
type verifyCollector struct {
	mu     sync.Mutex
	result Verification
	// sideOf returns the side that should decrypt a valid row.
	sideOf func(context.Context, *rowfile.Row) (side, *rowfile.RowError, error)
	// decrypt has a side decrypt rows, and returns an error or nil for each.
	decrypt  func(ctx context.Context, s side, rows []*rowfile.Row) ([]*rowfile.RowError, error)
	replaced map[side]*pairChunk // rows that wait for decrypt
}

// compareInChunks calls compare for chunks of the moved rows that choose selects, on up to workers goroutines. compare
// returns an error for each pair, or nil where the data keys are equal. fits says whether a chunk has room for a pair.
func (v *verifyCollector) compareInChunks(
	ctx context.Context, pairs migrate.Pairs, choose func() bool, workers int,
	fits func(c *pairChunk, before, after *rowfile.Row) bool,
	compare func(context.Context, pairChunk) ([]*rowfile.RowError, error),
) (*Verification, error) {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(max(workers, 1))
	var next pairChunk
	start := func() {
		chunk := next
		next = pairChunk{}
		group.Go(func() error {
			found, err := compare(ctx, chunk)
			for i, rowErr := range found {
				if err := v.recordComparison(chunk.before[i], rowErr); err != nil {
					return err
				}
			}
			return err
		})
	}
	readErr := v.forEachMoved(ctx, pairs, choose, func(before, after *rowfile.Row) error {
		if !fits(&next, before, after) {
			start()
		}
		next.add(before, after)
		return ctx.Err()
	})
	if readErr == nil && len(next.before) > 0 {
		start()
	}
	return v.finish(group, readErr)
}

// finish waits for the workers, and returns the result. A worker's error hides readErr, because it cancels the reading.
func (v *verifyCollector) finish(workers *errgroup.Group, readErr error) (*Verification, error) {
	if err := cmp.Or(workers.Wait(), readErr); err != nil {
		return nil, err
	}
	return &v.result, nil
}

// forEachMoved counts all pairs, and calls compare for each moved row that choose selects. A row counts as moved if it
// was valid before and its blob has changed. A row that has become unreadable is recorded as a failure without calling
// choose or compare. An error from compare stops the iteration.
func (v *verifyCollector) forEachMoved(
	ctx context.Context, pairs migrate.Pairs, choose func() bool, compare func(before, after *rowfile.Row) error,
) error {
	v.replaced = map[side]*pairChunk{}
	for {
		before, after, err := pairs.Next(ctx)
		if err == io.EOF {
			return v.decryptAllReplaced(ctx)
		}
		if err != nil {
			return err
		}
		if before == nil {
			if err := v.addReplaced(ctx, after); err != nil {
				return err
			}
			continue
		}
		// Workers update only the results of comparisons, so the other counts need no lock.
		v.result.Rows++
		if before.Err != nil && !isReverted(after) || after.Err == nil && string(before.Blob) == string(after.Blob) {
			v.result.Skipped.NotMoved++
			continue
		}
		v.result.Moved++
		switch {
		case after.Err != nil: // a row that has become unreadable always fails
			v.record(before, after.Err)
			continue
		case !choose():
			v.result.Skipped.NotSampled++
			continue
		}
		if err := compare(before.Detach(), after.Detach()); err != nil {
			return err
		}
	}
}

func isReverted(row *rowfile.Row) bool { return row.Err != nil && row.Err.Code == rowfile.CodeReverted }

// addReplaced checks a moved row that holds another writer's value. There is no data key to compare it with, but it
// must be a ciphertext that opens. A ciphertext of a third region is only counted.
func (v *verifyCollector) addReplaced(ctx context.Context, row *rowfile.Row) error {
	if row.Err != nil {
		v.recordUnreadable(row, row.Err)
		return nil
	}
	s, rowErr, err := v.sideOf(ctx, row)
	switch {
	case err != nil:
		return err
	case rowErr != nil:
		v.recordUnreadable(row, rowErr)
		return nil
	case s == sideNeither:
		v.countReplaced(s)
		return nil
	case v.replaced[s] != nil && !v.replaced[s].fits(row, row):
		if err := v.decryptReplaced(ctx, s); err != nil {
			return err
		}
	}
	if v.replaced[s] == nil {
		v.replaced[s] = &pairChunk{}
	}
	v.replaced[s].add(row, row)
	return nil
}

// sideOf returns the side of the migration that should decrypt a row.
func (r *router) sideOf(_ context.Context, row *rowfile.Row) (side, *rowfile.RowError, error) {
	blob, err := crypto.ParseBlob(row.Blob)
	switch {
	case err == nil && blob.Region == r.from.ID, err != nil && !r.from.isMeridian && r.to.isMeridian:
		return sideSource, nil, nil
	case err == nil && blob.Region == r.to.ID, err != nil && r.from.isMeridian && !r.to.isMeridian:
		return sideDestination, nil, nil
	case err != nil && r.from.isMeridian:
		return sideNeither, rowfile.RowErrorf(rowfile.CodeNoBlob, "the value is not a Meridian ciphertext"), nil
	}
	return sideNeither, nil, nil
}

// decryptReplaced has a side decrypt the replaced rows that wait for it. A row that the side may not or cannot process
// for this caller says nothing about its ciphertext, and is only counted.
func (v *verifyCollector) decryptReplaced(ctx context.Context, s side) error {
	c := v.replaced[s]
	delete(v.replaced, s)
	found, err := v.decrypt(ctx, s, c.after)
	for i, rowErr := range found {
		if rowErr == nil || isDenied(rowErr) || rowErr.Code == protocol.CodeUnsupportedOperation {
			v.countReplaced(s)
		} else {
			v.recordUnreadable(c.after[i], rowErr)
		}
	}
	return err
}

func (v *verifyCollector) decryptAllReplaced(ctx context.Context) error {
	for s := range v.replaced {
		if err := v.decryptReplaced(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

func (v *verifyCollector) countReplaced(s side) {
	if s == sideSource {
		v.result.Skipped.ReplacedUnderSource++
	} else {
		v.result.Skipped.Replaced++
	}
}

// recordUnreadable counts a replaced row as a moved row that has failed.
func (v *verifyCollector) recordUnreadable(row *rowfile.Row, rowErr *rowfile.RowError) {
	v.result.Rows++
	v.result.Moved++
	v.record(row, rowfile.RowErrorf(rowErr.Code, "the row was changed after the run and does not open: %s", rowErr.Reason))
}

// recordComparison is like record, but returns a [*DeniedError] instead of counting a row that could not be compared for
// lack of a permission.
func (v *verifyCollector) recordComparison(before *rowfile.Row, rowErr *rowfile.RowError) error {
	if rowErr != nil && isDenied(rowErr) {
		return &DeniedError{Cause: rowErr}
	}
	v.record(before, rowErr)
	return nil
}

// record counts a checked row. rowErr is nil if its data keys are equal.
func (v *verifyCollector) record(before *rowfile.Row, rowErr *rowfile.RowError) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.result.Checked++
	switch {
	case rowErr == nil:
		v.result.Equal++
	case len(v.result.Failures) < journal.MaxReported:
		v.result.Failures = append(v.result.Failures, journal.Failure{
			Row: before.Number, Line: before.Line, ID: before.ID, Code: rowErr.Code, Reason: rowErr.Reason,
		})
	default:
		v.result.Omitted++
	}
}

// errDiffers returns the error of a row whose data key has changed.
func errDiffers() *rowfile.RowError {
	return rowfile.RowErrorf(CodeDiffers, "the new ciphertext contains a different data key")
}
