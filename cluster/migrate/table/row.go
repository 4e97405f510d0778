package table

import (
	"encoding/base64"

	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
	"meridian/crypto"
)

// Error codes that only table rows can have.
const (
	CodeTooLong  = "ColumnTooShort"  // the new blob does not fit the column
	CodeDatabase = "RefusedByServer" // the database rejected the new blob, as by a constraint or trigger
)

// row converts a record to a row. It sets the row's Err if the blob is NULL or if a column is too large or cannot be
// decoded.
func (t *Table) row(r record, number int64) *rowfile.Row {
	row := &rowfile.Row{Number: number, ID: r.key, To: r.to.text(), SourceKey: r.source.text()}
	row.Outer = rowfile.OuterValue{Length: r.outer, Rest: r.rest}
	hasExtract := t.spec.Extract != "" && !t.spec.ForCensus
	switch {
	case r.isMalformed:
		row.Reject(rowfile.CodeSyntax, "%v", errMalformed)
		return row
	case r.size <= 0 && t.spec.ForCensus: // it needs no key
		row.Skip = true
	case r.size <= 0 && t.spec.SkipsEmpty: // its context may be NULL too
		row.Skip = true
		return row
	case r.size <= 0 && hasExtract:
		row.Reject(rowfile.CodeNoBlob, "--extract finds nothing in this row; exclude such rows with --where")
	case r.rest == r.outer && hasExtract:
		row.Reject(
			rowfile.CodeNoBlob, "the result of --extract is not a literal part of the column, or lacks the padding (=) "+
				"that follows it there, so it cannot be replaced",
		)
	case t.layout.needsExtract:
		row.Reject(rowfile.CodeNoBlob, "a column of this type can move only with --extract")
	case r.size < 0:
		row.Reject(rowfile.CodeNoBlob, "the column is NULL; exclude such rows with --where")
	case r.size > maxColumnBytes:
		row.Reject(
			rowfile.CodeNoBlob, "the column has %d bytes, but a ciphertext has at most %d", r.size, maxColumnBytes,
		)
	case t.layout.blobKind == kindText:
		row.ReadBlob(&t.blobs, r.blob)
	default:
		row.ReadBinaryBlob(&t.blobs, r.blob)
	}
	t.readContext(row, r)
	if r.to.isTooLong() {
		row.Reject(rowfile.CodeNoTarget, "the destination key name has more than %d bytes", maxColumnBytes)
	}
	if r.source.isTooLong() {
		row.Reject(rowfile.CodeNoSource, "the source key name has more than %d bytes", maxColumnBytes)
	}
	return row
}

// readContext builds a row's encryption context from its JSON column, its other columns and the constants.
// The JSON column and Base64 columns add nothing if they are NULL or empty. NULL in any other column rejects the row.
func (t *Table) readContext(row *rowfile.Row, r record) {
	switch {
	case r.context.isTooLong():
		row.Reject(rowfile.CodeContext, "the encryption context has more than %d bytes", maxColumnBytes)
	case !r.context.isNull() && !r.context.isEmpty():
		row.ReadContext([]byte(r.context.text()))
	}
	if len(r.entries) == 0 && t.spec.Constants.Empty() {
		return
	}
	pairs := append(row.Context.Pairs(), t.spec.Constants.Pairs()...)
	for i, e := range t.spec.Entries {
		column := r.entries[i]
		value := column.text()
		switch {
		case e.Base64 && (column.isNull() || column.isEmpty()):
			continue
		case column.isNull(), column.isTooLong():
			row.Reject(rowfile.CodeContext, "column %q of the encryption context is NULL or too long", e.Column)
		case e.Base64:
			value = base64.StdEncoding.EncodeToString([]byte(value))
		}
		pairs = append(pairs, crypto.Pair{Name: e.Name, Value: value})
	}
	row.SetContext(pairs)
}

// changeOf returns the change that gives a row a new blob in the row's own encoding.
func (t *Table) changeOf(row *rowfile.Row, blob []byte) undo.Change {
	before, after, isText := row.ColumnValues(&t.blobs, blob)
	return undo.Change{Row: row.Number, Key: row.ID, Before: before, After: after, Text: isText}
}

// CheckRoom returns the error that a row would get if its new blob had the given size, or nil if that blob fits.
func (t *Table) CheckRoom(row *rowfile.Row, blobBytes int) *rowfile.RowError {
	if t.layout.maxBlobLen == 0 {
		return nil
	}
	return t.checkFits(row, t.changeOf(row, make([]byte, blobBytes)))
}

// checkFits rejects a change whose new blob is too long for the column.
func (t *Table) checkFits(row *rowfile.Row, c undo.Change) *rowfile.RowError {
	if t.layout.maxBlobLen == 0 {
		return nil
	}
	size := int64(len(t.layout.columnValue(c, c.After)))
	what := "ciphertext"
	if outer := row.Outer; outer.Length > 0 {
		copies := (outer.Length - outer.Rest) / int64(len(t.layout.columnValue(c, c.Before)))
		size = outer.Rest + copies*size
		what = "value"
	}
	if size <= t.layout.maxBlobLen {
		return nil
	}
	return rowfile.RowErrorf(
		CodeTooLong, "the new %s has length %d, but column %q holds at most %d", what, size, t.spec.Blob,
		t.layout.maxBlobLen,
	)
}
