package wire

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"unicode/utf8"
)

// MaxParams limits the number of parameters in a request.
const MaxParams = 256

// decodeParams decodes a query or form and appends its parameters to x.Params. It splits text at each & and each pair
// at its first =. A semicolon is an ordinary byte, and empty pairs are skipped. x.decoded must have spare capacity for
// len(text) bytes, which is enough because decoding never lengthens text.
func (x *Request) decodeParams(text []byte, form bool) *Error {
	for len(text) > 0 {
		var pair []byte
		if i := bytes.IndexByte(text, '&'); i >= 0 {
			pair = text[:i]
			text = text[i+1:]
		} else {
			pair = text
			text = nil
		}
		if len(pair) == 0 {
			continue
		}
		if len(x.Params) == MaxParams {
			return Malformed("it has more than 256 parameters")
		}
		name := pair
		value := pair[len(pair):]
		if i := bytes.IndexByte(pair, '='); i >= 0 {
			name = pair[:i]
			value = pair[i+1:]
		}
		p := Param{Form: form}
		var ok bool
		p.Name, ok = x.unescape(name)
		if !ok {
			return Malformed("a parameter name has an invalid escape or is not UTF-8")
		}
		p.Value, ok = x.unescape(value)
		if !ok {
			return Malformed("the value of " + Truncate(p.Name) + " has an invalid escape or is not UTF-8")
		}
		x.Params = append(x.Params, p)
	}
	return nil
}

// unescape percent-decodes s, with + as a space, onto the end of x.decoded. The result shares that buffer's memory. It
// returns false if s has an invalid escape or does not decode to UTF-8.
func (x *Request) unescape(s []byte) (string, bool) {
	start := len(x.decoded)
	out := x.decoded[start : start+len(s)]
	n, ok := percentDecode(out, s)
	clear(out[n:min(n+8, len(out))]) // Wipe would not reach these bytes
	x.decoded = x.decoded[:start+n]
	return UnsafeString(out[:n]), ok && utf8.Valid(out[:n])
}

// percentDecode decodes s into out, which must be as long as s, up to the first invalid escape. It returns the decoded
// length. It copies eight bytes at a time, so it may overwrite as many bytes after that length.
func percentDecode(out, s []byte) (n int, ok bool) {
	for i := 0; i < len(s); n++ {
		for i+8 < len(s) && s[i] != '%' {
			w := binary.LittleEndian.Uint64(s[i:])
			binary.LittleEndian.PutUint64(out[n:], w)
			literal := unescapedPrefixLen(w)
			i += literal
			n += literal
			if literal < 8 {
				break
			}
		}
		switch s[i] {
		case '%':
			if i+2 >= len(s) || unhex[s[i+1]]|unhex[s[i+2]] > 15 {
				return n, false
			}
			out[n] = unhex[s[i+1]]<<4 | unhex[s[i+2]]
			i += 3
		case '+':
			out[n] = ' '
			i++
		default:
			out[n] = s[i]
			i++
		}
	}
	return n, true
}

// unescapedPrefixLen returns the number of bytes before the first % or + in eight little-endian bytes.
func unescapedPrefixLen(w uint64) int {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	// The XORs turn each matching byte into zero, and subtracting one from a zero byte sets its high bit. The borrow
	// can cause false hits in higher bytes, but the lowest hit is exact.
	percent := (w ^ ones*'%') - ones
	plus := (w ^ ones*'+') - ones
	return bits.TrailingZeros64((percent|plus)&^w&highs) / 8
}

// unhex maps a hex digit to its value, and every other byte to 0xff.
var unhex = func() (t [256]byte) {
	for i := range t {
		t[i] = 0xff
	}
	for i := range byte(10) {
		t['0'+i] = i
	}
	for i := range byte(6) {
		t['a'+i] = 10 + i
		t['A'+i] = 10 + i
	}
	return t
}()

// sortParams sorts the parameters by name and rejects duplicate names.
func (x *Request) sortParams() *Error {
	name, found := x.Params.Sort()
	if found {
		return Malformed("parameter " + Truncate(name) + " is given twice")
	}
	return nil
}

// maxEchoedBytes limits how much of a client-supplied name or value an error message repeats.
const maxEchoedBytes = 64

// Truncate makes client-supplied text short enough to repeat in a message. It cuts text of more than 64 bytes at a
// character boundary and appends "…". It does not escape anything, and returns shorter text without copying it.
func Truncate(text string) string {
	if len(text) <= maxEchoedBytes {
		return text
	}
	cut := maxEchoedBytes
	for cut > 0 && !utf8.RuneStart(text[cut]) {
		cut--
	}
	return text[:cut] + "…"
}
