package auth

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"strings"

	"meridian/cluster/api/internal/wire"
)

// writeCanonical writes the canonical request that V3 hashes.
func (e *signer) writeCanonical(x *wire.Request) {
	r := x.HTTP
	c := &x.Claim
	e.writeRaw(r.Method)
	e.writeRaw("\n/\n")
	separator := ""
	for i := range x.Params {
		p := &x.Params[i]
		if p.Form {
			continue
		}
		e.writeRaw(separator)
		e.writeEscaped(p.Name)
		e.writeRaw("=")
		e.writeEscaped(p.Value)
		separator = "&"
	}
	e.writeRaw("\n")
	for rest := c.SignedHeaders; rest != ""; {
		var name string
		name, rest, _ = strings.Cut(rest, ";")
		e.writeRaw(name)
		e.writeRaw(":")
		if name == "host" {
			e.writeRaw(strings.Trim(r.Host, " \t"))
		} else if key, ok := wire.HeaderKey(name); ok {
			e.writeRaw(wire.Header(r, key))
		}
		e.writeRaw("\n")
	}
	e.writeRaw("\n")
	e.writeRaw(c.SignedHeaders)
	e.writeRaw("\n")
	e.writeRaw(c.BodyHash)
	e.flush()
}

// writeV3 writes the string to sign of V3: the algorithm and the hash of the canonical request. The canonical request
// must already have been written to e.digest.
func (e *signer) writeV3() {
	e.writeRaw(wire.V3Algorithm)
	e.writeRaw("\n")
	e.writeHex(e.digest.Sum(e.sum[:0]))
	e.flush()
}

// bodyMatchesHash reports whether the body has the SHA-256 that the request signed.
func bodyMatchesHash(x *wire.Request) bool {
	sum := sha256.Sum256(x.Body)
	return equalHex(sum[:], x.Claim.BodyHash)
}

// emptyHash is the SHA-256 of an empty body, in hex.
const emptyHash = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

// equalHex reports whether text is the hex encoding of mac, in either case. It compares the decoded bytes in constant
// time.
func equalHex(mac []byte, text string) bool {
	var given [64]byte
	if len(text) != 2*len(mac) {
		return false
	}
	n, err := hex.Decode(given[:], wire.UnsafeBytes(text))
	return err == nil && subtle.ConstantTimeCompare(mac, given[:n]) == 1
}
