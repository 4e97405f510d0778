package rowfile

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
)

// feedBytes is the initial size of the read buffer.
const feedBytes = 128 << 10

// maxRowBytes limits a row that is too long to parse but is still copied to the output. Memory must be bounded and no
// row may be lost silently, so a longer row stops the run.
const maxRowBytes = 16 << 20

// errTooLong means that a row exceeds maxRowBytes.
var errTooLong = fmt.Errorf("a row is longer than %d bytes", maxRowBytes)

// Feed is a line reader that distinguishes committed bytes, which belong to complete rows, from bytes that a format has
// only read ahead. Its offset and hash cover the committed bytes only. Uncommitted bytes can be read again.
type Feed struct {
	input     io.Reader
	err       error // from input; returned once the buffer is exhausted
	buffer    []byte
	committed int   // end of the complete rows in buffer
	at        int   // read position in buffer
	end       int   // end of the valid data in buffer
	base      int64 // input offset of buffer[0]
	lineEnd   byte
	hash      hash.Hash
	hashed    int // end of the hashed bytes in buffer
}

// feedOf returns input itself if it is a Feed, or else wraps it in a new Feed.
func feedOf(input io.Reader) *Feed {
	if f, ok := input.(*Feed); ok {
		return f
	}
	return &Feed{input: input, buffer: make([]byte, feedBytes), lineEnd: '\n'}
}

// HashedFeed returns a Feed that supports [Feed.Sum].
func HashedFeed(input io.Reader) *Feed {
	f := feedOf(input)
	f.hash = sha256.New()
	return f
}

// line consumes the next line, including its line ending, and returns all uncommitted bytes consumed so far. The slice
// is valid until the next call. At the end of the input it returns the remaining bytes, if any, with [io.EOF]. Other
// errors are errTooLong and read errors.
func (f *Feed) line() (row []byte, err error) {
	for searched := f.at; ; {
		if i := bytes.IndexByte(f.buffer[searched:f.end], f.lineEnd); i >= 0 {
			f.at = searched + i + 1
			return f.row()
		}
		searched = f.end - f.committed // fill drops the committed bytes
		switch {
		case f.err == io.EOF:
			f.at = f.end
			row, err = f.row()
			if err == nil {
				err = io.EOF
			}
			return row, err
		case f.err != nil:
			return nil, f.err
		case searched > maxRowBytes:
			return nil, errTooLong
		}
		f.fill()
	}
}

// row returns the uncommitted bytes that have been consumed.
func (f *Feed) row() ([]byte, error) {
	if f.at-f.committed > maxRowBytes {
		return nil, errTooLong
	}
	return f.buffer[f.committed:f.at], nil
}

// peek returns the next n bytes without consuming them, or fewer at the end of the input or after a read error.
func (f *Feed) peek(n int) []byte {
	for f.end-f.at < n && f.err == nil {
		f.fill()
	}
	return f.buffer[f.at:min(f.at+n, f.end)]
}

// peekLines returns the buffered, unconsumed bytes. It first reads until they contain n lines or maxLineBytes, or the
// input ends.
func (f *Feed) peekLines(n int) []byte {
	for bytes.Count(f.buffered(), []byte{f.lineEnd}) < n && f.err == nil && f.end-f.at < maxLineBytes {
		f.fill()
	}
	return f.buffered()
}

// buffered returns the input that has been read but not consumed.
func (f *Feed) buffered() []byte { return f.buffer[f.at:f.end] }

// peekText is like peekLines for the first line that is not blank, and omits the leading blanks.
func (f *Feed) peekText() []byte {
	for {
		text := bytes.TrimLeft(f.buffer[f.at:f.end], byteOrderMark+" \t\r\n")
		if bytes.IndexByte(text, '\n') >= 0 || f.err != nil || f.end-f.at >= maxLineBytes {
			return text
		}
		f.fill()
	}
}

// ErrLineEnds means that JSON lines end with a bare carriage return.
var ErrLineEnds = errors.New(
	"the lines end with a carriage return only, as on old Macs; convert them with: tr '\\r' '\\n'",
)

