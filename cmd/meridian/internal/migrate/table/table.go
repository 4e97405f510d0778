package table

import (
	"context"
	"errors"
	"fmt"
	"io"

	"meridian/cmd/meridian/internal/migrate/rowfile"
	"meridian/cmd/meridian/internal/migrate/undo"
	"meridian/crypto/blobtext"
)

// Table reads the rows of a database table that holds data keys. Use [Table.NewStore] to also write them.
type Table struct {
	source *Source
	spec   Spec
	db     database
	layout layout
	blobs  blobtext.Column
	run    context.Context // the run's context, which ends retries; nil outside a run

	page     []record // read but not yet returned
	pageRows int      // size of the next page
	after    *string  // the last key read
	last     string   // the last key returned
	number   int64    // of the last row returned
	ended    bool
}

// Open connects and checks that the table can be migrated. It returns [ErrUnsupported] or [ErrNoTable] with the reason,
// or an [*Error] from the server or the network.
func Open(ctx context.Context, source *Source, spec Spec) (*Table, error) {
	if err := spec.Check(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnsupported, err)
	}
	if spec.Page == 0 {
		spec.Page = defaultPage
	}
	t := &Table{source: source, spec: spec}
	if source.postgres != nil {
		p, err := openWithRetry(ctx, spec, func() (*postgres, error) { return openPostgresTable(ctx, source, spec) })
		if err != nil {
			return nil, err
		}
		t.db = p
		t.layout = p.layout
		return t, nil
	}
	m, err := openWithRetry(ctx, spec, func() (*mySQL, error) { return openMySQLTable(ctx, source, spec) })
	if err != nil {
		return nil, err
	}
	t.db = m
	t.layout = m.layout
	return t, nil
}

// openWithRetry calls open, and retries for a short time while the server is unavailable or the table is locked.
func openWithRetry[D database](ctx context.Context, spec Spec, open func() (D, error)) (D, error) {
	var db D // a nil value suffices to classify errors
	d, err := retry(ctx, db, retryPolicy{timeout: openTimeout}, open)
	return d, wrapError(db, "opening table "+spec.Table, err)
}

// Name returns the database's URL, without user, password and parameters, followed by the table's name.
func (t *Table) Name() string { return t.source.String() + " " + t.layout.name }

// KeyOrder describes the order of the keys. A run resumes after a key, so resuming in a different order would miss rows
// and must be rejected.
func (t *Table) KeyOrder() string { return t.layout.order }

// Rows returns the estimated number of rows, or -1 if the database has no estimate.
func (t *Table) Rows() int64 { return t.layout.rows }

// CheckWritable checks that the server and the user's privileges allow updates, without writing anything. It retries
// for up to ten seconds while the server is unavailable or the table is locked.
func (t *Table) CheckWritable(ctx context.Context) error {
	_, err := t.waitWritable(ctx, retryPolicy{timeout: openTimeout})
	return wrapError(t.db, "checking write access to the table", err)
}

// waitWritable checks that the table can be written, and reports whether it had to retry. It waits only for transient
// errors: a read-only server or a missing privilege fails at once.
func (t *Table) waitWritable(ctx context.Context, p retryPolicy) (waited bool, err error) {
	tries := 0
	_, err = retry(ctx, t.db, p, func() (struct{}, error) {
		tries++
		return struct{}{}, t.db.checkWritable(ctx)
	})
	return tries > 1, err
}

// Close closes the connections. It does nothing on a nil Table.
func (t *Table) Close() error {
	if t == nil {
		return nil
	}
	return t.db.close()
}

// Next returns the next row that meets the condition, in key order, or [io.EOF] after the last.
func (t *Table) Next(ctx context.Context) (*rowfile.Row, error) {
	if len(t.page) == 0 && !t.ended {
		if err := t.readPage(ctx); err != nil {
			return nil, err
		}
	}
	if len(t.page) == 0 {
		return nil, io.EOF
	}
	r := t.page[0]
	t.page = t.page[1:]
	t.last = r.key
	t.number++
	return t.row(r, t.number), nil
}

// readPage reads the page after the last key.
func (t *Table) readPage(ctx context.Context) error {
	if t.pageRows == 0 {
		t.pageRows = t.spec.Page
	}
	cut := false
	page, err := retry(ctx, t.db, t.policyWithTries(readTries), func() (page []record, err error) {
		page, cut, err = t.db.page(ctx, t.after, t.pageRows)
		return page, err
	})
	if err != nil {
		return wrapError(t.db, "reading the table", err)
	}
	if len(page) > 0 && t.after != nil && page[0].key == *t.after {
		return errors.New("the database returned the same row twice; check that the condition can be combined with AND")
	}
	t.page = page
	t.ended = !cut && len(page) < t.pageRows
	if len(page) > 0 {
		t.after = &page[len(page)-1].key
	}
	t.pageRows = t.nextPageRows(page, cut)
	return nil
}

// nextPageRows returns how many rows to request next. It aims at a page that fits maxPageBytes, because the server
// sends every requested row.
func (t *Table) nextPageRows(page []record, cut bool) int {
	if cut {
		return len(page)
	}
	size := 0
	for i := range page {
		size += page[i].bytes()
	}
	if size > maxPageBytes/2 {
		return t.pageRows
	}
	return min(2*t.pageRows, t.spec.Page)
}

// row converts a record to a row. It sets the row's Err if the blob is NULL or if a column is too large or cannot be
// decoded.
func (t *Table) row(r record, number int64) *rowfile.Row {
	row := &rowfile.Row{Number: number, ID: r.key}
	switch {
	case r.size < 0:
		row.Reject(rowfile.CodeNoBlob, "the column is NULL; exclude such rows with --where")
	case r.size > maxColumnBytes:
		row.Reject(
			rowfile.CodeNoBlob, "the column has %d bytes, but a ciphertext has at most %d", r.size, maxColumnBytes,
		)
	case t.layout.blobKind == kindText:
		row.ReadBlob(&t.blobs, r.blob)
	default:
		row.Blob = r.blob
	}
	switch {
	case r.context.size > maxColumnBytes:
		row.Reject(rowfile.CodeContext, "the encryption context has more than %d bytes", maxColumnBytes)
	case r.context.size > 0:
		row.ReadContext([]byte(*r.context.value))
	}
	switch {
	case r.to.size > maxColumnBytes:
		row.Reject(rowfile.CodeNoTarget, "the destination key name has more than %d bytes", maxColumnBytes)
	case r.to.size > 0:
		row.To = *r.to.value
	}
	return row
}

// checkFits rejects a change whose new blob is too long for the column.
func (t *Table) checkFits(c undo.Change) *rowfile.RowError {
	size := int64(len(t.layout.columnValue(c, c.After)))
	if t.layout.maxBlobLen == 0 || size <= t.layout.maxBlobLen {
		return nil
	}
	return rowfile.RowErrorf(
		CodeTooLong, "the new ciphertext has length %d, but column %q holds at most %d", size, t.spec.Blob,
		t.layout.maxBlobLen,
	)
}

// Error codes that only table rows can have.
const (
	CodeTooLong  = "ColumnTooShort"  // the new blob does not fit the column
	CodeLocked   = "Locked"          // another transaction kept the row locked
	CodeDatabase = "RefusedByServer" // the database rejected the new blob, as by a constraint or trigger
)
