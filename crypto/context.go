package crypto

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"unicode/utf8"
	"unsafe"

	"meridian/crypto/strictjson"
)

// MaxContextBytes is the maximum length of an encryption context's JSON text.
const MaxContextBytes = 8192

// Context is an encryption context: an immutable map from strings to strings that is authenticated with a blob and
// required to decrypt it. The zero value is the empty context, which is the same as no context. Contexts are compared
// byte by byte, without Unicode normalization.
type Context struct {
	// canonical is u32(number of pairs) followed by the pairs, encoded as described at [Blob]. It is empty if there are
	// no pairs, and is never modified.
	canonical []byte
}

// Pair is a name and its value in an encryption context.
type Pair struct {
	Name, Value string
}

// The reasons for which an encryption context is rejected.
const (
	ReasonTooLong   = "longer than 8192 bytes"
	ReasonNotUTF8   = "holds bytes that are not UTF-8"
	ReasonSyntax    = strictjson.ReasonSyntax
	ReasonEmptyName = strictjson.ReasonEmptyName
	ReasonDuplicate = "a name is given twice"
	ReasonTrailing  = strictjson.ReasonTrailing
)

// ContextError reports why an encryption context was rejected. It contains no part of the context.
type ContextError struct {
	Reason string // one of the Reason constants
	Offset int    // byte offset of the error in the JSON text, or -1 if it has no single position
}

// Error implements error.
func (e *ContextError) Error() string {
	if e.Offset < 0 {
		return "crypto: invalid encryption context: " + e.Reason
	}
	return fmt.Sprintf("crypto: invalid encryption context: %s, at byte %d", e.Reason, e.Offset)
}

// ParseContext parses an encryption context from a JSON object whose values are all strings. Field order, whitespace
// and escapes do not affect the result. Empty input is the empty context. Every error is a [*ContextError].
func ParseContext(text []byte) (Context, error) { return ParseContextInto(newBuffer, text) }

func newBuffer(n int) []byte { return make([]byte, 0, n) }

// ParseContextInto is like [ParseContext], but stores the context in the memory that buffer returns: an empty slice
// with capacity n. The context is valid until that memory is modified.
func ParseContextInto(buffer func(n int) []byte, text []byte) (Context, error) {
	if len(text) == 0 {
		return Context{}, nil
	}
	if len(text) > MaxContextBytes {
		return Context{}, &ContextError{ReasonTooLong, -1}
	}
	if !utf8.Valid(text) {
		return Context{}, &ContextError{ReasonNotUTF8, -1}
	}
	var buf [16]strictjson.Pair
	pairs, err := strictjson.ParsePairs(buf[:0], text)
	if err != nil {
		return Context{}, &ContextError{err.Reason, err.Offset}
	}
	return canonicalContext(buffer, pairs)
}

// NewContext builds an encryption context from a list of pairs, under the same rules as [ParseContext]. The size limit
// applies to the equivalent JSON text without whitespace or escapes.
func NewContext(pairs []Pair) (Context, error) {
	size := 1
	for _, p := range pairs {
		size += len(`"":"",`) + len(p.Name) + len(p.Value)
	}
	if len(pairs) > 0 && size > MaxContextBytes {
		return Context{}, &ContextError{ReasonTooLong, -1}
	}
	var buf [16]strictjson.Pair
	list := buf[:0]
	for _, p := range pairs {
		if p.Name == "" {
			return Context{}, &ContextError{ReasonEmptyName, -1}
		}
		if !utf8.ValidString(p.Name) || !utf8.ValidString(p.Value) {
			return Context{}, &ContextError{ReasonNotUTF8, -1}
		}
		list = append(list, strictjson.Pair{Name: []byte(p.Name), Value: []byte(p.Value)})
	}
	return canonicalContext(newBuffer, list)
}

// ParseCanonicalContext parses and validates the output of [Context.Canonical]. The result refers to b, which must not
// be modified while the result is in use. Every error is a [*ContextError].
func ParseCanonicalContext(b []byte) (Context, error) {
	if len(b) == 0 {
		return Context{}, nil
	}
	reject := func(reason string) (Context, error) { return Context{}, &ContextError{reason, -1} }
	if len(b) < 4 || binary.BigEndian.Uint32(b) == 0 {
		return reject(ReasonSyntax)
	}
	rest := b[4:]
	size := 1
	var name, value, last []byte
	for i := range binary.BigEndian.Uint32(b) {
		var nameOK, valueOK bool
		name, rest, nameOK = cutLengthPrefixed(rest)
		value, rest, valueOK = cutLengthPrefixed(rest)
		size += len(`"":"",`) + len(name) + len(value)
		switch {
		case !nameOK || !valueOK:
			return reject(ReasonSyntax)
		case size > MaxContextBytes:
			return reject(ReasonTooLong)
		case len(name) == 0:
			return reject(ReasonEmptyName)
		case !utf8.Valid(name) || !utf8.Valid(value):
			return reject(ReasonNotUTF8)
		case i > 0 && bytes.Compare(last, name) >= 0:
			return reject(ReasonDuplicate) // also for names that are out of order
		}
		last = name
	}
	if len(rest) > 0 {
		return reject(ReasonTrailing)
	}
	return Context{canonical: b}, nil
}

