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
	batchRows int    // rows per transaction
	undo      *undo.Log
}

// NewStore returns the row store for a run. method and rules must be those of the run: they are used to move a row
// again after another writer has changed it. The rules must not change contexts. input is the table's name in the
// journal's header.
func (t *Table) NewStore(method migrate.Method, rules migrate.Rules, input, undoPath string) *Store {
	return &Store{Table: t, method: method, rules: rules, input: input, path: undoPath, batchRows: defaultWriteBatch}
}

// Begin checks that the table is writable, opens the undo log, and continues after the last checkpoint's key.
func (m *Store) Begin(ctx context.Context, h journal.History) (err error) {
	if len(m.rules.Contexts) > 0 {
		return fmt.Errorf("%w: encryption contexts would change, and the column that the application reads them from would not", ErrUnsupported)
	}
	m.run = ctx
	if err := m.CheckWritable(ctx); err != nil {
		return err
	}
	if !h.Begun {
		m.undo, err = undo.Create(m.path, m.input)
		return err
	}
	last := h.Last()
	m.undo, err = undo.Open(m.path, m.input, last.Output)
	if err != nil {
		return err
	}
	if last.Rows > 0 {
		m.number = last.Rows
		m.last = last.Key
		m.after = &last.Key
	}
	return nil
}

// defaultWriteBatch is the number of rows per transaction: enough to amortize the commit, and few enough that no row
// stays locked for long.
const defaultWriteBatch = 500

// WriteBatchSize returns the preferred number of rows for one Write.
func (m *Store) WriteBatchSize() int { return m.batchRows }

// Position returns the key of the last row read.
func (m *Store) Position() journal.Position { return journal.Position{Key: m.last} }

// Sync returns the size of the undo log. Written rows are already durable, because the database has committed them.
func (m *Store) Sync() (int64, error) { return m.undo.Size(), nil }

// Close closes the connections and the undo log.
func (m *Store) Close() error {
	err := m.Table.Close()
	if m.undo != nil {
		err = errors.Join(err, m.undo.Close())
	}
	return err
}
