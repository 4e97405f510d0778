// Package strictjson parses the JSON (RFC 8259) of requests: encryption contexts, and parameters that may hold secrets.
//
// It is stricter than encoding/json, which would keep only the last of two equal names, turn null into an empty string,
// and replace every lone surrogate with U+FFFD. Each of these would map different contexts to the same value. It also
// copies a string only if the string has escapes, and then into memory that the caller can wipe.
//
// Clients read responses with a [Reader], which shares the scanner but is as lenient as encoding/json.
//
// The package does not use encoding/json/jsontext. With that decoder (v1.27.2) behind ParsePairs and [Parser], the same
// inputs gave the same values, but the handler of a BatchEncrypt of 250 items took 13 to 18% more CPU time. Some errors
// also had another offset or reason, both of which the API's messages show.
package strictjson

import (
	"encoding/binary"
	"math/bits"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// The reasons for which input is rejected. Package crypto exports those of ParsePairs under the same names.
const (
	ReasonNotObject     = "not a JSON object"
	ReasonSyntax        = "not valid JSON"
	ReasonNotString     = "a value is not a string"
	ReasonLoneSurrogate = "half of a surrogate pair in an escape"
	ReasonEmptyName     = "an empty name"
	ReasonTrailing      = "text after the object"
	ReasonNotArray      = "not a JSON array"
	ReasonTooMany       = "too many entries"
	ReasonTooDeep       = "nested too deeply"
)

// Error describes why the input was rejected. It contains no part of the input.
type Error struct {
	Reason string // one of the Reason constants
	Offset int    // byte offset in the input
}

// A scanner reads one JSON value from valid UTF-8.
type scanner struct {
	text []byte
	pos  int
	// unescaped holds the decoded form of every string that had escapes, back to back. Decoding never lengthens a
	// string, so the buffer is allocated once and earlier strings never move.
	unescaped []byte
	lenient   bool // accept what encoding/json accepts
}

func (s *scanner) fail(reason string) *Error { return &Error{reason, s.pos} }

// skipWhitespace skips whitespace as RFC 8259 defines it.
func (s *scanner) skipWhitespace() {
	for s.pos < len(s.text) {
		switch s.text[s.pos] {
		case ' ', '\t', '\n', '\r':
			s.pos++
		default:
			return
		}
	}
}

// consume advances past c if c is the next byte, and reports whether it did.
func (s *scanner) consume(c byte) bool {
	if s.pos < len(s.text) && s.text[s.pos] == c {
		s.pos++
		return true
	}
	return false
}

// scanString reads a string whose opening quote is already consumed. If the string has no escapes, the result is a
// subslice of the input.
func (s *scanner) scanString() ([]byte, *Error) {
	start := s.pos
	s.pos += literalPrefixLen(s.text[start:])
	switch {
	case s.consume('"'):
		return s.text[start : s.pos-1], nil
	case s.pos < len(s.text) && s.text[s.pos] == '\\':
		return s.unescape(start)
	}
	return nil, s.fail(ReasonSyntax)
}

// literalPrefixLen returns the number of bytes before the first quote, backslash or control character in text. It scans
// eight bytes at a time.
func literalPrefixLen(text []byte) int {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	i := 0
	for ; i+8 <= len(text); i += 8 {
		w := binary.LittleEndian.Uint64(text[i:])
		// A subtraction sets the high bit of an ASCII byte that is less than the subtrahend, and the XORs turn matching
		// bytes into zero. The borrow can cause false hits in higher bytes, but the lowest hit is exact.
		quote := (w ^ ones*'"') - ones
		backslash := (w ^ ones*'\\') - ones
		control := w - ones*' '
		if hit := (quote | backslash | control) &^ w & highs; hit != 0 {
			return i + bits.TrailingZeros64(hit)/8
		}
	}
	for i < len(text) && text[i] >= ' ' && text[i] != '"' && text[i] != '\\' {
		i++
	}
	return i
}

// unescape continues scanString at the string's first escape. start is the offset of the string's first byte.
func (s *scanner) unescape(start int) ([]byte, *Error) {
	if s.unescaped == nil {
		s.unescaped = make([]byte, 0, len(s.text)-start)
	}
	out := append(s.unescaped[len(s.unescaped):], s.text[start:s.pos]...)
	for s.pos < len(s.text) {
		c := s.text[s.pos]
		switch {
		case c == '"':
			s.pos++
			s.unescaped = s.unescaped[:len(s.unescaped)+len(out)]
			return out, nil
		case c < ' ':
			return nil, s.fail(ReasonSyntax)
		case c != '\\':
			out = append(out, c)
			s.pos++
			continue
		}
		if s.pos+1 == len(s.text) {
			break
		}
		switch e := s.text[s.pos+1]; e {
		case '"', '\\', '/':
			out = append(out, e)
		case 'b':
			out = append(out, '\b')
		case 'f':
			out = append(out, '\f')
		case 'n':
			out = append(out, '\n')
		case 'r':
			out = append(out, '\r')
		case 't':
			out = append(out, '\t')
		case 'u':
			r, err := s.scanCodePoint()
			if err != nil {
				return nil, err
			}
			out = utf8.AppendRune(out, r)
			continue
		default:
			return nil, s.fail(ReasonSyntax)
		}
		s.pos += 2
	}
	return nil, s.fail(ReasonSyntax)
}

// scanCodePoint reads one \uXXXX escape, or two that form a surrogate pair.
func (s *scanner) scanCodePoint() (rune, *Error) {
	first, ok := s.peekCodeUnit()
	if !ok {
		return 0, s.fail(ReasonSyntax)
	}
	if !utf16.IsSurrogate(first) {
		s.pos += 6
		return first, nil
	}
	start := s.pos
	s.pos += 6
	if second, ok := s.peekCodeUnit(); ok {
		if r := utf16.DecodeRune(first, second); r != utf8.RuneError {
			s.pos += 6
			return r, nil
		}
	}
	if s.lenient {
		return utf8.RuneError, nil
	}
	return 0, &Error{ReasonLoneSurrogate, start}
}

// peekCodeUnit returns the UTF-16 code unit of the next \uXXXX escape without consuming it.
func (s *scanner) peekCodeUnit() (rune, bool) {
	if len(s.text)-s.pos < 6 || s.text[s.pos] != '\\' || s.text[s.pos+1] != 'u' {
		return 0, false
	}
	r, err := strconv.ParseUint(string(s.text[s.pos+2:s.pos+6]), 16, 16)
	return rune(r), err == nil
}
