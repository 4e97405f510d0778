package rowfile

import (
	"bytes"
	"fmt"
	"io"
)

// This file gives a census the values that are more than a blob, so that it can search them.

// ValueOpener is the Source of a row whose value may be too large for memory.
type ValueOpener interface {
	// OpenValue returns a reader of the value. An error of either is a [*RowError] if it concerns only this row.
	OpenValue() (io.ReadCloser, error)
}

// Value returns the content of the row's ciphertext field or column, which may be in any format. For a line that is too
// long to parse, it returns the whole line. It returns nil if the row has no such field, or is malformed.
func (r *Row) Value() []byte {
	if len(r.Text()) > maxLineBytes {
		return r.Text()
	}
	return r.value
}

// HasOneEncodedValue reports whether Blob is decoded once, from a single word. Several lines may be separate values.
func (r *Row) HasOneEncodedValue() bool {
	return r.value != nil && !r.form.isDouble && (r.form.isStandard() || !bytes.ContainsAny(r.value, " \t\r\n\\"))
}

// LongLineError is the error of a [Format] for a line that exceeds maxRowBytes.
type LongLineError struct {
	input        *Feed
	line, number int64
}

func (e *LongLineError) Error() string { return fmt.Sprintf("line %d: %v", e.line, errTooLong) }

func (e *LongLineError) Unwrap() error { return errTooLong }

// Row returns the line as an invalid row. Once its value has been opened and closed, the format can continue.
func (e *LongLineError) Row() *Row {
	return &Row{Number: e.number, Line: e.line, Err: RowErrorf(CodeSyntax, "%v", errTooLong), Source: e}
}

// OpenValue implements [ValueOpener] with the whole line.
func (e *LongLineError) OpenValue() (io.ReadCloser, error) {
	e.input.rewindTo(0)
	return &lineReader{input: e.input}, nil
}

// lineReader reads one line of any length.
type lineReader struct {
	input    *Feed
	hasEnded bool
}

func (r *lineReader) Read(p []byte) (int, error) {
	if r.hasEnded {
		return 0, io.EOF
	}
	if end := bytes.IndexByte(r.input.peek(len(p)), r.input.lineEnd); end >= 0 {
		p = p[:end+1]
		r.hasEnded = true
	}
	return r.input.Read(p)
}

// Close skips the rest of the line.
func (r *lineReader) Close() error {
	_, err := io.Copy(io.Discard, r)
	return err
}