// cutLengthPrefixed splits a byte string with a u32 length prefix off the start of b.
func cutLengthPrefixed(b []byte) (text, rest []byte, ok bool) {
	if len(b) < 4 || uint64(binary.BigEndian.Uint32(b)) > uint64(len(b)-4) {
		return nil, b, false
	}
	end := 4 + int(binary.BigEndian.Uint32(b))
	return b[4:end], b[end:], true
}

// Canonical returns the context's unique encoding: u32(number of pairs) followed by the pairs, as described at [Blob].
// It is empty for the empty context. The result is shared and must not be modified.
func (c Context) Canonical() []byte { return c.canonical }

// Value returns the value of a name, and whether the name is present. The result is shared and must not be modified.
func (c Context) Value(name string) (value []byte, ok bool) {
	for rest := c.canonical[min(4, len(c.canonical)):]; len(rest) > 0; {
		var found []byte
		found, rest, _ = cutLengthPrefixed(rest)
		value, rest, _ = cutLengthPrefixed(rest)
		if string(found) == name {
			return value, true
		}
	}
	return nil, false
}

// Encoded yields each name together with its pair in the encoding described at [Blob]. Both refer to the context's
// memory and must not be modified or retained.
func (c Context) Encoded() iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for pair := c.canonical[min(4, len(c.canonical)):]; len(pair) > 0; {
			name, rest, _ := cutLengthPrefixed(pair)
			_, rest, _ = cutLengthPrefixed(rest)
			if !yield(unsafe.String(&name[0], len(name)), pair[:len(pair)-len(rest)]) { // names are never empty
				return
			}
			pair = rest
		}
	}
}

// Empty reports whether the context has no pairs.
func (c Context) Empty() bool { return len(c.canonical) == 0 }

// Equal reports whether two contexts have the same pairs.
func (c Context) Equal(other Context) bool { return bytes.Equal(c.canonical, other.canonical) }

// Pairs returns the pairs, sorted by the bytes of their names.
func (c Context) Pairs() []Pair {
	if c.Empty() {
		return nil
	}
	pairs := make([]Pair, binary.BigEndian.Uint32(c.canonical))
	rest := c.canonical[4:]
	for i := range pairs {
		var name, value []byte
		name, rest, _ = cutLengthPrefixed(rest)
		value, rest, _ = cutLengthPrefixed(rest)
		pairs[i] = Pair{string(name), string(value)}
	}
	return pairs
}

// appendTo appends the context's part of a blob's AAD. Unlike Canonical, it encodes the empty context as u32(0).
func (c Context) appendTo(dst []byte) []byte {
	if c.Empty() {
		return append(dst, 0, 0, 0, 0)
	}
	return append(dst, c.canonical...)
}

// canonicalContext sorts the pairs by name in place, rejects duplicate names, and encodes the pairs as a Context.
func canonicalContext(buffer func(n int) []byte, pairs []strictjson.Pair) (Context, error) {
	if len(pairs) == 0 {
		return Context{}, nil
	}

	slices.SortFunc(pairs, func(a, b strictjson.Pair) int { return bytes.Compare(a.Name, b.Name) })
	size := 4
	for i, p := range pairs {
		if i > 0 && string(pairs[i-1].Name) == string(p.Name) {
			return Context{}, &ContextError{ReasonDuplicate, -1}
		}

		size += 8 + len(p.Name) + len(p.Value)
	}

	b := binary.BigEndian.AppendUint32(buffer(size), uint32(len(pairs)))
	for _, p := range pairs {
		b = binary.BigEndian.AppendUint32(b, uint32(len(p.Name)))
		b = append(b, p.Name...)
		b = binary.BigEndian.AppendUint32(b, uint32(len(p.Value)))
		b = append(b, p.Value...)
	}

	return Context{canonical: b}, nil
}
