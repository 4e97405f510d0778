// Package migratetest holds fakes and helpers for the tests of migrations. The engine's own tests use it, so rowfile is
// the only migration package that it may import.
package migratetest

import (
	"context"
	"slices"
	"sync/atomic"

	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
)

// Mirror is a fake transfer method that reverses the bytes of a blob. A blob that starts with 'x' fails, and a blob
// that starts with 'k' is kept.
type Mirror struct {
	Size int // of a batch
	// Before is called before each batch; an error stops the run. Calls are numbered as they arrive, which is in the
	// order of the input only if the run has Parallel = 1.
	Before func(call int64) error

	Calls atomic.Int64 // of Before
}

// BatchSize returns Size.
func (m *Mirror) BatchSize() int { return m.Size }

// Move calls Before, if it is set, and returns an outcome for each row. No row may have an empty blob.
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
			outcomes[i] = rowfile.Outcome{
				Status: rowfile.Failed, Err: rowfile.RowErrorf(protocol.CodeRejectedDisabled, "key is Disabled"),
			}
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
