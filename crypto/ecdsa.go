package crypto

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"fmt"
)

type (
	nistPairs   struct{ curve elliptic.Curve }
	nistPrivate struct{ key *ecdsa.PrivateKey }
	nistPublic  struct{ key *ecdsa.PublicKey }
)

func (n nistPairs) generate(a Algorithm) (*PrivateKey, error) {
	key, err := ecdsa.GenerateKey(n.curve, rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("crypto: generate %v key pair: %w", a, err)
	}
	return newNIST(a, key)
}

// parsePrivate parses a private key in PKCS #8. It drops the decoder's error, which could reveal parts of the key.
func (n nistPairs) parsePrivate(a Algorithm, material []byte) (*PrivateKey, error) {
	parsed, err := x509.ParsePKCS8PrivateKey(material)
	if err != nil {
		return nil, fmt.Errorf("%w: not PKCS#8", ErrPrivateKey)
	}
	key, ok := parsed.(*ecdsa.PrivateKey)
	if !ok || key.Curve != n.curve {
		return nil, fmt.Errorf("%w: not a %s key", ErrPrivateKey, a.info().curveName)
	}
	return newNIST(a, key)
}

func newNIST(a Algorithm, key *ecdsa.PrivateKey) (*PrivateKey, error) {
	point, err := key.PublicKey.Bytes()
	if err != nil {
		return nil, fmt.Errorf("%w: not a point on %s", ErrPrivateKey, a.info().curveName)
	}
	public, err := newPointKey(a, &nistPublic{&key.PublicKey}, point)
	if err != nil {
		return nil, err
	}
	return &PrivateKey{impl: &nistPrivate{key}, public: public}, nil
}

func (n nistPairs) parsePublic(a Algorithm, info subjectPublicKeyInfo) (*PublicKey, error) {
	coordinateBytes := (n.curve.Params().BitSize + 7) / 8
	return parsePoint(a, info, 1+2*coordinateBytes, func(point []byte) (publicKeyImpl, error) {
		key, err := ecdsa.ParseUncompressedPublicKey(n.curve, point)
		return &nistPublic{key}, err
	})
}

func (k *nistPrivate) marshal() (Secret, error) { return x509.MarshalPKCS8PrivateKey(k.key) }

func (k *nistPrivate) sign(_ SignatureScheme, digest []byte) ([]byte, error) {
	return ecdsa.SignASN1(rand.Reader, k.key, digest)
}

func (k *nistPrivate) decrypt(EncryptionScheme, []byte) (Secret, error) { return nil, ErrScheme }

func (p *nistPublic) verify(_ SignatureScheme, digest, signature []byte) bool {
	return ecdsa.VerifyASN1(p.key, digest, signature)
}

func (p *nistPublic) encrypt(EncryptionScheme, []byte) ([]byte, error) { return nil, ErrScheme }
