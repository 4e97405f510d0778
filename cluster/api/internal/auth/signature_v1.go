package auth

import (
	"crypto/subtle"
	"encoding/base64"

	"meridian/cluster/api/internal/wire"
)

// writeV1 writes the string to sign of V1: METHOD&%2F& followed by all parameters except Signature, percent-encoded
// twice.
func (e *signer) writeV1(x *wire.Request) {
	e.writeRaw(x.HTTP.Method)
	e.writeRaw("&%2F&")
	separator := ""
	for i := range x.Params {
		p := &x.Params[i]
		if p.Name == "Signature" {
			continue
		}
		e.writeRaw(separator)
		e.writeEscapedTwice(p.Name)
		e.writeRaw("%3D")
		e.writeEscapedTwice(p.Value)
		separator = "%26"
	}
	e.flush()
}

var strictBase64 = base64.StdEncoding.Strict()

// equalBase64 reports whether text is the Base64 encoding of mac. It compares the decoded bytes in constant time.
func equalBase64(mac []byte, text string) bool {
	var given [64]byte
	if len(text) != base64.StdEncoding.EncodedLen(len(mac)) {
		return false
	}
	n, err := strictBase64.Decode(given[:], wire.UnsafeBytes(text))
	return err == nil && subtle.ConstantTimeCompare(mac, given[:n]) == 1
}
