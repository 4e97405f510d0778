package rowfile

import (
	"bytes"
	"fmt"
	"strconv"

	"meridian/crypto"
	"meridian/crypto/blobtext"
)

// Row is one encrypted data key of the input.
type Row struct {
	Number  int64          // from 1, not counting the header
	Line    int64          // first line in the input, from 1; 0 if the input has no lines
	ID      string         // may be empty
	Blob    []byte         // the decoded ciphertext blob
	Context crypto.Context // the blob's encryption context
	// Target is the encryption context for the new blob. If it is nil, Context is used.
	Target *crypto.Context
	To     string // name of the target key, or empty
	// SourceKey names the key of Blob in a source whose ciphertexts do not, or is empty.
	SourceKey string
	Skip      bool      // the row is to be left unchanged
	Err       *RowError // set if the row is invalid; it is then not moved
	// InputRow is the value of the input_row column when reading an output, or 0.
	InputRow int64
	// Outer describes the value of a table that the blob is a part of. It is zero if the blob is the whole value.
	Outer OuterValue
	// Column decides the Base64 variant of the new blob. It is nil if the row holds no encoded blob.
	Column *blobtext.Column

	Empty  bool   // the ciphertext is missing, rather than malformed
	Absent bool   // Empty, and the JSON field does not even exist
	form   Form   // the blob's encoding, which the new blob reuses
	mapped bool   // Context has entries that the file holds in Vault's fields
	size   int    // approximate size of the row's source in memory
	value  []byte // the content of the ciphertext's field or column
	Source any    // private data that the format needs to write the row
}

// OuterValue has the length of a value, with and without the ciphertext inside it, in the unit of its column's limit.
type OuterValue struct{ Length, Rest int64 }

// MemoryBytes returns the approximate memory that the row holds.
func (r *Row) MemoryBytes() int64 { return int64(r.size + len(r.Blob) + 512) }

// TargetContext returns the encryption context for the new blob.
func (r *Row) TargetContext() crypto.Context {
	if r.Target != nil {
		return *r.Target
	}
	return r.Context
}

// Detach returns a copy of the row without its Source. Rows share large buffers, and the copy keeps none of them alive.
// A format cannot write the copy, and the copy has no Text and is not WellFormed.
func (r *Row) Detach() *Row {
	row := *r
	row.Blob = bytes.Clone(r.Blob)
	row.Source = nil
	row.Column = nil
	row.value = nil
	return &row
}

// ChangesContext reports whether the new blob gets a different encryption context than the old one.
func (r *Row) ChangesContext() bool { return !r.TargetContext().Equal(r.Context) }

// rewritesContext reports whether the output needs another context field than the input if the row is moved.
func (r *Row) rewritesContext() bool { return r.mapped || r.ChangesContext() }

// setInputRow parses the value of the input_row column. It ignores anything but a positive integer.
func (r *Row) setInputRow(text []byte) {
	if n, err := strconv.ParseInt(string(text), 10, 64); err == nil && n > 0 {
		r.InputRow = n
	}
}

// RowError says why a row was not moved. It never contains any part of a blob or an encryption context.
type RowError struct {
	Code   string // the API's error code if a region rejected the row, else a Code constant
	Reason string // a message for the user
}

// Error codes for problems that are detected without calling a region.
const (
	CodeSyntax    = "Syntax"      // the row is malformed
	CodeNoBlob    = "NotABlob"    // the ciphertext is missing or not a blob
	CodeContext   = "Context"     // the encryption context is invalid
	CodeDuplicate = "DuplicateID" // an earlier row has the same id
	CodeRegion    = "OtherRegion" // the blob belongs to a third region, or to another destination key
	CodeNoTarget  = "NoTarget"    // neither the row nor the mapping names a target key
	CodeChanged   = "Changed"     // another writer changed the row, and its value is kept
	CodeLocked    = "Locked"      // another transaction kept the row locked
	CodeReverted  = "Reverted"    // a moved row holds its old blob again
	CodeTooLarge  = "TooLarge"    // the plaintext is too long for the transfer method
	CodeEmpty     = "Empty"       // the plaintext is empty, which no region encrypts
	CodeNoSource  = "NoSourceKey" // the row names no valid source key
	CodeText      = "Text"        // the blob holds a text, which the method cannot transfer
)

func (e *RowError) Error() string { return e.Code + ": " + e.Reason }

// RowErrorf returns a RowError with a formatted reason.
func RowErrorf(code, format string, args ...any) *RowError {
	return &RowError{Code: code, Reason: fmt.Sprintf(format, args...)}
}

// WellFormed reports whether the row was parsed well enough for the output to record its outcome, even if its Err is
// set. Other rows are copied unchanged. It is always false for a row that does not come from JSON lines or CSV.
func (r *Row) WellFormed() bool {
	switch r := r.Source.(type) {
	case *jsonRow:
		return r.parsed
	case *record:
		return r.complete
	}
	return false
}

// Text returns the row as it appeared in its file, without the line ending. It is nil for a row that does not come from
// JSON lines or CSV.
func (r *Row) Text() []byte {
	switch r := r.Source.(type) {
	case *jsonRow:
		return r.line
	case *record:
		return r.text
	}
	return nil
}
