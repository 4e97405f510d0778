package rowfile

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"unsafe"

	"meridian/store/textfile"
)

// blank holds the characters that may surround an object. Concatenated files have a byte order mark on any line.
const blank = byteOrderMark + " \t\r\n"

// ObjectReader reads JSON objects, one per line, without interpreting their fields. It accepts the same input as
// [JSONLines].
type ObjectReader struct {
	lines    *JSONLines
	previous []Field // of the last object, whose names the next one usually repeats
}

// Object is one line of an [ObjectReader].
type Object struct {
	Line   int64 // from 1
	Fields []Field
	Err    *RowError // set if the line is not a JSON object; there are no fields then

	text []byte
}

// Size returns the approximate number of bytes that the object holds in memory.
func (o *Object) Size() int { return len(o.text) + len(o.Fields)*int(unsafe.Sizeof(Field{})) }

// Wipe overwrites the line, and thereby the text and value of all its fields.
func (o *Object) Wipe() { clear(o.text) }

// Field is one field of an [Object].
type Field struct {
	Name   string // decoded
	Folded string // the name after [textfile.FoldName]
	Text   []byte // the name, the colon and the value, as they appear in the line
	Value  []byte // raw JSON
}

// Unquote returns the decoded value, and whether it is a string.
func (f Field) Unquote() (text []byte, ok bool) {
	return jsonField{value: f.Value}.text()
}

// IsNull reports whether the value is null.
func (f Field) IsNull() bool { return string(f.Value) == "null" }

// NewObjectReader returns a reader of the objects in r.
func NewObjectReader(r io.Reader) *ObjectReader {
	return &ObjectReader{lines: NewJSONLines(r, Columns{})}
}

// Check is like [JSONLines.Check], and also rejects a CSV or TSV header with a column of plaintexts or ciphertexts. It
// waits for no more than the first line that is not blank.
func (r *ObjectReader) Check() error {
	if err := r.lines.Check(); err != nil {
		return err
	}
	first, _, _ := bytes.Cut(r.lines.input.peekText(), []byte("\n"))
	if tableHeader.Match(first) {
		return fmt.Errorf("%w, but it starts with the header of a CSV or TSV file", ErrNotLines)
	}
	return nil
}

// tableHeader matches a line without braces that has the cell "plaintext" or "ciphertext".
var tableHeader = regexp.MustCompile(`(?i)^([^{}]*[,;\t])?[ "]*(plain|cipher)text[ "\r]*([,;\t][^{}]*)?$`)

// Ready reports whether the next object has been read already, so that Next does not wait for input.
func (r *ObjectReader) Ready() bool {
	return bytes.IndexByte(bytes.TrimLeft(r.lines.input.buffered(), blank), '\n') >= 0
}

// Next returns the next object, or [io.EOF] after the last. It skips blank lines. A malformed line is returned with Err
// set, which never quotes the line.
func (r *ObjectReader) Next() (*Object, error) {
	j := r.lines
	for {
		line, err := j.input.line()
		if err == errTooLong {
			return nil, fmt.Errorf("line %d: %w", j.line+1, err)
		}
		if err != nil && (err != io.EOF || len(line) == 0) {
			return nil, err
		}
		j.line++
		j.input.commit()
		text := bytes.Trim(line, blank)
		if len(text) > 0 {
			o := r.parse(text)
			clear(line) // it may hold a plaintext
			return o, nil
		}
	}
}

// parse splits a copy of text, the current line, into fields.
func (r *ObjectReader) parse(text []byte) *Object {
	o := &Object{Line: r.lines.line}
	if len(text) > maxLineBytes {
		o.Err = RowErrorf(CodeSyntax, "the row is longer than %d bytes", maxLineBytes)
		return o
	}
	o.text = bytes.Clone(text)
	split := &r.lines.object
	reason := split.split(o.text)
	if reason != "" {
		o.Err = RowErrorf(CodeSyntax, "%s", reason)
		return o
	}
	o.Fields = make([]Field, len(split.fields))
	end := 0 // of the previous field
	for i, m := range split.fields {
		start := end + bytes.IndexByte(o.text[end:], '"')
		name, folded := r.fieldName(i, m.name)
		o.Fields[i] = Field{Name: name, Folded: folded, Text: o.text[start:m.to], Value: m.value}
		end = m.to
	}
	r.previous = o.Fields
	return o
}

// fieldName returns the name of the field at position i, and its folded form.
func (r *ObjectReader) fieldName(i int, text []byte) (name, folded string) {
	if i < len(r.previous) && r.previous[i].Name == string(text) {
		return r.previous[i].Name, r.previous[i].Folded
	}
	name = string(text)
	return name, textfile.FoldName(name)
}
