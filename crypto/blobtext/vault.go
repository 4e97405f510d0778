package blobtext

import (
	"bytes"
	"strconv"
)

// Vault is a ciphertext, signature or HMAC of the transit secrets engine of Vault or OpenBao, vault:vVERSION:BASE64.
type Vault struct {
	Version int
	Base64  []byte // the rest of the text
	Bytes   int    // the length of the decoded Base64
}

// ParseVault reads the header of a ciphertext of Vault. It does not check the Base64.
func ParseVault(text []byte) (v Vault, ok bool) {
	rest, ok := bytes.CutPrefix(text, []byte("vault:v"))
	if !ok {
		return Vault{}, false
	}
	digits, payload, _ := bytes.Cut(rest, []byte(":"))
	version, err := strconv.ParseUint(string(digits), 10, 31)
	if err != nil || len(payload) == 0 {
		return Vault{}, false
	}
	v.Version = max(int(version), 1) // Vault's first releases called version 1 "v0"
	v.Base64 = payload
	v.Bytes = len(bytes.TrimRight(payload, "=")) * 3 / 4
	return v, true
}

// IsVault reports whether text is a ciphertext of Vault or OpenBao.
func IsVault(text []byte) bool {
	_, ok := ParseVault(text)
	return ok
}
