package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
)

// RowStore is the source of a run's rows and the sink for their new blobs: a pair of files, a directory, a database
// table. A RowStore serves a single run. [Run] calls Begin and Close.
type RowStore interface {
	// Begin prepares to read and write after the last checkpoint of h, or from the start if h has none. It returns
	// [journal.ErrInputChanged] if the input differs from the one that earlier starts read.
	Begin(ctx context.Context, h journal.History) error
	// Next returns the next row, or [io.EOF] after the last. Only one goroutine reads.
	Next(ctx context.Context) (*rowfile.Row, error)
	// Position returns how far Next has read, for the checkpoint that covers these rows. The reading goroutine calls
	// it.
	Position() journal.Position
	// Write stores rows with their outcomes, in input order unless the run is unordered. It runs on a different
	// goroutine than Next. It may change an outcome to Failed, for example if another writer has modified the row.
	// If it changes an outcome to Locked, it gets that row and outcome again later.
	Write(ctx context.Context, rows []*rowfile.Row, outcomes []rowfile.Outcome) error
	// Sync makes all earlier writes durable and returns the size of the output in bytes, or 0 if there is no output
	// file.
	Sync() (output int64, err error)
	// Close releases the store's resources, even if Begin was never called. Writes that were not synced are lost.
	Close() error
}

// contextKeeper is a RowStore that writes each row's encryption context next to its new blob. Only such a store allows
// a run to change contexts: any other would lose the new context, and the blob could not be decrypted.
type contextKeeper interface{ KeepsContexts() }

// KeepsContexts marks Files as a store that writes each row's encryption context.
func (f *Files) KeepsContexts() {}

// writeBatcher is a RowStore that writes many rows almost as cheaply as one. The run merges finished batches until they
// have WriteBatchSize rows, and passes them to a single Write.
type writeBatcher interface{ WriteBatchSize() int }

// unchangedChecker is a RowStore that does not modify its input, so that it can compare the input with the journal of a
// finished run. CheckUnchanged is called instead of Begin and may return [journal.ErrInputChanged].
type unchangedChecker interface {
	CheckUnchanged(ctx context.Context, h journal.History) error
}

// ErrNoContexts means that a run has context rules but its RowStore cannot write encryption contexts.
var ErrNoContexts = errors.New(
	"cannot change the encryption contexts of these rows: there is nowhere to store the new contexts",
)

// SkipRows reads past the rows that earlier starts have processed. It returns [journal.ErrInputChanged] if the input
// ends early or if the store's position differs at one of the checkpoints. The store must be at the start of its input.
func SkipRows(ctx context.Context, m RowStore, h journal.History) error {
	begin := journal.Checkpoint{}
	rows := int64(0)
	for _, c := range h.Checkpoints {
		for rows < c.Rows {
			if _, err := m.Next(ctx); err == io.EOF {
				return fmt.Errorf(
					"%w: it has %d rows, but %d were already moved", journal.ErrInputChanged, rows, h.Last().Rows,
				)
			} else if err != nil {
				return fmt.Errorf("reading the input after row %d: %w", rows, err)
			}
			rows++
		}
		if m.Position() != c.Position {
			return fmt.Errorf(
				"%w: rows %d to %d differ from the rows that were moved; use --restart to start over",
				journal.ErrInputChanged,
				begin.Rows+1, c.Rows,
			)
		}
		begin = c
	}
	return nil
}
