package rowfile

import (
	"bytes"

	"meridian/crypto"
	"meridian/crypto/blobtext"
)

// Form is the encoding of a stored blob, which its replacement reuses. The zero value is standard Base64.
//
// Beside the forms of [blobtext], a blob can be encoded twice: oss2, the Python SDK for OSS, takes the Base64 text of
// the API for the ciphertext, and encodes that again.
type Form struct {
	outer    *blobtext.Form
	inner    *blobtext.Form // the form of the API's text, if isDouble
	isDouble bool
}

// blobInBase64 is the start of every Meridian blob in Base64. Testing for it spares most rows a second decoding.
const blobInBase64 = "AQ"

// decodeInner takes the result of parsing a value, and decodes it again if it is the Base64 of a Meridian blob. Another
// service's ciphertext is never decoded again, because it may itself be text.
func decodeInner(decoded []byte, outer *blobtext.Form) ([]byte, Form) {
	if !bytes.HasPrefix(decoded, []byte(blobInBase64)) || !crypto.IsBase64OfBlob(decoded) {
		return decoded, Form{outer: outer}
	}
	blob, inner, err := blobtext.Parse(decoded, make([]byte, blobtext.MaxDecodedLen(len(decoded))))
	if err != nil { // the form cannot be reproduced, so the run rejects the row
		return decoded, Form{outer: outer}
	}
	return blob, Form{outer: outer, inner: inner, isDouble: true}
}

// ParseFile is [blobtext.ParseFile] for the forms of a migration.
func ParseFile(content []byte) ([]byte, Form, error) {
	decoded, outer, err := blobtext.ParseFile(content)
	blob, form := decodeInner(decoded, outer)
	return blob, form, err
}

// ReadFile decodes a blob from a file that holds nothing else, and lets column learn its encoding.
func (r *Row) ReadFile(column *blobtext.Column, content []byte) (form Form, err error) {
	r.Blob, r.form, err = ParseFile(content)
	if err == nil {
		r.joinColumn(column, content)
	}
	return r.form, err
}

// joinColumn sets the row's column and lets it learn from the blob's text. A short text is no ciphertext, but a word
// such as "pending" would pass for Base64 without padding.
func (r *Row) joinColumn(column *blobtext.Column, text []byte) {
	r.Column = column
	if len(text) >= minEncodedBytes {
		column.Learn(text, r.form.outer)
	}
}

// IsEncodedTwice reports whether the row holds its blob's Base64 text in a further encoding.
func (r *Row) IsEncodedTwice() bool { return r.form.isDouble }

// LacksAlphabet is [blobtext.Column.LacksAlphabet] for the row.
func (r *Row) LacksAlphabet() bool { return r.Column != nil && r.Column.LacksAlphabet(r.form.outer) }

// LacksPadding is [blobtext.Column.LacksPadding] for the row and a new blob of the given size.
func (r *Row) LacksPadding(blobBytes int) bool {
	if r.form.isDouble {
		blobBytes = len(r.form.inner.Append(nil, make([]byte, blobBytes)))
	}
	return r.Column != nil && r.Column.LacksPadding(r.form.outer, blobBytes)
}

// In returns the form in which a column writes the replacement of a blob. See [blobtext.Column.Form].
func (f Form) In(column *blobtext.Column) Form {
	f.outer = column.Form(f.outer)
	return f
}

// isStandard reports whether the form is one layer of standard Base64, with nothing around it.
func (f Form) isStandard() bool { return f == Form{} }

// Append appends blob to dst, encoded in the form.
func (f Form) Append(dst, blob []byte) []byte {
	if f.isDouble {
		blob = f.inner.Append(nil, blob)
	}
	return f.outer.Append(dst, blob)
}
