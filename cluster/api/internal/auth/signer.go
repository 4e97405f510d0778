package auth

import (
	"encoding/hex"
	"fmt"
	"hash"
)

// isUnreserved reports whether percent-encoding leaves a byte unchanged (RFC 3986 §2.3).
func isUnreserved(c byte) bool {
	alphanumeric := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
	return alphanumeric || c == '-' || c == '_' || c == '.' || c == '~'
}

// An escapeTable has the encoded form of each byte, padded with zeros, and its length.
type escapeTable struct {
	text   [256][8]byte
	length [256]uint8
}

func newEscapeTable(prefix string) *escapeTable {
	t := new(escapeTable)
	for c := range len(t.text) {
		encoded := fmt.Sprintf("%s%02X", prefix, c)
		if isUnreserved(byte(c)) {
			encoded = string(rune(c))
		}
		t.length[c] = uint8(copy(t.text[c][:], encoded))
	}
	return t
}

var (
	escapedOnce  = newEscapeTable("%")
	escapedTwice = newEscapeTable("%25")
)

// signer streams a request's string to sign into a hash. It buffers the output so that the hash gets large writes.
// Signers are pooled, and are wiped after use because the string may contain a plaintext.
type signer struct {
	hash      hash.Hash // the destination, or nil to collect the output in text
	digest    hash.Hash // SHA-256, for the canonical request of V3
	n         int       // number of buffered bytes
	highWater int       // the greatest n since the last wipe
	buf       [4096]byte
	sum       [64]byte // scratch space for a MAC or hash
	text      []byte   // the collected output, for an error response
	written   int      // number of bytes flushed since begin
}

// begin starts a new string that is written to h. If h is nil, the string is collected in e.text.
func (e *signer) begin(h hash.Hash) {
	e.hash = h
	e.n = 0
	e.written = 0
	e.text = nil
}

// flush writes the buffered bytes to the destination.
func (e *signer) flush() {
	e.highWater = max(e.highWater, e.n)
	e.written = e.written + e.n
	if e.hash == nil {
		e.text = append(e.text, e.buf[:e.n]...)
	} else {
		e.hash.Write(e.buf[:e.n])
	}
	e.n = 0
}

// wipe zeroes the part of the buffer that was used and resets the signer. It drops e.text without zeroing it.
func (e *signer) wipe() {
	clear(e.buf[:max(e.highWater, e.n)])
	e.hash = nil
	e.text = nil
	e.n = 0
	e.highWater = 0
}

// writeRaw writes s unchanged.
func (e *signer) writeRaw(s string) {
	for len(s) > 0 {
		if e.n == len(e.buf) {
			e.flush()
		}
		n := copy(e.buf[e.n:], s)
		e.n += n
		s = s[n:]
	}
}

// writeHex writes b in lower-case hex. b must be at most half as long as the buffer.
func (e *signer) writeHex(b []byte) {
	if e.n+2*len(b) > len(e.buf) {
		e.flush()
	}
	e.n += hex.Encode(e.buf[e.n:], b)
}

// writeEscaped writes s percent-encoded, with upper-case hex digits.
func (e *signer) writeEscaped(s string) { e.encode(s, escapedOnce) }

// writeEscapedTwice writes s percent-encoded twice, so that each percent sign of the first pass becomes %25.
func (e *signer) writeEscapedTwice(s string) { e.encode(s, escapedTwice) }

// encode writes each byte of s in its encoded form. Base64 and JSON mix reserved and unreserved bytes unpredictably, so
// the loop does not branch on them.
func (e *signer) encode(s string, table *escapeTable) {
	const width = len(table.text[0])
	for len(s) > 0 {
		if len(e.buf)-e.n < len(e.buf)/4 {
			e.flush()
		}
		part := s[:min(len(s), (len(e.buf)-e.n)/width)]
		n := e.n
		for _, c := range []byte(part) {
			*(*[width]byte)(e.buf[n:]) = table.text[c]
			n += int(table.length[c])
		}
		e.n = n
		s = s[len(part):]
	}
}
