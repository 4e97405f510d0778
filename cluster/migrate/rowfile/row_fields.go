package rowfile

import (
	"bytes"
	"io"

	"meridian/crypto/blobtext"
)

// For media whose rows are not lines of text. What cannot be read becomes the row's Fault; the first one stays.

// ReadBlob takes the text of a blob of a column into room of its own: such rows do not come and go together.
func (r *Row) ReadBlob(column *blobtext.Column, text []byte) {
	r.setBlobIn(&arena{make([]byte, blobtext.Room(len(text)))}, column, text)
	r.Carried = columnText(text)
}

// columnText is a blob as a column holds it.
type columnText []byte

// InColumn returns the row's blob and one that takes its place, as the column of [Row.ReadBlob] holds them: isText says that
// this is a text of its own, and not the standard Base64 of each.
func (r *Row) InColumn(column *blobtext.Column, blob []byte) (before, after []byte, isText bool) {
	if form := column.Form(r.form); form != nil {
		return r.Carried.(columnText), form.Append(nil, blob), true
	}
	return r.Blob, blob, false
}

// ReadContext takes the text of an encryption context, a JSON object of texts; null and empty are none.
func (r *Row) ReadContext(text []byte) { r.Context, _ = r.parseContext(text) }

// ReadContextFile takes a file that holds nothing else, as editors and shells write one: in any encoding that rows may have, and
// with a line end.
func (r *Row) ReadContextFile(content []byte) {
	text, err := utf8Of(bytes.NewReader(content))
	if err == nil {
		content, err = io.ReadAll(text)
	}
	if err != nil {
		r.Refuse(FaultContext, "%v", err)
		return
	}
	content = bytes.TrimSpace(bytes.TrimPrefix(content, []byte(byteOrderMark)))
	if string(content) == `""` {
		content = nil
	}
	r.ReadContext(content)
}

// noBlob notes that the row has no ciphertext where one belongs.
func (r *Row) noBlob(column string) {
	r.Empty = r.Fault == nil
	r.Refuse(FaultNoBlob, "it has no %q", column)
}

// Refuse notes what is wrong with a row.
func (r *Row) Refuse(code, format string, args ...any) {
	if r.Fault == nil {
		r.Fault = FaultOf(code, format, args...)
	}
}
