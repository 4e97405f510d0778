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

// LoadPair is like [tls.LoadX509KeyPair], but explains how to fix two kinds of files that other servers accept: an
// encrypted key, and a chain that does not begin with the leaf.
func LoadPair(certFile, keyFile string) (tls.Certificate, error) {
	return ReadPair(certFile, keyFile, func(name string) ([]byte, error) {
		return textfile.ReadFile(name, bounded.MaxConfigBytes)
	})
}

// ReadPair is LoadPair with a function that reads the files. It reads each name once, because that may be a pipe.
func ReadPair(certFile, keyFile string, read func(name string) ([]byte, error)) (tls.Certificate, error) {
	chain, certErr := read(certFile)
	key, keyErr := chain, certErr
	if keyFile != certFile {
		key, keyErr = read(keyFile)
	}
	defer clear(key)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(chain, key)
	switch {
	case err == nil:
	case hasPassword(key):
		err = fmt.Errorf("%s is password-protected, which Meridian does not support: remove the password with openssl "+
			"pkey -in %s -out FILE", keyFile, keyFile)
	case isLeafMisplaced(chain, key):
		err = fmt.Errorf("%s begins with a CA certificate: put this key's certificate first, followed by its issuers", certFile)
	default:
		err = fmt.Errorf("%s and %s: %w", certFile, keyFile, err)
	}
	return pair, err
}

// hasPassword reports whether PEM text contains an encrypted private key, in PKCS #8 or the legacy format.
func hasPassword(text []byte) bool {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED") {
			return true
		}
	}
	return false
}

// isLeafMisplaced reports whether the certificate that matches key is in chain at a position other than the first.
func isLeafMisplaced(chain, key []byte) bool {
	_, rest := pem.Decode(chain)
	for block, rest := pem.Decode(rest); block != nil; block, rest = pem.Decode(rest) {
		if _, err := tls.X509KeyPair(pem.EncodeToMemory(block), key); err == nil {
			return true
		}
	}
	return false
}
