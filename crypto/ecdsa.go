package crypto

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"fmt"
)

type (
	p256Private struct{ key *ecdsa.PrivateKey }
	p256Public  struct{ key *ecdsa.PublicKey }
)

func generateP256() (*PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("crypto: generate %v key pair: %w", AlgorithmECP256, err)
	}
	return newP256(key)
}

// parseP256 parses a P-256 private key in PKCS #8. It drops the decoder's error, which could reveal parts of the key.
func parseP256(material []byte) (*PrivateKey, error) {
	parsed, err := x509.ParsePKCS8PrivateKey(material)
	if err != nil {
		return nil, fmt.Errorf("%w: not PKCS#8", ErrPrivateKey)
	}
	key, ok := parsed.(*ecdsa.PrivateKey)
	if !ok || key.Curve != elliptic.P256() {
		return nil, fmt.Errorf("%w: not a NIST P-256 key", ErrPrivateKey)
	}
	return newP256(key)
}

func newP256(key *ecdsa.PrivateKey) (*PrivateKey, error) {
	point, err := key.PublicKey.Bytes()
	if err != nil {
		return nil, fmt.Errorf("%w: not a point on NIST P-256", ErrPrivateKey)
	}
	public, err := newPointKey(AlgorithmECP256, &p256Public{&key.PublicKey}, point)
	if err != nil {
		return nil, err
	}
	return &PrivateKey{impl: &p256Private{key}, public: public}, nil
}

func parseP256Public(point []byte) (publicKeyImpl, error) {
	key, err := ecdsa.ParseUncompressedPublicKey(elliptic.P256(), point)
	if err != nil {
		return nil, err
	}
	return &p256Public{key}, nil
}

func (k *p256Private) marshal() (Secret, error) { return x509.MarshalPKCS8PrivateKey(k.key) }

func (k *p256Private) sign(_ SignatureScheme, digest []byte) ([]byte, error) {
	return ecdsa.SignASN1(rand.Reader, k.key, digest)
}

func (k *p256Private) decrypt(EncryptionScheme, []byte) (Secret, error) { return nil, ErrScheme }

func (p *p256Public) verify(_ SignatureScheme, digest, signature []byte) bool {
	return ecdsa.VerifyASN1(p.key, digest, signature)
}

func (p *p256Public) encrypt(EncryptionScheme, []byte) ([]byte, error) { return nil, ErrScheme }
