package strictjson

import (
	"fmt"
	"unicode/utf8"
)

// maxLenientDepth replaces MaxDepth for a Reader. It is the limit of encoding/json.
const maxLenientDepth = 10_000

// A Reader reads a response in one pass. Unlike a Parser, it accepts the same input as encoding/json, and likewise
// replaces invalid UTF-8 and lone surrogates with U+FFFD. Each function that the caller passes must read exactly one
// value, or fail.
type Reader struct {
	s     scanner
	depth int
}

// Read calls value to read the only value in text. It then wipes its own copies of the text, so the caller must not
// keep the slices that the Reader returns.
func Read(text []byte, value func(*Reader) error) error {
	if !utf8.Valid(text) {
		text = replaceInvalidUTF8(text)
		defer clear(text)
	}
	r := &Reader{s: scanner{text: text, lenient: true}}
	defer func() { clear(r.s.unescaped[:cap(r.s.unescaped)]) }()
	r.s.skipWhitespace()
	if err := value(r); err != nil {
		return err
	}
	r.s.skipWhitespace()
	if r.s.pos < len(text) {
		return describe(r.s.fail(ReasonSyntax))
	}
	return nil
}

// replaceInvalidUTF8 makes exactly one copy of text, with U+FFFD for each invalid byte.
func replaceInvalidUTF8(text []byte) []byte {
	valid := make([]byte, 0, len("\uFFFD")*len(text))
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		valid = utf8.AppendRune(valid, r)
		text = text[size:]
	}
	return valid
}

func describe(err *Error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s at byte %d", err.Reason, err.Offset)
}

// StartsWith reports whether the next value starts with c, such as a quote or a bracket. It reads nothing.
func (r *Reader) StartsWith(c byte) bool { return r.s.pos < len(r.s.text) && r.s.text[r.s.pos] == c }

// Null reads the next value if it is null, and reports whether it was.
func (r *Reader) Null() bool { return r.StartsWith('n') && r.s.consumeWord("null") }

// Text reads a string, and decodes its escapes.
func (r *Reader) Text() ([]byte, error) {
	if !r.s.consume('"') {
		return nil, describe(r.s.fail(ReasonNotString))
	}
	text, err := r.s.scanString()
	return text, describe(err)
}

// Skip reads any value, and checks only its syntax.
func (r *Reader) Skip() error {
	_, _, err := r.s.scanValue(r.depth)
	return describe(err)
}

// Raw is like Skip, and returns the value's JSON text.
func (r *Reader) Raw() ([]byte, error) {
	start := r.s.pos
	err := r.Skip()
	return r.s.text[start:r.s.pos], err
}

// Object reads an object, and calls field to read the value of each field that is not null.
func (r *Reader) Object(field func(name []byte) error) error {
	if !r.s.consume('{') {
		return describe(r.s.fail(ReasonNotObject))
	}
	return r.entries('}', func() error {
		name, err := r.s.scanName()
		r.s.skipWhitespace()
		if err != nil || r.Null() {
			return describe(err)
		}
		return field(name)
	})
}

// Array reads an array, and calls element to read each element.
func (r *Reader) Array(element func() error) error {
	if !r.s.consume('[') {
		return describe(r.s.fail(ReasonNotArray))
	}
	return r.entries(']', element)
}

func (r *Reader) entries(closing byte, entry func() error) error {
	r.depth++
	if r.depth > maxLenientDepth {
		return describe(r.s.fail(ReasonTooDeep))
	}
	r.s.skipWhitespace()
	for first := true; !r.s.consume(closing); first = false {
		if !first && !r.s.consume(',') {
			return describe(r.s.fail(ReasonSyntax))
		}
		r.s.skipWhitespace()
		if err := entry(); err != nil {
			return err
		}
		r.s.skipWhitespace()
	}
	r.depth--
	return nil
}

// SplitObject calls field with the decoded name of each field of the only object in text, and with the offsets at which
// its value starts and ends. It accepts the same objects as encoding/json, and reports whether text is one. Unlike
// Read, it includes null fields, and wipes nothing.
func SplitObject(text []byte, field func(name []byte, from, to int)) bool {
	r := Reader{s: scanner{text: text, lenient: true}}
	r.s.skipWhitespace()
	if !r.s.consume('{') {
		return false
	}
	err := r.entries('}', func() error {
		name, invalid := r.s.scanName()
		if invalid != nil {
			return describe(invalid)
		}
		if !utf8.Valid(name) {
			name = replaceInvalidUTF8(name)
		}
		r.s.skipWhitespace()
		from := r.s.pos
		if err := r.Skip(); err != nil {
			return err
		}
		field(name, from, r.s.pos)
		return nil
	})
	r.s.skipWhitespace()
	return err == nil && r.s.pos == len(text)
}
