package remote

import (
	"context"
	"io"
	"sync"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/migrate"
	"meridian/cmd/meridian/internal/migrate/journal"
	"meridian/cmd/meridian/internal/migrate/rowfile"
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
	Deleted             int64 `json:"deleted"`     // moved, and since deleted or set to NULL
	RolledBack          int64 `json:"rolled_back"` // moved, and since restored by a rollback
}

// CodeDiffers is the error code of a row whose new blob holds a different data key.
const CodeDiffers = "Differs"

// Verifier compares data keys before and after a move.
type Verifier interface {
	// Verify compares the data keys of each moved row for which choose returns true, with up to workers concurrent
	// calls. A data key that differs is a failure in the result, not an error. A row that has become unreadable is a
	// failure regardless of choose. A row that another writer has replaced is a failure if its region cannot decrypt
	// it.
	Verify(ctx context.Context, pairs migrate.Pairs, choose func() bool, workers int) (*Verification, error)
}

// verifyCollector collects the results of concurrent workers.
type verifyCollector struct {
	mu     sync.Mutex
	result Verification
	router *router
	// decrypt has a region decrypt rows without revealing their data keys, and returns an error or nil for each.
	decrypt  func(ctx context.Context, r *Region, rows []*rowfile.Row) ([]*rowfile.RowError, error)
	replaced map[*Region]*pairChunk // rows that wait for decrypt
}

// forEachMoved counts all pairs, and calls compare for each moved row that choose selects. A row counts as moved if it
// was valid before and its blob has changed. A row that has become unreadable is recorded as a failure without calling
// choose or compare. An error from compare stops the iteration.
func (v *verifyCollector) forEachMoved(
	ctx context.Context, pairs migrate.Pairs, choose func() bool, compare func(before, after *rowfile.Row) error,
) error {
	v.replaced = map[*Region]*pairChunk{}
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
	region, rowErr := v.router.regionOf(row)
	switch {
	case rowErr != nil:
		v.recordUnreadable(row, rowErr)
		return nil
	case region == nil:
		v.countReplaced(region)
		return nil
	case v.replaced[region] != nil && !v.replaced[region].fits(row, row):
		if err := v.decryptReplaced(ctx, region); err != nil {
			return err
		}
	}
	if v.replaced[region] == nil {
		v.replaced[region] = &pairChunk{}
	}
	v.replaced[region].add(row, row)
	return nil
}

// regionOf returns the side of the migration that should decrypt a row, or nil if that is neither side or is unknown.
func (r *router) regionOf(row *rowfile.Row) (*Region, *rowfile.RowError) {
	blob, err := crypto.ParseBlob(row.Blob)
	switch {
	case row.Err != nil:
		return nil, row.Err
	case err == nil && blob.Region == r.from.ID, err != nil && !r.from.isMeridian && r.to.isMeridian:
		return r.from, nil
	case err == nil && blob.Region == r.to.ID, err != nil && r.from.isMeridian && !r.to.isMeridian:
		return r.to, nil
	case err != nil && r.from.isMeridian:
		return nil, rowfile.RowErrorf(rowfile.CodeNoBlob, "the value is not a Meridian ciphertext")
	}
	return nil, nil
}

// decryptReplaced has a region decrypt the replaced rows that wait for it. A row that the region may not or cannot
// process for this caller says nothing about its ciphertext, and is only counted.
func (v *verifyCollector) decryptReplaced(ctx context.Context, region *Region) error {
	c := v.replaced[region]
	delete(v.replaced, region)
	found, err := v.decrypt(ctx, region, c.after)
	for i, rowErr := range found {
		if rowErr == nil || kms.IsPermissionCode(rowErr.Code) || rowErr.Code == protocol.CodeUnsupportedOperation {
			v.countReplaced(region)
		} else {
			v.recordUnreadable(c.after[i], rowErr)
		}
	}
	return err
}

func (v *verifyCollector) decryptAllReplaced(ctx context.Context) error {
	for region := range v.replaced {
		if err := v.decryptReplaced(ctx, region); err != nil {
			return err
		}
	}
	return nil
}

func (v *verifyCollector) countReplaced(region *Region) {
	if region == v.router.from {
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
