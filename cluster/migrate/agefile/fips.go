package agefile

import (
	"crypto/fips140"
	"errors"
)

// checkPayloadCipher returns an error if the process may not use the cipher of a file's payload. The error of age
// itself could not be told from that of a corrupt file.
func checkPayloadCipher() error {
	if fips140.Enforced() {
		return errors.New("age files use ChaCha20-Poly1305, which FIPS-only mode forbids; " +
			"if your policy allows that cipher, run this command with GODEBUG=fips140=on")
	}
	return nil
}
