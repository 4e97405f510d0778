package rowfile

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
)

// jsonField is one field of a JSON object, with its position in the line.
type jsonField struct {
	name  []byte // decoded
	value []byte // raw JSON, without surrounding whitespace
	plain bool   // the value is an ASCII string without escapes
	from  int    // start and end of the value in the line
	to    int
}

// object holds the top-level fields of a JSON object.
type object struct {
	fields []jsonField
	end    int // index of the closing brace
}

const (
	notJSON        = "the row is not valid JSON"
	notObject      = "the row is not a JSON object"
	duplicateField = "the row has a duplicate JSON field"
)

// split finds the fields of a JSON object in one pass, without modifying the line. It returns a reason if the line is
// not exactly one object, or if it has a duplicate name, which would be ambiguous. The fields are valid until the next
// call.
func (o *object) split(line []byte) (reason string) {
	o.fields = o.fields[:0]
	s := jsonScanner{text: line}
	s.skipSpace()
	if !s.accept('{') {
		if json.Valid(line) {
			return notObject
		}
		return notJSON
	}
	for s.skipSpace(); !s.accept('}'); s.skipSpace() {
		if len(o.fields) > 0 {
			if !s.accept(',') {
				return notJSON
			}
			s.skipSpace()
		}
		m, ok := s.field()
		if !ok {
			return notJSON
		}
		o.fields = append(o.fields, m)
	}
	o.end = s.at - 1
	s.skipSpace()
	if s.at != len(line) {
		return notJSON
	}
	if o.hasDuplicateName() {
		return duplicateField
	}
	return ""
}

// hasDuplicateName reports whether two fields have the same name.
func (o *object) hasDuplicateName() bool {
	if len(o.fields) > 32 {
		seen := make(map[string]bool, len(o.fields))
		for _, m := range o.fields {
			seen[string(m.name)] = true
		}
		return len(seen) < len(o.fields)
	}
	for i, m := range o.fields {
		for _, other := range o.fields[:i] {
			if bytes.Equal(m.name, other.name) {
				return true
			}
		}
	}
	return false
}

// jsonScanner finds where the names and values of a JSON object end. It leaves the validation of anything but plain
// strings to encoding/json.
type jsonScanner struct {
	text []byte
	at   int
}

// maxDepth is the nesting limit of encoding/json.
const maxDepth = 10_000

// skipSpace consumes whitespace.
func (s *jsonScanner) skipSpace() {
	for s.at < len(s.text) {
		switch s.text[s.at] {
		case ' ', '\t', '\r', '\n':
			s.at++
		default:
			return
		}
	}
}

// accept consumes the next byte if it is b.
func (s *jsonScanner) accept(b byte) bool {
	if s.at < len(s.text) && s.text[s.at] == b {
		s.at++
		return true
	}
	return false
}

// field consumes a name, a colon and a value.
func (s *jsonScanner) field() (m jsonField, ok bool) {
	from := s.at
	plain, ok := s.string()
	if !ok {
		return m, false
	}
	m.name = s.text[from+1 : s.at-1]
	if !plain {
		var name string
		if json.Unmarshal(s.text[from:s.at], &name) != nil {
			return m, false
		}
		m.name = []byte(name)
	}
	s.skipSpace()
	if !s.accept(':') {
		return m, false
	}
	s.skipSpace()
	m.from = s.at
	if s.at < len(s.text) && s.text[s.at] == '"' {
		m.plain, ok = s.string()
	} else {
		ok = s.value()
	}
	if !ok {
		return m, false
	}
	m.to = s.at
	m.value = s.text[m.from:m.to]
	return m, m.plain || json.Valid(m.value)
}

// value consumes a value other than a string, up to the delimiter that follows it.
func (s *jsonScanner) value() bool {
	for depth := 1; s.at < len(s.text); s.at++ {
		switch s.text[s.at] {
		case '"':
			if _, ok := s.string(); !ok {
				return false
			}
			s.at--
		case '{', '[':
			depth++
			if depth > maxDepth {
				return false
			}
		case '}', ']':
			depth--
			if depth == 0 {
				return true
			}
		case ',', ' ', '\t', '\r', '\n':
			if depth == 1 {
				return true
			}
		}
	}
	return false
}

// string consumes a quoted string. plain is true if it is ASCII without escapes, and so needs no decoding.
func (s *jsonScanner) string() (plain, ok bool) {
	if !s.accept('"') {
		return false, false
	}
	plain = true
	for i := s.at + plainPrefixLen(s.text[s.at:]); i < len(s.text); i++ {
		switch b := s.text[i]; {
		case b == '"':
			s.at = i + 1
			return plain, true
		case b < ' ':
			return false, false
		case b == '\\':
			plain = false
			i++
		case b >= 0x80:
			plain = false
		}
	}
	return false, false
}

// plainPrefixLen returns the length of a prefix of text that is ASCII without quotes, backslashes or control
// characters. It tests eight bytes at a time, so the result is a multiple of eight.
func plainPrefixLen(text []byte) (n int) {
	const each, high = 0x0101010101010101, 0x8080808080808080
	for ; len(text)-n >= 8; n += 8 {
		w := binary.LittleEndian.Uint64(text[n:])
		quote := w ^ ('"' * each)
		backslash := w ^ ('\\' * each)
		// A high bit is set if any byte is below a space, is a quote or a backslash, or is not ASCII.
		if ((w-' '*each)|(quote-each)|(backslash-each)|w)&high != 0 {
			return n
		}
	}
	return n
}

// text returns the decoded value if it is a string.
func (m jsonField) text() (text []byte, ok bool) {
	if m.plain {
		return m.value[1 : len(m.value)-1], true
	}
	var decoded string
	if m.value[0] != '"' || json.Unmarshal(m.value, &decoded) != nil {
		return nil, false
	}
	return []byte(decoded), true
}
