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

// CSV reads rows of comma- or tab-separated values (RFC 4180) below a header that names the columns. Quoting, line ends
// and all other columns come out as they went in. Between tabs a quote is a quote as long as it does not begin the value:
// databases write JSON to such files as it is.
type CSV struct {
	columns   Columns
	separator byte
	input     *Feed
	header    []string
	end       []byte // of the header, and of a last line that has none
	number    int64
	line      int64

	above   []byte       // what stands above the header
	roles   []columnRole // what each column means
	replace []int        // the columns of the input that the output has with other values
	added   []namedRole  // the columns that the output has and the input has not

	ahead    *record // the first, if it was read already
	aheadErr error
	guessed  bool // from and status are taken for ours, and no row has proved it yet

	blobs  blobtext.Column
	text   arena
	rows   []record // to be handed out
	fields []field
}

// tab separates the values of TSV.
const tab = '\t'

// ErrHeader says that a file has no header that names a column of ciphertexts.
var ErrHeader = errors.New("the columns are not found")

// NewCSV reads rows from r: the header at once, and lines above it. separator stands between the values; 0: the header tells.
func NewCSV(r io.Reader, separator byte, columns Columns) (*CSV, error) {
	c := &CSV{columns: columns, separator: separator, input: feedOf(r), end: []byte("\n")}
	if string(c.input.peek(len(byteOrderMark))) == byteOrderMark {
		c.input.pass(len(byteOrderMark))
	}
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
	case head.fault != nil:
		return nil, fmt.Errorf("%w: %s", ErrHeader, head.fault.Reason)
	}
	c.line = int64(bytes.Count(c.above, []byte("\n"))) + head.lines
	c.end = head.ending
	for _, f := range head.fields {
		c.header = append(c.header, string(head.bytes(f)))
	}
	return c, c.understand()
}

// Offset is how many bytes the header and the rows that were read took.
func (c *CSV) Offset() int64 { return c.input.offset() }

// Next returns the next row; [io.EOF] after the last. Empty lines are passed over, and rows without any
// value are skipped: they have numbers, as the first release gave them.
func (c *CSV) Next() (*Row, error) {
	for {
		rec, err := c.nextRecord()
		if err != nil {
			return nil, err
		}
		at := c.line + 1
		c.line += rec.lines
		if rec.fault == nil && len(rec.text) == 0 {
			continue
		}
		c.number++
		rec.row = Row{Number: c.number, Line: at, size: len(rec.text), Carried: rec, Fault: rec.fault}
		row := &rec.row
		rec.whole = len(rec.fields) == len(c.header)
		row.Skip = row.Fault == nil && len(bytes.Trim(rec.text, " "+string(c.separator))) == 0
		if row.Skip { // it was emptied
			return row, nil
		}
		if row.Fault == nil && !rec.whole {
			row.Fault = FaultOf(FaultSyntax, "it has %d values, and the header %d", len(rec.fields), len(c.header))
		}
		if c.guessed && row.Fault == nil {
			if err := c.checkGuess(rec); err != nil {
				return nil, err
			}
		}
		if row.Fault == nil {
			c.parse(row, rec)
		}
		if row.Fault != nil && rec.whole && c.isEmptied(rec) {
			row.Skip = true
			row.Empty = false
			row.Fault = nil
		}
		return row, nil
	}
}

// isEmptied says that a row has no values but those that an earlier run has written.
func (c *CSV) isEmptied(rec *record) bool {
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

// parse reads the columns that mean something.
func (c *CSV) parse(row *Row, rec *record) {
	for i, role := range c.roles {
		if role == roleNone {
			continue
		}
		switch value := rec.bytes(rec.fields[i]); role {
		case roleID:
			row.ID = string(value)
		case roleTo:
			row.To = string(value)
		case roleBlob:
			if len(value) == 0 {
				row.noBlob(c.columns.Blob)
			} else {
				row.setBlobIn(&c.text, &c.blobs, value)
			}
		case roleContext:
			row.ReadContext(value)
		case roleContextTo:
			if len(value) > 0 {
				row.setTarget(value)
			}
		case roleNumber:
			row.setInputRow(value)
		}
	}
}

// AppendRow appends a row with its outcome. One that could not be read stays as it is.
func (c *CSV) AppendRow(dst []byte, row *Row, o *Outcome) []byte {
	rec := row.Carried.(*record)
	if !rec.whole {
		return append(append(dst, rec.text...), rec.ending...)
	}
	at := 0
	for _, i := range c.replace {
		f := rec.fields[i]
		dst = append(dst, rec.text[at:f.from]...)
		dst = c.appendNew(dst, c.roles[i], row, o, rec.text[f.from:f.to])
		at = f.to
	}
	dst = append(dst, rec.text[at:]...)
	for _, n := range c.added {
		dst = append(dst, c.separator)
		dst = c.appendNew(dst, n.role, row, o, nil)
	}
	return append(dst, rec.ending...)
}

// appendNew appends the value that a column has in the output.
func (c *CSV) appendNew(dst []byte, role columnRole, row *Row, o *Outcome, stood []byte) []byte {
	quoted := len(stood) > 0 && stood[0] == '"'
	switch {
	case role == roleFrom:
		return c.appendValue(dst, o.From, quoted)
	case role == roleStatus:
		return c.appendValue(dst, string(o.Status), quoted)
	case role == roleNumber:
		return c.appendValue(dst, strconv.FormatInt(row.Number, 10), quoted)
	case o.Status != Moved, role == roleContext && !row.NewContext():
		return append(dst, stood...)
	case role == roleContext:
		return c.appendValue(dst, ContextText(row.Sealing()), quoted)
	}
	form := c.blobs.Form(row.form)
	switch {
	case form != nil:
		return c.appendValue(dst, string(form.Append(nil, o.Blob)), quoted)
	case quoted:
		dst = append(dst, '"')
		dst = form.Append(dst, o.Blob)
		return append(dst, '"')
	}
	return form.Append(dst, o.Blob) // nothing in it needs quotes
}

// Header is what the output begins with: what stood above the header, and that, with the columns from and status besides those
// of the input, the context where rows may get one, and input_row where they are numbered.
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

// appendValue appends a value, in quotes if it is to be or needs them.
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

// needsQuotes says that a value would be read as another one without quotes around it, or, of CSV, as none.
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
