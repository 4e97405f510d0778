package rowfile

import (
	"bytes"
	"io"
	"slices"
)

// record is one CSV record: a line, or several lines if a quoted value contains line breaks.
type record struct {
	row      Row
	text     []byte // without the line ending
	ending   []byte
	fields   []field // nil if err is set, or once the record has proved incomplete
	complete bool    // the record has a value for each column
	lines    int64
	err      *RowError
}

// field is the position of a value in a record, including its quotes.
type field struct{ from, to int }

// fieldBytes is the size of a field in memory.
const fieldBytes = 16

// bytes returns the unquoted value of a field.
func (r *record) bytes(f field) []byte {
	text := r.text[f.from:f.to]
	if len(text) < 2 || text[0] != '"' {
		return text
	}
	text = text[1 : len(text)-1]
	if bytes.IndexByte(text, '"') < 0 {
		return text
	}
	return bytes.ReplaceAll(text, []byte(`""`), []byte(`"`))
}

// Reasons why a record is malformed.
const (
	reasonMisplacedQuote = "unexpected quote in the middle of a value"
	reasonOpenQuote      = "a quoted value has no closing quote"
)

// readRecord reads the next record, which should have the given number of values; 0 accepts any number. If several
// lines do not form a valid record, the first line alone is returned as malformed and reading continues with the
// second. So an unbalanced quote affects only its own row.
func (c *CSV) readRecord(values int) (*record, error) {
	s := splitter{separator: c.separator, fields: c.spareFields()}
	first := 0 // length of the first line
	for lines := int64(1); ; lines++ {
		text, err := c.input.line()
		switch {
		case err == errTooLong && lines > 1:
			return c.rewindToFirstLine(first, values), nil
		case err == errTooLong:
			c.line++
			c.number++
			return nil, &LongLineError{input: c.input, line: c.line, number: c.number}
		case err != nil && err != io.EOF:
			return nil, err
		case len(text) == 0:
			return nil, io.EOF
		}
		open := s.scan(text)
		switch {
		case open && err == nil && len(text) <= maxLineBytes:
			if lines == 1 {
				first = len(text)
			}
		case lines == 1:
			if c.separator == tab && (open || s.misplacedQuote || values > 0 && len(s.fields) != values) {
				return c.retryWithLoneQuotes(text, values, open, &s), nil
			}
			return c.newRecord(&s, text, open), nil
		case open, s.misplacedQuote, len(text) > maxLineBytes, values > 0 && len(s.fields) != values,
			c.separator == tab && s.hasMultilineTab(text):
			return c.rewindToFirstLine(first, values), nil
		default:
			r := c.newRecord(&s, text, open)
			r.lines = lines
			return r, nil
		}
	}
}

// trimRecordEnding is TrimLineEnding for a line that may also end with a carriage return only.
func trimRecordEnding(text []byte) []byte {
	if line, found := bytes.CutSuffix(text, []byte("\r")); found {
		return line
	}
	return TrimLineEnding(text)
}

// spareFields returns preallocated space for the fields of the next record.
func (c *CSV) spareFields() []field {
	if cap(c.fields)-len(c.fields) < len(c.header) {
		c.fields = make([]field, 0, max(1024, len(c.header)))
	}
	return c.fields[len(c.fields):len(c.fields)]
}

// rewindToFirstLine gives up on a multi-line record and returns its first line as a record.
func (c *CSV) rewindToFirstLine(first, values int) *record {
	c.input.rewindTo(first)
	text, _ := c.input.row() // cannot fail: it is shorter than what was read
	if c.separator == tab {
		return c.retryWithLoneQuotes(text, values, true, &splitter{})
	}
	return c.newRecord(&splitter{}, text, true)
}

// retryWithLoneQuotes splits a TSV line again, treating a value that is a single quote as a ditto mark. If that does
// not give the right number of values either, it returns the record as s has split it.
func (c *CSV) retryWithLoneQuotes(text []byte, values int, open bool, s *splitter) *record {
	retry := splitter{separator: tab, loneQuotes: true, fields: c.spareFields()}
	if retry.scan(text) || retry.misplacedQuote || values > 0 && len(retry.fields) != values {
		return c.newRecord(s, text, open)
	}
	return c.newRecord(&retry, text, false)
}

