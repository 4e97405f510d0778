package transport

import (
	"cmp"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"strings"

	"meridian/store/bounded"
	"meridian/store/textfile"
)

// LoadPair reads a certificate and its key, and says what to do about files that other servers take.
func LoadPair(certFile, keyFile string) (tls.Certificate, error) {
	chain, certErr := textfile.ReadFile(certFile, bounded.Settings)
	key, keyErr := textfile.ReadFile(keyFile, bounded.Settings)
	defer clear(key)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(chain, key)
	switch {
	case err == nil:
	case hasPassword(key):
		err = fmt.Errorf("%s has a password, which Meridian does not ask for: openssl pkey -in %s -out FILE writes it without one", keyFile, keyFile)
	case ownIsLater(chain, key):
		err = fmt.Errorf("%s begins with the certificate of an authority: the one of this key comes first, then those that signed it", certFile)
	default:
		err = fmt.Errorf("%s and %s: %w", certFile, keyFile, err)
	}
	return pair, err
}

// hasPassword says that a private key is encrypted, in either form of PEM.
func hasPassword(text []byte) bool {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED") {
			return true
		}
	}
	return false
}

// ownIsLater says that the certificate of a key is in a chain, and not the first.
func ownIsLater(chain, key []byte) bool {
	_, rest := pem.Decode(chain)
	for block, rest := pem.Decode(rest); block != nil; block, rest = pem.Decode(rest) {
		if _, err := tls.X509KeyPair(pem.EncodeToMemory(block), key); err == nil {
			return true
		}
	}
	return false
}
