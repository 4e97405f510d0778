package rowfile

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"
	"unsafe"

	"meridian/crypto/strictjson"
)

// jsonField is one field of a JSON object, with its position in the line.
type jsonField struct {
	name  []byte // decoded
	value []byte // raw JSON, without surrounding whitespace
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
	isObject := strictjson.SplitObject(line, func(name []byte, from, to int) {
		o.fields = append(o.fields, jsonField{name: name, value: line[from:to], from: from, to: to})
	})
	if !isObject {
		if json.Valid(line) {
			return notObject
		}
		return notJSON
	}
	o.end = bytes.LastIndexByte(line, '}')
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
			seen[unsafe.String(unsafe.SliceData(m.name), len(m.name))] = true // no copy, as the map ends here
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

// text returns the decoded value if it is a string.
func (m jsonField) text() (text []byte, ok bool) {
	if m.value[0] != '"' {
		return nil, false
	}
	if bytes.IndexByte(m.value, '\\') < 0 && utf8.Valid(m.value) {
		return m.value[1 : len(m.value)-1], true
	}
	var decoded string
	if json.Unmarshal(m.value, &decoded) != nil {
		return nil, false
	}
	return []byte(decoded), true
}
