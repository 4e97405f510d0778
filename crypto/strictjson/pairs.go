package strictjson

import "bytes"

// Pair is a field of the object, with its escapes decoded.
type Pair struct {
	Name, Value []byte
}

// ParsePairs parses an object whose values are all strings, such as an encryption context. It appends the fields to
// dst, in input order and including duplicates. text must be valid UTF-8. The pairs may refer to its memory.
func ParsePairs(dst []Pair, text []byte) ([]Pair, *Error) {
	s := scanner{text: text}
	return s.scanPairs(dst)
}

// scanPairs reads the whole input as one object and appends its fields to pairs, in input order.
func (s *scanner) scanPairs(pairs []Pair) ([]Pair, *Error) {
	s.skipWhitespace()
	if !s.consume('{') {
		return nil, s.fail(ReasonNotObject)
	}
	s.skipWhitespace()
	if !s.consume('}') {
		for {
			p, err := s.scanPair()
			if err != nil {
				return nil, err
			}
			pairs = append(pairs, p)
			s.skipWhitespace()
			if s.consume('}') {
				break
			}
			if !s.consume(',') {
				return nil, s.fail(ReasonSyntax)
			}
			s.skipWhitespace()
		}
	}
	s.skipWhitespace()
	if s.pos < len(s.text) {
		return nil, s.fail(ReasonTrailing)
	}
	return pairs, nil
}

// scanPair reads a name, a colon and a string value.
func (s *scanner) scanPair() (p Pair, err *Error) {
	if !s.consume('"') {
		return p, s.fail(ReasonSyntax)
	}
	start := s.pos
	p.Name, err = s.scanString()
	if err != nil {
		return p, err
	}
	if len(p.Name) == 0 {
		return p, &Error{ReasonEmptyName, start}
	}
	s.skipWhitespace()
	if !s.consume(':') {
		return p, s.fail(ReasonSyntax)
	}
	s.skipWhitespace()
	if !s.consume('"') {
		if s.pos < len(s.text) && bytes.IndexByte([]byte("{[tfn-0123456789"), s.text[s.pos]) >= 0 {
			return p, s.fail(ReasonNotString)
		}
		return p, s.fail(ReasonSyntax)
	}
	p.Value, err = s.scanString()
	return p, err
}
