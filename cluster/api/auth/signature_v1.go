package auth

import (
	"crypto/subtle"
	"encoding/base64"

	"meridian/cluster/api/wire"
)

// writeV1 writes the text that V1 signs: METHOD&%2F& and the parameters without Signature, encoded twice.
func (e *signer) writeV1(x *wire.Request) {
	e.raw(x.HTTP.Method)
	e.raw("&%2F&")
	between := ""
	for i := range x.Params {
		p := &x.Params[i]
		if p.Name == "Signature" {
			continue
		}
		e.raw(between)
		e.twice(p.Name)
		e.raw("%3D")
		e.twice(p.Value)
		between = "%26"
	}
	e.flush()
}

var strictBase64 = base64.StdEncoding.Strict()

// sameBase64 compares a MAC with its Base64 form on the decoded bytes, in constant time.
func sameBase64(mac []byte, text string) bool {
	var given [64]byte
	if len(text) != base64.StdEncoding.EncodedLen(len(mac)) {
		return false
	}
	n, err := strictBase64.Decode(given[:], wire.BytesOf(text))
	return err == nil && subtle.ConstantTimeCompare(mac, given[:n]) == 1
}
