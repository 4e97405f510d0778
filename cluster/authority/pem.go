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

// NewKey makes a P-256 key, and its PEM.
func NewKey() (crypto.Signer, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	text, err := encodeKey(key)
	return key, text, err
}

// ParseKey reads what NewKey has written.
func ParseKey(text []byte) (crypto.Signer, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("no key in PEM")
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if signer, ok := key.(crypto.Signer); ok {
		return signer, nil
	}
	return nil, errors.Join(errors.New("no key that signs"), err)
}

func encodeKey(key crypto.Signer) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	defer clear(der)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}

// Fingerprint is the SHA-256 of a certificate's public key.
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

// EncodePair writes certificates and their key as PEM.
func EncodePair(pair tls.Certificate) (chain, key []byte, err error) {
	for _, der := range pair.Certificate {
		chain = append(chain, Encode(&x509.Certificate{Raw: der})...)
	}
	key, err = encodeKey(pair.PrivateKey.(crypto.Signer))
	return chain, key, err
}

// Decode reads the certificates in PEM, of which there is at least one.
func Decode(text []byte) (certs []*x509.Certificate, err error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != certificateBlock {
			continue
		}
		cert, bad := x509.ParseCertificate(block.Bytes)
		if err = errors.Join(err, bad); bad == nil { // a bundle may have some that Go does not take
			certs = append(certs, cert)
		}
	}
	if len(certs) == 0 {
		return nil, errors.Join(errors.New("holds no certificate"), err)
	}
	return certs, nil
}

// ReadFile is Decode for a file.
func ReadFile(path string) ([]*x509.Certificate, error) {
	text, err := textfile.ReadFile(path, bounded.Settings)
	if err != nil {
		return nil, err
	}
	certs, err := Decode(text)
	if err != nil {
		return nil, fmt.Errorf("%s %w", path, err)
	}
	return certs, nil
}

// Pool collects certificates to verify with.
func Pool(certs ...*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, cert := range certs {
		pool.AddCert(cert)
	}
	return pool
}
