package crypto

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"slices"
)

type (
	ed25519Pairs   struct{}
	ed25519Private struct{ key ed25519.PrivateKey }
	ed25519Public  struct{ key ed25519.PublicKey }
)

func (ed25519Pairs) generate(a Algorithm) (*PrivateKey, error) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("crypto: generate %v key pair: %w", a, err)
	}
	return newEd25519(a, key)
}

// parsePrivate parses a private key in PKCS #8. It drops the decoder's error, which could reveal parts of the key.
func (ed25519Pairs) parsePrivate(a Algorithm, material []byte) (*PrivateKey, error) {
	parsed, err := x509.ParsePKCS8PrivateKey(material)
	key, ok := parsed.(ed25519.PrivateKey)
	if err != nil || !ok {
		return nil, fmt.Errorf("%w: not an Ed25519 key in PKCS#8", ErrPrivateKey)
	}
	return newEd25519(a, key)
}

func (ed25519Pairs) convertPKCS8(_ Algorithm, der, _ []byte) (Secret, error) {
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, errNoPrivateKey
	}
	return x509.MarshalPKCS8PrivateKey(key)
}

func newEd25519(a Algorithm, key ed25519.PrivateKey) (*PrivateKey, error) {
	point := key.Public().(ed25519.PublicKey)
	public, err := newPublicKey(a, &ed25519Public{point}, a.info().oid, nil, point)
	if err != nil {
		return nil, err
	}
	return &PrivateKey{impl: &ed25519Private{key}, public: public}, nil
}

// parsePublic does not check that the point is on the curve. No signature verifies if it is not.
func (ed25519Pairs) parsePublic(a Algorithm, info subjectPublicKeyInfo) (*PublicKey, error) {
	point := ed25519.PublicKey(slices.Clone(info.PublicKey.Bytes))
	if !info.Algorithm.Algorithm.Equal(a.info().oid) || len(point) != ed25519.PublicKeySize {
		return nil, badPublicKey("not an Ed25519 key")
	}
	return newPublicKey(a, &ed25519Public{point}, a.info().oid, nil, point)
}

func (k *ed25519Private) marshal() (Secret, error) { return x509.MarshalPKCS8PrivateKey(k.key) }

// sign uses Ed25519ph if the scheme has a hash, and otherwise Ed25519.
func (k *ed25519Private) sign(s SignatureScheme, input []byte) ([]byte, error) {
	return k.key.Sign(nil, input, s.Hash())
}

func (k *ed25519Private) decrypt(EncryptionScheme, []byte) (Secret, error) { return nil, ErrScheme }

func (p *ed25519Public) verify(s SignatureScheme, input, signature []byte) bool {
	return ed25519.VerifyWithOptions(p.key, input, signature, &ed25519.Options{Hash: s.Hash()}) == nil
}

func (p *ed25519Public) encrypt(EncryptionScheme, []byte) ([]byte, error) { return nil, ErrScheme }
