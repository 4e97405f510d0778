// Package migratetest has what tests of moves share. It may import rowfile and nothing else of migrate, whose own tests use it.
package migratetest

import (
	"context"
	"slices"
	"sync/atomic"

	"meridian/cluster/migrate/rowfile"
)

// Mirror is a way that turns the bytes of a blob round. Blobs that begin with 'x' fail, those with 'k' are kept.
type Mirror struct {
	Size int // of a batch
	// Before is called before each batch; an error ends the run.
	Before func(call int64) error

	Calls atomic.Int64 // of Before
}

// Batch is how many rows are moved at a time.
func (m *Mirror) Batch() int { return m.Size }

// Move moves rows.
func (m *Mirror) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	if m.Before != nil {
		if err := m.Before(m.Calls.Add(1)); err != nil {
			return nil, err
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	outcomes := make([]rowfile.Outcome, len(rows))
	for i, row := range rows {
		switch row.Blob[0] {
		case 'x':
			outcomes[i] = rowfile.Outcome{Status: rowfile.Failed, Err: rowfile.RowErrorf("Rejected.Disabled", "key is Disabled")}
		case 'k':
			outcomes[i] = rowfile.Outcome{Status: rowfile.Kept, From: "b/k/v"}
		default:
			blob := slices.Clone(row.Blob)
			slices.Reverse(blob)
			outcomes[i] = rowfile.Outcome{Status: rowfile.Moved, Blob: blob, From: "a/k/v"}
		}
	}
	return outcomes, nil
}
