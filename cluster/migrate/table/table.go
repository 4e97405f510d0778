package table

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"meridian/crypto/blobtext"
)

// Table reads the rows of a database table that holds data keys. Use [Table.NewStore] to also write them.
type Table struct {
	// OnOutage, if not nil, is called when the database fails and is being retried. It may run on any goroutine.
	OnOutage func(error)

	source *Source
	spec   Spec
	db     database
	layout layout
	blobs  blobtext.Column
	run    context.Context // the run's context, which ends retries; nil outside a run

	cursor
	lanes         lanes
	readTime      time.Duration // spent on pages
	outages       atomic.Int64
	documentBytes atomic.Int64 // see noteDocuments
	lastWrite     time.Time
	rejected      map[string]string // by key: why the database has rejected the restore of a row
}

// Open connects and checks that the table can be migrated. It returns [ErrUnsupported] or [ErrNoTable] with the reason,
// or an [*Error] from the server or the network. It retries for a short time while the server is unavailable or the
// table is locked.
func Open(ctx context.Context, source *Source, spec Spec) (*Table, error) {
	if err := spec.Check(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnsupported, err)
	}
	if spec.Page == 0 {
		spec.Page = defaultPage
	}
	db, err := newSQLDatabase(source, spec)
	if err != nil {
		return nil, err
	}
	t := &Table{source: source, db: db}
	t.layout, err = retry(ctx, db, retryPolicy{timeout: openTimeout}, func(ctx context.Context) (layout, error) {
		found, err := db.inspect(ctx)
		return found, db.withGrant(ctx, err, spec.ForPlan)
	})
	if err != nil {
		db.close()
		return nil, wrapError(db, "opening table "+spec.Table, err)
	}
	t.spec = db.spec
	if db.expression != "" {
		t.documentBytes.Store(assumedDocumentBytes)
	}
	db.tune(ctx, &t.lanes)
	return t, nil
}

// Name returns the database's URL, without user, password and parameters, followed by the table's name.
func (t *Table) Name() string { return t.source.String() + " " + t.layout.name }

// Database returns the first part of Name.
func (t *Table) Database() string { return t.source.String() }

// KeyOrder describes the order of the keys. A run resumes after a key, so resuming in a different order would miss rows
// and must be rejected.
func (t *Table) KeyOrder() string { return t.layout.key.order() }

// Rows returns the estimated number of rows, or -1 if the database has no estimate.
func (t *Table) Rows() int64 { return t.layout.rows }

// EstimateRun returns the time that the database needs for a run that writes so many rows. Call it after reading the
// whole table, which a run does twice: before it writes, and in its final check.
func (t *Table) EstimateRun(rows int64) time.Duration {
	const rowWriteTime = 30 * time.Microsecond // in a near database
	perRound := int64(min(t.partSize(modeWrite)*t.laneCount(modeWrite), batchRows))
	rounds := (rows + perRound - 1) / perRound
	return 2*t.readTime + time.Duration(rounds)*tripsPerTransaction*t.lanes.trip + time.Duration(rows)*rowWriteTime
}

// IsVersioned reports whether the database keeps the old versions of the rows, and so their old ciphertexts.
func (t *Table) IsVersioned() bool { return t.layout.versioned }

// Children returns the names of the tables that inherit from this one. Only a census reads their rows.
func (t *Table) Children() []string { return t.layout.children }

// CheckKeepsColumns returns an [*Error] if the user lacks a privilege without which a write changes other columns than
// the ciphertext. The error has the GRANT statement.
func (t *Table) CheckKeepsColumns() error {
	if t.layout.overwrites == nil {
		return nil
	}
	return &Error{Op: "writing " + t.layout.name, Denied: true, err: t.layout.overwrites}
}

// CheckWritable checks that the server and the user's privileges allow updates, without writing anything. It retries
// for up to ten seconds while the server is unavailable or the table is locked. A read-only server is [ErrUnsupported].
func (t *Table) CheckWritable(ctx context.Context) error {
	if t.layout.needsExtract { // no row is valid
		return nil
	}
	_, err := t.waitWritable(ctx, retryPolicy{timeout: openTimeout})
	if errors.Is(err, errReadOnly) {
		return fmt.Errorf("%w: %w", ErrUnsupported, err)
	}
	return wrapError(t.db, "checking write access to the table", err)
}

// waitWritable checks that the table can be written, and reports whether it had to retry.
func (t *Table) waitWritable(ctx context.Context, p retryPolicy) (waited bool, err error) {
	tries := 0
	_, err = retry(ctx, t.db, p, func(ctx context.Context) (struct{}, error) {
		tries++
		return struct{}{}, t.db.checkWritable(ctx)
	})
	return tries > 1, err
}

// AwaitDurable implements [undo.DelayedStore]. It waits for a server that flushes its log only periodically.
func (t *Table) AwaitDurable(ctx context.Context) error {
	select {
	case <-time.After(time.Until(t.lastWrite.Add(t.layout.flushDelay))):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close closes the connections. It does nothing on a nil Table.
func (t *Table) Close() {
	if t != nil {
		t.db.close()
	}
}
