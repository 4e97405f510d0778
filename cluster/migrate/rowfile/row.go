package rowfile

import (
	"bytes"
	"fmt"
	"strconv"

	"meridian/crypto"
	"meridian/crypto/blobtext"
)

// Row is one data key of the input.
type Row struct {
	Number  int64          // of the row, from 1; headers do not count
	Line    int64          // of the input where it begins, from 1; 0 where there are no lines
	ID      string         // what names it, or empty
	Blob    []byte         // its ciphertext blob, decoded
	Context crypto.Context // that it was sealed in
	// Target is the context that the new blob is to be sealed in; nil: that of the old one.
	Target *crypto.Context
	To     string    // the key that it is to be sealed under, or empty
	Skip   bool      // it is left as it is
	Fault  *RowError // if the row cannot be read; it is not moved then
	// InputRow is what an output says that the number of this row was; 0 if it says nothing.
	InputRow int64

	Empty   bool           // there is no ciphertext, which is something else than one that cannot be read
	Absent  bool           // of an empty one: not even the member is there
	form    *blobtext.Form // how its text holds the blob; the new one is written alike
	size    int            // bytes that the row holds, about
	Carried any            // what its format needs to write it again
}

// Held is what a row takes in memory, about.
func (r *Row) Held() int64 { return int64(r.size + len(r.Blob) + 512) }

// Sealing is the context that the new blob is sealed in.
func (r *Row) Sealing() crypto.Context {
	if r.Target != nil {
		return *r.Target
	}
	return r.Context
}

// Alone is a copy that keeps nothing else of the file in memory: rows are read into pieces that hold many.
func (r *Row) Alone() *Row {
	row := *r
	row.Blob = bytes.Clone(r.Blob)
	row.Carried = nil
	return &row
}

// NewContext says whether a row that was moved has another context than before.
func (r *Row) NewContext() bool { return !r.Sealing().Equal(r.Context) }

// setInputRow reads the number that a row had before the move.
func (r *Row) setInputRow(text []byte) {
	if n, err := strconv.ParseInt(string(text), 10, 64); err == nil && n > 0 {
		r.InputRow = n
	}
}

// RowError says why a row was not moved. It repeats nothing of a blob or a context.
type RowError struct {
	Code   string // of the API where a region refused it, else one of the Fault constants
	Reason string // for people
}

// Faults that no region has to be asked for.
const (
	FaultSyntax    = "Syntax"      // the row is not of its format
	FaultNoBlob    = "NotABlob"    // what should be a ciphertext blob is none
	FaultContext   = "Context"     // the encryption context cannot be read
	FaultDuplicate = "DuplicateID" // an earlier row has the same id
	FaultRegion    = "OtherRegion" // the blob is of neither region
	FaultNoTarget  = "NoTarget"    // neither the row nor the mapping names a key to seal it under
	FaultChanged   = "Changed"     // another writer was there meanwhile, and what it wrote stays
	FaultTooLarge  = "TooLarge"    // the way cannot carry a plaintext of this size
	FaultText      = "Text"        // the blob holds a text, which the way cannot carry
)

func (e *RowError) Error() string { return e.Code + ": " + e.Reason }

// FaultOf makes a RowError.
func FaultOf(code, format string, args ...any) *RowError {
	return &RowError{Code: code, Reason: fmt.Sprintf(format, args...)}
}

// WellFormed says that the row was read well enough for the output to say what came of it; else it is carried through as it is.
func (r *Row) WellFormed() bool {
	switch r := r.Carried.(type) {
	case *jsonRow:
		return r.parsed
	case *record:
		return r.whole
	}
	return false
}

// Text is the row as it stood in its file.
func (r *Row) Text() []byte {
	switch r := r.Carried.(type) {
	case *jsonRow:
		return r.line
	case *record:
		return r.text
	}
	return nil
}
