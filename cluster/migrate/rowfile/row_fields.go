package rowfile

import (
	"bufio"
	"bytes"
	"io"
	"unicode/utf8"

	"meridian/crypto/blobtext"
)

// These methods fill in a row that does not come from a line of text, such as a table row or a file. An invalid value
// sets the row's Err, and the first error wins.

// ReadBlob decodes a blob from the text of a table column, and keeps text as the row's Source without copying it. It
// allocates separately for each row, because such rows have different lifetimes.
func (r *Row) ReadBlob(column *blobtext.Column, text []byte) {
	r.decodeBlob(&arena{make([]byte, blobtext.MaxDecodedLen(len(text)))}, column, text)
	r.Source = columnText(text)
}

// minEncodedBytes is the length from which a binary value that is valid Base64 or hexadecimal counts as encoded. No raw
// ciphertext of that length consists of such digits by chance.
const minEncodedBytes = 32

// ReadBinaryBlob reads a blob from a binary table column. The column holds either the raw blob, or its text as the API
// returned it.
func (r *Row) ReadBinaryBlob(column *blobtext.Column, value []byte) {
	r.value = value
	r.Blob = value
	if len(value) < minEncodedBytes || !utf8.Valid(value) {
		return
	}
	blob, form, err := blobtext.Parse(value, make([]byte, blobtext.MaxDecodedLen(len(value))))
	if err != nil {
		return
	}
	r.Blob, r.form = decodeInner(blob, form)
	r.joinColumn(column, value)
	r.Source = binaryText(value)
}

// columnText and binaryText are the original text of a blob in a text column and in a binary column.
type (
	columnText []byte
	binaryText []byte
)

// ColumnValues returns the old and the new value for the column that the row was read from. If isText is true, both are
// the column's literal text. Otherwise they are raw blobs, which the column stores as standard Base64 or as bytes.
func (r *Row) ColumnValues(column *blobtext.Column, blob []byte) (before, after []byte, isText bool) {
	form := r.form.In(column)
	switch text := r.Source.(type) {
	case binaryText:
		return text, form.Append(nil, blob), true
	case columnText:
		if !form.isStandard() {
			return text, form.Append(nil, blob), true
		}
	}
	return r.Blob, blob, false
}

// ReadContext parses an encryption context, a JSON object of strings, or rejects the row. An empty or null value is the
// empty context.
func (r *Row) ReadContext(text []byte) { r.Context, _ = r.parseContext(text) }

// ReadContextFile parses a file that holds only an encryption context. It accepts UTF-16, a byte order mark and
// surrounding whitespace, as editors and shells write them.
func (r *Row) ReadContextFile(content []byte) {
	text, err := decodeToUTF8(bufio.NewReader(bytes.NewReader(content)))
	if err == nil {
		content, err = io.ReadAll(text)
	}
	if err != nil {
		r.Reject(CodeContext, "%v", err)
		return
	}
	content = bytes.TrimSpace(bytes.TrimPrefix(content, []byte(byteOrderMark)))
	if string(content) == `""` {
		content = nil
	}
	r.ReadContext(content)
}

// rejectMissingBlob rejects a row that has no ciphertext in the given column. It sets Empty only if the row had no
// error yet.
func (r *Row) rejectMissingBlob(column string) {
	r.Empty = r.Err == nil
	r.Reject(CodeNoBlob, "the row has no %q", column)
}

// Reject sets the row's Err, unless it is already set.
func (r *Row) Reject(code, format string, args ...any) {
	if r.Err == nil {
		r.Err = RowErrorf(code, format, args...)
	}
}
