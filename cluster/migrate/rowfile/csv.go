package rowfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"meridian/crypto/blobtext"
)

// CSV reads comma- or tab-separated values (RFC 4180) with a header that names the columns. The output preserves
// quoting, line endings and all other columns. In TSV a quote is an ordinary character unless it starts a value,
// because databases write JSON to such files unescaped.
type CSV struct {
	columns   Columns
	separator byte
	input     *Feed
	header    []string
	end       []byte // the header's line ending, also used for a last line without one
	number    int64
	line      int64

	above   []byte       // the lines above the header
	roles   []columnRole // by column
	replace []int        // indexes of the columns whose values the output replaces
	added   []namedRole  // columns that the output appends

	ahead    *record // the first record, if it was read to interpret the header
	aheadErr error
	guessed  bool // from and status seem to be an earlier run's, but no row has confirmed it

	blobs  blobtext.Column
	text   arena
	rows   []record // preallocated
	fields []field
}

// tab separates the values of TSV.
const tab = '\t'

// maxColumns keeps the positions of a row's values from taking more memory than the longest row.
const maxColumns = maxLineBytes / fieldBytes

// ErrHeader means that a file lacks a header with the required columns.
var ErrHeader = errors.New("cannot find the columns")

// NewCSV reads the header, and any lines above it, from r. If separator is 0, it is detected from the header.
func NewCSV(r io.Reader, separator byte, columns Columns) (*CSV, error) {
	c := &CSV{columns: columns, separator: separator, input: feedOf(r), end: []byte("\n")}
	if string(c.input.peek(len(byteOrderMark))) == byteOrderMark {
		c.input.skip(len(byteOrderMark))
	}
	c.input.detectLineEnd()
	if err := c.input.checkText(); err != nil {
		return nil, err
	}
	c.findHeader()
	head, err := c.readRecord(0)
	switch {
	case err == io.EOF:
		return nil, fmt.Errorf("%w: the file is empty", ErrHeader)
	case err != nil:
		return nil, err
	case head.err != nil:
		return nil, fmt.Errorf("%w: %s", ErrHeader, head.err.Reason)
	case len(head.fields) > maxColumns:
		return nil, fmt.Errorf("%w: the header has more than %d; export fewer columns", ErrHeader, maxColumns)
	}
	c.line = int64(bytes.Count(c.above, []byte{c.input.lineEnd})) + head.lines
	c.end = head.ending
	for _, f := range head.fields {
		c.header = append(c.header, string(head.bytes(f)))
	}
	return c, c.assignRoles()
}

// Offset returns the number of bytes consumed by the header and the rows returned so far.
func (c *CSV) Offset() int64 { return c.input.offset() }

// Next returns the next row, or [io.EOF] after the last. It ignores empty lines. A row whose values are all blank is
// returned with Skip set, so that rows keep the numbers that the first release gave them.
func (c *CSV) Next() (*Row, error) {
	for {
		rec, err := c.nextRecord()
		if err != nil {
			return nil, err
		}
		at := c.line + 1
		c.line += rec.lines
		if rec.err == nil && len(rec.text) == 0 {
			continue
		}
		c.number++
		rec.row = Row{Number: c.number, Line: at, size: len(rec.text), Source: rec, Err: rec.err}
		row := &rec.row
		rec.complete = len(rec.fields) == len(c.header)
		row.Skip = row.Err == nil && len(bytes.Trim(rec.text, " "+string(c.separator))) == 0
		values := len(rec.fields)
		if !rec.complete {
			rec.fields = nil // the row is copied as text
		}
		row.size += len(rec.fields) * fieldBytes
		if row.Skip { // all values are blank
			return row, nil
		}
		if row.Err == nil && !rec.complete {
			row.Err = RowErrorf(CodeSyntax, "the row has %d values, but the header has %d", values, len(c.header))
		}
		if c.guessed && row.Err == nil {
			if err := c.checkGuess(rec); err != nil {
				return nil, err
			}
		}
		if row.Err == nil {
			c.parse(row, rec)
		}
		if row.Err != nil && rec.complete && c.isBlank(rec) {
			row.Skip = true
			row.Empty = false
			row.Err = nil
		}
		return row, nil
	}
}

// isBlank reports whether a record has no values except in the columns that an earlier run added.
func (c *CSV) isBlank(rec *record) bool {
	for i, f := range rec.fields {
		switch c.roles[i] {
		case roleFrom, roleStatus, roleNumber:
		default:
			if len(bytes.TrimSpace(rec.bytes(f))) > 0 {
				return false
			}
		}
	}
	return true
}

