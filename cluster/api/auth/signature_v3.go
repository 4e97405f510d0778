package auth

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"strings"

	"meridian/cluster/api/wire"
)

// writeCanonical writes the canonical request that V3 hashes.
func (e *signer) writeCanonical(x *wire.Request) {
	r := x.HTTP
	c := &x.Claim
	e.raw(r.Method)
	e.raw("\n/\n")
	between := ""
	for i := range x.Params {
		p := &x.Params[i]
		if p.Form {
			continue
		}
		e.raw(between)
		e.once(p.Name)
		e.raw("=")
		e.once(p.Value)
		between = "&"
	}
	e.raw("\n")
	for rest := c.Signed; rest != ""; {
		var name string
		name, rest, _ = strings.Cut(rest, ";")
		e.raw(name)
		e.raw(":")
		if name == "host" {
			e.raw(strings.Trim(r.Host, " \t"))
		} else if key, ok := wire.HeaderKey(name); ok {
			e.raw(wire.Header(r, key))
		}
		e.raw("\n")
	}
	e.raw("\n")
	e.raw(c.Signed)
	e.raw("\n")
	e.raw(c.BodyHash)
	e.flush()
}

// writeV3 writes the text that V3 signs, algorithm and hash of the canonical request, once that is written into the
// digest of the signer.
func (e *signer) writeV3() {
	sum := e.digest.Sum(e.sum[:0])
	e.raw(wire.V3Algorithm)
	e.raw("\n")
	if e.n+2*len(sum) > len(e.buf) {
		e.flush()
	}
	e.n += hex.Encode(e.buf[e.n:], sum)
	e.flush()
}

// bodyFits reports whether the body is the one whose hash was signed.
func bodyFits(x *wire.Request) bool {
	sum := sha256.Sum256(x.Body)
	return sameHex(sum[:], x.Claim.BodyHash)
}

// emptyHash is the SHA-256 of no bytes.
const emptyHash = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

// sameHex compares a MAC or hash with its hex form, in any case, on the decoded bytes and in constant time.
func sameHex(mac []byte, text string) bool {
	var given [64]byte
	if len(text) != 2*len(mac) {
		return false
	}
	n, err := hex.Decode(given[:], wire.BytesOf(text))
	return err == nil && subtle.ConstantTimeCompare(mac, given[:n]) == 1
}
