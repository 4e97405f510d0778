package strictjson

import "bytes"

// MaxDepth limits how deeply objects and arrays may be nested, counting the outermost one.
const MaxDepth = 8

// Kind is the JSON type of a value.
type Kind uint8

// The JSON types.
const (
	Null Kind = iota
	Boolean
	Number
	String
	Object
	Array
)

// Field is a field of an object or, without a name, an element of an array.
type Field struct {
	Name []byte
	Kind Kind
	// Value is the decoded text of a string. For every other kind it is the JSON text, whose syntax has been checked.
	Value []byte
}

// A Parser splits objects and arrays into their fields and elements. Its input must be valid UTF-8, and its results
// refer to the memory of the input and of Buffer.
type Parser struct {
	// Limit is the maximum number of fields or elements in the outermost value.
	Limit int
	// Buffer returns an empty slice with capacity n, which receives the strings that have escapes. A call of Object or
	// Array uses it at most once.
	Buffer func(n int) []byte
}

// Object appends the fields of the object in text to dst, in input order and including duplicates.
func (p Parser) Object(dst []Field, text []byte) ([]Field, *Error) {
	return p.split(dst, text, '{', ReasonNotObject)
}

// Array appends the elements of the array in text to dst.
func (p Parser) Array(dst []Field, text []byte) ([]Field, *Error) {
	return p.split(dst, text, '[', ReasonNotArray)
}

// split reads the whole input as one object or array, depending on opening.
func (p Parser) split(dst []Field, text []byte, opening byte, wrongKind string) ([]Field, *Error) {
	s := scanner{text: text}
	if bytes.IndexByte(text, '\\') >= 0 {
		s.unescaped = p.Buffer(len(text))
	}
	s.skipWhitespace()
	if !s.consume(opening) {
		return nil, s.fail(wrongKind)
	}
	for count := 0; ; count++ {
		field, found, err := s.scanEntry(opening, count == 0, 1)
		if err != nil {
			return nil, err
		}
		if !found {
			break
		}
		if count == p.Limit {
			return nil, s.fail(ReasonTooMany)
		}
		dst = append(dst, field)
	}
	s.skipWhitespace()
	if s.pos < len(s.text) {
		return nil, s.fail(ReasonSyntax)
	}
	return dst, nil
}

// scanEntry reads the next field or element of the object or array that began with opening. At the end it consumes the
// closing bracket, and found is false. depth counts the enclosing objects and arrays.
func (s *scanner) scanEntry(opening byte, first bool, depth int) (field Field, found bool, err *Error) {
	closing := byte(']')
	if opening == '{' {
		closing = '}'
	}
	s.skipWhitespace()
	if s.consume(closing) {
		return field, false, nil
	}
	if !first && !s.consume(',') {
		return field, false, s.fail(ReasonSyntax)
	}
	if opening == '{' {
		field.Name, err = s.scanName()
		if err != nil {
			return field, false, err
		}
	}
	s.skipWhitespace()
	field.Kind, field.Value, err = s.scanValue(depth)
	return field, true, err
}

// scanName reads a field's name and the colon after it.
func (s *scanner) scanName() ([]byte, *Error) {
	s.skipWhitespace()
	if !s.consume('"') {
		return nil, s.fail(ReasonSyntax)
	}
	name, err := s.scanString()
	if err != nil {
		return nil, err
	}
	s.skipWhitespace()
	if !s.consume(':') {
		return nil, s.fail(ReasonSyntax)
	}
	return name, nil
}

// scanValue reads any value, and returns it as described at [Field].
func (s *scanner) scanValue(depth int) (kind Kind, value []byte, err *Error) {
	start := s.pos
	switch {
	case s.consume('"'):
		value, err = s.scanString()
		return String, value, err
	case s.consume('{'):
		kind = Object
		err = s.skipEntries('{', depth+1)
	case s.consume('['):
		kind = Array
		err = s.skipEntries('[', depth+1)
	case s.consumeWord("true"), s.consumeWord("false"):
		kind = Boolean
	case s.consumeWord("null"):
		kind = Null
	default:
		kind = Number
		err = s.skipNumber()
	}
	return kind, s.text[start:s.pos], err
}

// skipEntries checks the rest of a nested object or array.
func (s *scanner) skipEntries(opening byte, depth int) *Error {
	if depth > MaxDepth && !s.lenient || depth > maxLenientDepth {
		return s.fail(ReasonTooDeep)
	}
	for first := true; ; first = false {
		_, found, err := s.scanEntry(opening, first, depth)
		if err != nil || !found {
			return err
		}
	}
}

func (s *scanner) consumeWord(word string) bool {
	found := bytes.HasPrefix(s.text[s.pos:], []byte(word))
	if found {
		s.pos += len(word)
	}
	return found
}

// skipNumber checks a number: an optional minus, an integer without leading zeros, a fraction and an exponent.
func (s *scanner) skipNumber() *Error {
	s.consume('-')
	valid := s.consume('0') || s.consumeDigits()
	if valid && s.consume('.') {
		valid = s.consumeDigits()
	}
	if valid && (s.consume('e') || s.consume('E')) {
		if !s.consume('+') {
			s.consume('-')
		}
		valid = s.consumeDigits()
	}
	if !valid {
		return s.fail(ReasonSyntax)
	}
	return nil
}

// consumeDigits advances past all decimal digits, and reports whether there was one.
func (s *scanner) consumeDigits() bool {
	start := s.pos
	for s.pos < len(s.text) && '0' <= s.text[s.pos] && s.text[s.pos] <= '9' {
		s.pos++
	}
	return s.pos > start
}