// parse fills in the row from the columns that have a role. An invalid value sets row.Err. The record must be complete.
func (c *CSV) parse(row *Row, rec *record) {
	var vault vaultFields
	for i, role := range c.roles {
		if role == roleNone {
			continue
		}
		value := rec.bytes(rec.fields[i])
		if role != roleID && role != roleBlob { // an id may have spaces, and a new blob keeps those around the old one
			value = bytes.Trim(value, " ")
		}
		switch role {
		case roleID:
			row.ID = string(value)
		case roleTo:
			row.To = string(value)
		case roleBlob:
			if len(value) == 0 {
				row.rejectMissingBlob(c.columns.Blob)
			} else {
				row.decodeBlob(&c.text, &c.blobs, value)
			}
		case roleContext:
			vault.readContext(row, &c.columns, value, true)
		case roleAssociatedData:
			vault.associatedData = string(value)
		case roleSourceKey:
			row.SourceKey = string(value)
		case roleContextTo:
			if len(value) > 0 {
				row.setTarget(value)
			}
		case roleNumber:
			row.setInputRow(value)
		}
	}
	vault.addTo(row)
}

// AppendRow appends the row with its outcome to dst. A malformed row is copied unchanged. The row must come from this
// format's Next and must not be detached.
func (c *CSV) AppendRow(dst []byte, row *Row, o *Outcome) []byte {
	rec := row.Source.(*record)
	if !rec.complete {
		return append(append(dst, rec.text...), rec.ending...)
	}
	at := 0
	for _, i := range c.replace {
		f := rec.fields[i]
		dst = append(dst, rec.text[at:f.from]...)
		dst = c.appendOutputValue(dst, c.roles[i], row, o, rec.text[f.from:f.to])
		at = f.to
	}
	dst = append(dst, rec.text[at:]...)
	for _, n := range c.added {
		dst = append(dst, c.separator)
		dst = c.appendOutputValue(dst, n.role, row, o, nil)
	}
	return append(dst, rec.ending...)
}

// appendOutputValue appends the output's value for a column. original is the column's text in the input, with any
// quotes.
func (c *CSV) appendOutputValue(dst []byte, role columnRole, row *Row, o *Outcome, original []byte) []byte {
	quoted := len(original) > 0 && original[0] == '"'
	switch {
	case role == roleFrom:
		return c.appendValue(dst, o.From, quoted)
	case role == roleStatus:
		return c.appendValue(dst, string(o.Status), quoted)
	case role == roleNumber:
		return c.appendValue(dst, strconv.FormatInt(row.Number, 10), quoted)
	case o.Status != Moved, role == roleContext && !row.rewritesContext():
		return append(dst, original...)
	case role == roleContext:
		return c.appendValue(dst, ContextJSON(row.TargetContext()), quoted)
	}
	form := row.form.In(&c.blobs)
	switch {
	case !form.isStandard():
		return c.appendValue(dst, string(form.Append(nil, o.Blob)), quoted)
	case quoted:
		dst = append(dst, '"')
		dst = form.Append(dst, o.Blob)
		return append(dst, '"')
	}
	return form.Append(dst, o.Blob) // standard Base64 needs no quotes
}

// Header returns the start of the output: the lines above the header, and the header with the added columns. Those are
// from and status, the context if rows may get one, and input_row if rows are numbered.
func (c *CSV) Header() []byte {
	names := slices.Clone(c.header)
	for _, n := range c.added {
		names = append(names, n.name)
	}
	head := bytes.Clone(c.above)
	for i, name := range names {
		if i > 0 {
			head = append(head, c.separator)
		}
		head = c.appendValue(head, name, false)
	}
	return append(head, c.end...)
}

// appendValue appends a value. It adds quotes if quoted is true or the value needs them.
func (c *CSV) appendValue(dst []byte, value string, quoted bool) []byte {
	if !quoted && !c.needsQuotes(value) {
		return append(dst, value...)
	}
	dst = append(dst, '"')
	for i := range len(value) {
		if value[i] == '"' {
			dst = append(dst, '"')
		}
		dst = append(dst, value[i])
	}
	return append(dst, '"')
}

// needsQuotes reports whether a value would be misread without quotes.
func (c *CSV) needsQuotes(value string) bool {
	for i := range len(value) {
		switch value[i] {
		case c.separator, '\n', '\r':
			return true
		case '"':
			if i == 0 || c.separator != tab {
				return true
			}
		}
	}
	return false
}