// newRecord copies text into a new record and commits the consumed input. open says that a quote was left unclosed. A
// malformed or overlong record has err set and no fields.
func (c *CSV) newRecord(s *splitter, text []byte, open bool) *record {
	if len(c.rows) == 0 {
		c.rows = make([]record, rowsPerAlloc)
	}
	r := &c.rows[0]
	c.rows = c.rows[1:]
	text = c.text.clone(text)
	*r = record{text: trimRecordEnding(text), lines: 1}
	r.ending = text[len(r.text):]
	if len(r.ending) == 0 {
		r.ending = c.end
	}
	c.input.commit()
	switch {
	case len(text) > maxLineBytes:
		r.err = RowErrorf(CodeSyntax, "the row is longer than %d bytes", maxLineBytes)
	case open:
		r.err = RowErrorf(CodeSyntax, reasonOpenQuote)
	case s.misplacedQuote:
		r.err = RowErrorf(CodeSyntax, reasonMisplacedQuote)
	default:
		r.fields = s.fields[:len(s.fields):len(s.fields)]
		if end := len(c.fields) + len(s.fields); end <= cap(c.fields) {
			c.fields = c.fields[:end]
		}
	}
	return r
}

// splitter finds the boundaries of the values in a record.
type splitter struct {
	separator      byte
	fields         []field
	at             int        // bytes scanned so far
	from           int        // start of the current value
	state          splitState // within the current value
	misplacedQuote bool       // a quote was found where none is allowed
	loneQuotes     bool       // a value that is a single quote is taken literally
}

type splitState int

const (
	atStart  splitState = iota // at the start of a value
	plain                      // in an unquoted value
	inQuotes                   // in a quoted value
	atQuote                    // after a quote in a quoted value: its end, or half of an escaped quote
)

// scan processes the next line of a record. text is the whole record so far. It reports whether a quoted value
// continues on the following line.
func (s *splitter) scan(text []byte) (open bool) {
	to := len(trimRecordEnding(text))
	if s.state == atStart && bytes.IndexByte(text[s.at:to], '"') < 0 {
		s.scanPlain(text[:to])
		return false
	}
	for i := s.at; i < to; i++ {
		if s.state == inQuotes {
			n := bytes.IndexByte(text[i:to], '"')
			if n < 0 {
				break
			}
			i += n
		}
		if s.loneQuotes && s.state == atStart && text[i] == '"' && (i+1 == to || text[i+1] == s.separator) {
			s.state = plain
			continue
		}
		s.step(i, text[i])
	}
	s.at = len(text)
	if s.state == inQuotes && !s.misplacedQuote {
		return true
	}
	s.add(to)
	return false
}

// hasMultilineTab reports whether a multi-line value contains a tab. Such a value is really several rows, joined by an
// unbalanced quote.
func (s *splitter) hasMultilineTab(text []byte) bool {
	return slices.ContainsFunc(s.fields, func(f field) bool {
		value := text[f.from:min(f.to, len(text))]
		return bytes.ContainsAny(value, "\r\n") && bytes.IndexByte(value, tab) >= 0
	})
}

// scanPlain splits a line that has no quotes.
func (s *splitter) scanPlain(text []byte) {
	for {
		n := bytes.IndexByte(text[s.from:], s.separator)
		if n < 0 {
			break
		}
		s.add(s.from + n)
	}
	s.add(len(text))
}

// step advances the state machine by the byte b at index i.
func (s *splitter) step(i int, b byte) {
	switch {
	case s.state == inQuotes:
		if b == '"' {
			s.state = atQuote
		}
	case b == s.separator:
		s.add(i)
	case b == '"' && s.state == plain:
		s.misplacedQuote = s.misplacedQuote || s.separator != tab
	case b == '"':
		s.state = inQuotes // an opening quote, or the second half of an escaped quote
	case s.state == atQuote:
		s.misplacedQuote = true
		s.state = plain
	default:
		s.state = plain
	}
}

// add ends the current value at index to. It does not record the values beyond maxLineBytes: such a record is rejected,
// and the position of a value takes 16 times the memory of a separator.
func (s *splitter) add(to int) {
	if to <= maxLineBytes {
		s.fields = append(s.fields, field{s.from, to})
	}
	s.from = to + 1
	s.state = atStart
}