// checkText examines the first line, so that input that is not line-oriented text is rejected before anything is
// written. It returns only [ErrNoText] and [ErrLineEnds]; other read errors surface when the rows are read.
func (f *Feed) checkText() error {
	first := f.peekLines(1)
	if errors.Is(f.err, ErrNoText) {
		return f.err
	}
	if bytes.IndexByte(first, f.lineEnd) < 0 && bytes.IndexByte(bytes.TrimRight(first, "\r"), '\r') >= 0 {
		return ErrLineEnds
	}
	return nil
}

// detectLineEnd makes a carriage return end the lines of CSV if it ends the first line. Excel's Macintosh format
// has line feeds only in quoted values.
func (f *Feed) detectLineEnd() {
	first, rest, _ := bytes.Cut(f.peekLines(1), []byte("\n"))
	header, rows, _ := bytes.Cut(bytes.TrimRight(first, "\r"), []byte("\r"))
	endsInQuotes := func(text []byte) bool { return bytes.Count(text, []byte(`"`))%2 == 1 }
	lineFeedEndsLine := len(rest) > 0 && !endsInQuotes(first) && !bytes.Contains(rows, []byte("\r"))
	if len(rows) > 0 && !endsInQuotes(header) && !lineFeedEndsLine {
		f.lineEnd = '\r'
	}
}

// skip consumes and commits n bytes that belong to no row.
func (f *Feed) skip(n int) {
	f.at += n
	f.commit()
}

// rewindTo moves the read position back to n bytes after the start of the current row.
func (f *Feed) rewindTo(n int) { f.at = f.committed + n }

// commit marks all consumed bytes as belonging to complete rows.
func (f *Feed) commit() { f.committed = f.at }

// offset returns the number of committed bytes of the input.
func (f *Feed) offset() int64 { return f.base + int64(f.committed) }

// Read implements [io.Reader] for formats that do not read by lines. Every byte that it returns is committed.
func (f *Feed) Read(p []byte) (int, error) {
	if f.at == f.end && f.err == nil {
		f.fill()
	}
	if f.at == f.end {
		return 0, f.err
	}
	n := copy(p, f.buffer[f.at:f.end])
	f.at += n
	f.commit()
	return n, nil
}

// fill drops the committed bytes from the buffer and reads more input, which invalidates the slices returned earlier.
// It doubles the buffer if little space is left, and stores a read error in f.err.
func (f *Feed) fill() {
	f.hashTo(f.committed)
	f.base += int64(f.committed)
	rest := f.buffer[f.committed:f.end]
	f.at = f.at - f.committed
	f.end = len(rest)
	f.committed = 0
	f.hashed = 0
	if len(f.buffer)-len(rest) < feedBytes/2 {
		f.buffer = make([]byte, 2*len(f.buffer))
	}
	copy(f.buffer, rest)
	n, err := f.input.Read(f.buffer[f.end:])
	f.end += n
	f.err = err
}

// hashTo adds the buffer's bytes before index to to the hash.
func (f *Feed) hashTo(to int) {
	if f.hash != nil {
		f.hash.Write(f.buffer[f.hashed:to])
	}
	f.hashed = to
}

// Sum returns the hex SHA-256 of the committed bytes. It panics unless the Feed comes from [HashedFeed].
func (f *Feed) Sum() string {
	f.hashTo(f.committed)
	return hex.EncodeToString(f.hash.Sum(nil))
}

// byteOrderMark is the UTF-8 BOM. It is not part of any row and is not copied to the output.
const byteOrderMark = "\xef\xbb\xbf"

// arena allocates small byte slices from large blocks, for data with similar lifetimes.
type arena struct{ free []byte }

// alloc returns n bytes from the current chunk, and starts a new chunk of at least 64 KiB if too few are left.
func (a *arena) alloc(n int) []byte {
	if n > len(a.free) {
		a.free = make([]byte, max(n, 64<<10))
	}
	piece := a.free[:n:n]
	a.free = a.free[n:]
	return piece
}

// clone returns a copy of text in the arena.
func (a *arena) clone(text []byte) []byte {
	kept := a.alloc(len(text))
	copy(kept, text)
	return kept
}
