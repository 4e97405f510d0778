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
	out := x.decoded
	defer func() { x.decoded = out }()
	for len(s) > 0 {
		n := unescapedPrefixLen(s)
		out = append(out, s[:n]...)
		s = s[n:]
		if len(s) == 0 {
			break
		}
		if s[0] == '+' {
			out = append(out, ' ')
			s = s[1:]
			continue
		}
		if len(s) < 3 {
			return "", false
		}
		high := unhex[s[1]]
		low := unhex[s[2]]
		if high|low > 15 {
			return "", false
		}
		out = append(out, high<<4|low)
		s = s[3:]
	}
	text := out[start:]
	return UnsafeString(text), utf8.Valid(text)
}

// unescapedPrefixLen returns the number of bytes before the first % or + in s. It scans eight bytes at a time.
func unescapedPrefixLen(s []byte) int {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	i := 0
	for ; i+8 <= len(s); i += 8 {
		w := binary.LittleEndian.Uint64(s[i:])
		percent := w ^ (ones * '%')
		plus := w ^ (ones * '+')
		// The XOR turned each matching byte into zero, and subtracting one from a zero byte sets its high bit. The
		// borrow can cause false hits in higher bytes, but the lowest hit is exact.
		if hit := ((percent - ones) &^ percent & highs) | ((plus - ones) &^ plus & highs); hit != 0 {
			return i + bits.TrailingZeros64(hit)/8
		}
	}
	for ; i < len(s); i++ {
		if s[i] == '%' || s[i] == '+' {
			return i
		}
	}
	return i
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
