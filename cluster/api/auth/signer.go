package auth

import (
	"encoding/hex"
	"hash"
)

// unreserved is true for the bytes that percent-encoding leaves unchanged: A-Z a-z 0-9 - _ . ~ (RFC 3986 §2.3).
var unreserved = func() (t [256]bool) {
	for c := range t {
		alphanumeric := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
		t[c] = alphanumeric || c == '-' || c == '_' || c == '.' || c == '~'
	}
	return t
}()

const hexUpper = "0123456789ABCDEF"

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
func (e *signer) writeEscaped(s string) { e.encode(s, "%") }

// writeEscapedTwice writes s percent-encoded twice, so that each percent sign of the first pass becomes %25.
func (e *signer) writeEscapedTwice(s string) { e.encode(s, "%25") }

// encode writes s, replacing each reserved byte with escapePrefix and two hex digits. It copies runs of unreserved
// bytes in one step.
func (e *signer) encode(s, escapePrefix string) {
	const longest = len("%25XX")
	for i := 0; i < len(s); {
		start := i
		for i < len(s) && unreserved[s[i]] {
			i++
		}
		if i > start {
			e.writeRaw(s[start:i])
		}
		for i < len(s) && !unreserved[s[i]] {
			if e.n+longest > len(e.buf) {
				e.flush()
			}
			e.n += copy(e.buf[e.n:], escapePrefix)
			e.buf[e.n] = hexUpper[s[i]>>4]
			e.buf[e.n+1] = hexUpper[s[i]&15]
			e.n += 2
			i++
		}
	}
}
