package migrate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"meridian/cluster/migrate/rowfile"
)

// Pairs iterates over rows as they were before a migration and as they are after it.
type Pairs interface {
	// Next returns the next pair, or [io.EOF] after the last. Other errors are [ErrRowMismatch] and read errors. before
	// is nil if another writer has replaced the moved row, so that it may hold another data key.
	Next(ctx context.Context) (before, after *rowfile.Row, err error)
}

// ErrRowMismatch means that an output does not have the same rows as its input.
var ErrRowMismatch = errors.New("input and output have different rows")

// formatPairs pairs the rows of two files by position.
type formatPairs struct {
	before, after rowfile.Format
	rows          int64
}

// PairFormats reads an input and its output in step, and checks that the paired rows have the same id. A malformed
// input row must have the same text in the output, and is paired with itself.
func PairFormats(before, after rowfile.Format) Pairs {
	return &formatPairs{before: before, after: after}
}

// Next returns the next input row and its output row, or io.EOF when both files end. It returns ErrRowMismatch if only
// one file ends, the ids differ, or a malformed row was not copied unchanged.
func (p *formatPairs) Next(context.Context) (before, after *rowfile.Row, err error) {
	before, err = p.before.Next()
	after, afterErr := p.after.Next()
	switch {
	case err == io.EOF && afterErr == io.EOF:
		return nil, nil, io.EOF
	case err == io.EOF || afterErr == io.EOF:
		return nil, nil, fmt.Errorf("%w: one of them ends after %d rows", ErrRowMismatch, p.rows)
	case err != nil || afterErr != nil:
		return nil, nil, errors.Join(err, afterErr)
	case !before.WellFormed():
		if !bytes.Equal(before.Text(), after.Text()) {
			return nil, nil, fmt.Errorf(
				"%w: unreadable row %d differs in the output", ErrRowMismatch, before.Number,
			)
		}
		after = before // the output's extra columns may make a malformed row parse
	case before.ID != after.ID:
		return nil, nil, fmt.Errorf("%w: row %d has a different id in the output", ErrRowMismatch, before.Number)
	}
	p.rows++
	return before, after, nil
}
