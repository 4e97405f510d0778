package authority

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"

	"meridian/store/bounded"
	"meridian/store/textfile"
)

const certificateBlock = "CERTIFICATE"

// NewKey generates a P-256 private key and also returns it as PKCS #8 PEM.
func NewKey() (crypto.Signer, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	text, err := encodeKey(key)
	return key, text, err
}

// ParseKey parses a private key in PKCS #8 PEM, as NewKey returns it.
func ParseKey(text []byte) (crypto.Signer, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("no PEM key found")
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if signer, ok := key.(crypto.Signer); ok {
		return signer, nil
	}
	return nil, errors.Join(errors.New("not a signing key"), err)
}

func encodeKey(key crypto.Signer) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	defer clear(der)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}

// Fingerprint returns the SHA-256 of a certificate's public key, so it stays the same across renewals.
func Fingerprint(cert *x509.Certificate) []byte {
	sum := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return sum[:]
}

// Encode writes certificates as PEM.
func Encode(certs ...*x509.Certificate) (text []byte) {
	for _, cert := range certs {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: certificateBlock, Bytes: cert.Raw})...)
	}
	return text
}

// EncodePair returns a certificate chain and its private key as PEM.
func EncodePair(pair tls.Certificate) (chain, key []byte, err error) {
	for _, der := range pair.Certificate {
		chain = append(chain, Encode(&x509.Certificate{Raw: der})...)
	}
	key, err = encodeKey(pair.PrivateKey.(crypto.Signer))
	return chain, key, err
}

// Decode parses the certificates in PEM text. It skips other blocks and certificates that Go cannot parse, which a
// bundle may contain, and fails only if none is left.
func Decode(text []byte) (certs []*x509.Certificate, err error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != certificateBlock {
			continue
		}
		cert, parseErr := x509.ParseCertificate(block.Bytes)
		err = errors.Join(err, parseErr)
		if parseErr == nil {
			certs = append(certs, cert)
		}
	}
	if len(certs) == 0 {
		return nil, errors.Join(errors.New("contains no certificate"), err)
	}
	return certs, nil
}

// ReadFile reads a PEM file and parses its certificates with Decode.
func ReadFile(path string) ([]*x509.Certificate, error) {
	text, err := textfile.ReadFile(path, bounded.MaxConfigBytes)
	if err != nil {
		return nil, err
	}
	certs, err := Decode(text)
	if err != nil {
		return nil, fmt.Errorf("%s %w", path, err)
	}
	return certs, nil
}

// Pool returns a certificate pool that contains certs.
func Pool(certs ...*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, cert := range certs {
		pool.AddCert(cert)
	}
	return pool
}
