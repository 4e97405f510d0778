package remote

import (
	"context"
	"io"
	"sync"

	"meridian/cmd/meridian/internal/migrate"
	"meridian/cmd/meridian/internal/migrate/journal"
	"meridian/cmd/meridian/internal/migrate/rowfile"
)

// Verification is the result of comparing data keys before and after a migration.
type Verification struct {
	Rows     int64             `json:"rows"`
	Moved    int64             `json:"moved"`              // rows whose blob has changed
	Checked  int64             `json:"checked"`            // moved rows that were compared
	Equal    int64             `json:"equal"`              // checked rows with the same data key
	Failures []journal.Failure `json:"failures,omitempty"` // the other checked rows, up to journal.MaxReported
	// Omitted is the number of failures that are not listed.
	Omitted int64 `json:"failures_cut,omitempty"`
}

// CodeDiffers is the error code of a row whose new blob holds a different data key.
const CodeDiffers = "Differs"

// Verifier compares data keys before and after a move.
type Verifier interface {
	// Verify compares the data keys of each moved row for which choose returns true, with up to workers concurrent
	// calls. A data key that differs is a failure in the result, not an error. A row that has become unreadable is a
	// failure regardless of choose.
	Verify(ctx context.Context, pairs migrate.Pairs, choose func() bool, workers int) (*Verification, error)
}

// verifyCollector collects the results of concurrent workers.
type verifyCollector struct {
	mu     sync.Mutex
	result Verification
}

// forEachMoved counts all pairs, and calls compare for each moved row that choose selects. A row counts as moved if it
// was valid before and its blob has changed. A row that has become unreadable is recorded as a failure without calling
// choose or compare. An error from compare stops the iteration.
func (v *verifyCollector) forEachMoved(
	ctx context.Context, pairs migrate.Pairs, choose func() bool, compare func(before, after *rowfile.Row) error,
) error {
	for {
		before, after, err := pairs.Next(ctx)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		differs := before.Err == nil && (after.Err != nil || string(before.Blob) != string(after.Blob))
		v.mu.Lock()
		v.result.Rows++
		if differs {
			v.result.Moved++
		}
		v.mu.Unlock()
		switch {
		case !differs:
			continue
		case after.Err != nil: // a row that has become unreadable always fails
			v.record(before, after.Err)
			continue
		case !choose():
			continue
		}
		if err := compare(before.Detach(), after.Detach()); err != nil {
			return err
		}
	}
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
