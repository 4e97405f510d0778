package table

import (
	"context"
	"errors"
	"fmt"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/undo"
)

// Store is the [migrate.RowStore] of a run over a table.
type Store struct {
	*Table
	method    migrate.Method
	rules     migrate.Rules
	input     string
	path      string // of the undo log
	batchRows int    // rows per Write
	undo      *undo.Log
	// isChecking is true once the run's final check has begun. The rows that are then written were already counted as
	// moved, so they need not meet the condition any more.
	isChecking bool
}

// NewStore returns the row store for a run. method and rules must be those of the run: they are used to move a row
// again after another writer has changed it. The rules must not change contexts. input is the table's name in the
// journal's header.
func (t *Table) NewStore(method migrate.Method, rules migrate.Rules, input, undoPath string) *Store {
	return &Store{Table: t, method: method, rules: rules, input: input, path: undoPath, batchRows: batchRows}
}

// Begin checks that the table is writable, opens the undo log, and continues after the last checkpoint's key. It
// returns [ErrUnsupported] if the rules change contexts. The store keeps ctx: once it is done, later calls stop
// retrying.
func (s *Store) Begin(ctx context.Context, h journal.History) (err error) {
	if len(s.rules.Contexts) > 0 {
		return fmt.Errorf(
			"%w: the encryption contexts would change, but the column that the application reads them from would not",
			ErrUnsupported,
		)
	}
	s.run = ctx
	last := h.Last()
	if !last.Done { // the check of a finished run normally only reads
		if err := s.CheckWritable(ctx); err != nil {
			return err
		}
		if err := s.CheckKeepsColumns(); err != nil {
			return err
		}
	}
	if !h.Begun {
		s.undo, err = undo.Create(s.path, s.input)
		return err
	}
	s.undo, err = undo.Open(s.path, s.input, last.Output)
	if err != nil {
		return err
	}
	if last.Rows > 0 {
		s.number = last.Rows
		s.last = last.Key
		s.after = &last.Key
	}
	if s.spec.Where == "" {
		return nil
	}
	return s.withdrawUnapplied(ctx, last)
}

// withdrawUnapplied withdraws the changes that an interrupted start logged for rows after its last checkpoint, and
// never applied. The run reads these rows again, but only if they still meet the condition.
func (s *Store) withdrawUnapplied(ctx context.Context, last journal.Checkpoint) error {
	file := undo.File{Path: s.path, Input: s.input, Covered: last.Output}
	return undo.EachUncoveredBatch(file, func(changes []undo.Change) error {
		found, err := s.Restore(ctx, changes, true)
		if err != nil {
			return err
		}
		for i, c := range changes {
			if c.Row > last.Rows && found[i] == undo.StateBefore {
				err = errors.Join(err, s.undo.Withdraw(c.Row, c.Key))
			}
		}
		return err
	})
}

// Rewind starts the run's final check. It makes Next start again with the first row, and reports whether Next returns
// all rows of the table.
func (s *Store) Rewind() (complete bool) {
	s.isChecking = true
	s.cursor = cursor{window: s.window}
	return s.spec.Where == ""
}

// WriteBatchSize returns the preferred number of rows for one Write.
func (s *Store) WriteBatchSize() int { return s.batchRows }

// Position returns the key of the last row read.
func (s *Store) Position() journal.Position { return journal.Position{Key: s.last} }

// IsInPlace returns true.
func (s *Store) IsInPlace() bool { return true }

// Sync syncs the undo log and returns its size. The database has already committed the written rows. If it loses them,
// the run's final check moves them again.
func (s *Store) Sync() (int64, error) {
	err := s.undo.Sync()
	return s.undo.Size(), err
}

// Close closes the connections and the undo log.
func (s *Store) Close() error {
	s.Table.Close()
	if s.undo == nil {
		return nil
	}
	return s.undo.Close()
}
