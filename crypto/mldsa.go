package crypto

import (
	"bytes"
	stdcrypto "crypto"
	"crypto/mldsa"
	"crypto/sha3"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"hash"
	"math"
)

// muBytes is the length of mu, and of the public key's hash within it.
const muBytes = 64

type (
	mldsaPairs   struct{ params mldsa.Parameters }
	mldsaPrivate struct{ key *mldsa.PrivateKey }
	mldsaPublic  struct{ key *mldsa.PublicKey }
)

// mldsaInfo returns the row of an ML-DSA spec. arc is the last number of its OID in RFC 9881.
func mldsaInfo(spec string, params mldsa.Parameters, arc int) algorithmInfo {
	return algorithmInfo{
		name: params.String(), spec: spec, awsSpec: spec, level: 11, approved: true, notInModule: "v1.0.0",
		kind: KindKeyPair, usages: []string{UsageSign}, pairs: mldsaPairs{params},
		oid:       asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 3, arc},
		signature: []SignatureScheme{MLDSA, MLDSAMu}, signatureBytes: params.SignatureSize(),
		cacheWeight: 25, // Go expands a key of any size to 103 KB
	}
}

func (f mldsaPairs) generate(a Algorithm) (*PrivateKey, error) {
	key, err := mldsa.GenerateKey(f.params)
	if err != nil {
		return nil, fmt.Errorf("crypto: generate %v key pair: %w", a, err)
	}
	return newMLDSA(a, key)
}

// parsePrivate parses a seed in PKCS #8. It drops the decoder's error, which could reveal parts of the key.
func (f mldsaPairs) parsePrivate(a Algorithm, material []byte) (*PrivateKey, error) {
	parsed, err := x509.ParsePKCS8PrivateKey(material)
	key, ok := parsed.(*mldsa.PrivateKey)
	if err != nil || !ok || key.PublicKey().Parameters() != f.params {
		return nil, fmt.Errorf("%w: not the seed of an %v key in PKCS#8", ErrPrivateKey, a)
	}
	return newMLDSA(a, key)
}

// convertPKCS8 accepts a seed, alone or followed by the expanded key (RFC 9881 section 6). Go cannot use the expanded
// key alone.
func (f mldsaPairs) convertPKCS8(a Algorithm, _, inner []byte) (Secret, error) {
	var parts struct{ Seed, Expanded []byte }
	defer func() {
		clear(parts.Seed)
		clear(parts.Expanded)
	}()
	if _, err := asn1.Unmarshal(inner, &parts.Expanded); err == nil {
		return nil, badMaterial("it is an %v key without its seed, which an import needs", a)
	}
	rest, err := asn1.UnmarshalWithParams(inner, &parts.Seed, "tag:0")
	if err != nil {
		rest, err = asn1.Unmarshal(inner, &parts)
	}
	if err != nil || len(rest) > 0 {
		return nil, errNoPrivateKey
	}
	key, err := mldsa.NewPrivateKey(f.params, parts.Seed)
	if err != nil {
		return nil, errNoPrivateKey
	}
	if parts.Expanded != nil && !isExpandedKeyOf(key.PublicKey(), parts.Expanded) {
		return nil, badMaterial("it is an %v key whose seed and expanded key differ", a)
	}
	return x509.MarshalPKCS8PrivateKey(key)
}

// isExpandedKeyOf reports whether an expanded private key has the hash of the public key. The hash follows two values
// of 32 bytes (FIPS 204, algorithm 24).
func isExpandedKeyOf(public *mldsa.PublicKey, expanded []byte) bool {
	const offset = 64
	return len(expanded) > offset && bytes.HasPrefix(expanded[offset:], sha3.SumSHAKE256(public.Bytes(), muBytes))
}

func newMLDSA(a Algorithm, key *mldsa.PrivateKey) (*PrivateKey, error) {
	public, err := newMLDSAPublic(a, key.PublicKey())
	if err != nil {
		return nil, err
	}
	return &PrivateKey{impl: &mldsaPrivate{key}, public: public}, nil
}

func newMLDSAPublic(a Algorithm, key *mldsa.PublicKey) (*PublicKey, error) {
	return newPublicKey(a, &mldsaPublic{key}, a.info().oid, nil, key.Bytes())
}

func (f mldsaPairs) parsePublic(a Algorithm, info subjectPublicKeyInfo) (*PublicKey, error) {
	key, err := mldsa.NewPublicKey(f.params, info.PublicKey.Bytes)
	if err != nil || !info.Algorithm.Algorithm.Equal(a.info().oid) {
		return nil, badPublicKey("not an %v key", a)
	}
	return newMLDSAPublic(a, key)
}

func (k *mldsaPrivate) marshal() (Secret, error) { return x509.MarshalPKCS8PrivateKey(k.key) }

func (k *mldsaPrivate) sign(s SignatureScheme, input []byte) ([]byte, error) {
	if s == MLDSAMu {
		return k.key.Sign(nil, input, stdcrypto.MLDSAMu)
	}
	return k.key.Sign(nil, input, nil)
}

func (k *mldsaPrivate) decrypt(EncryptionScheme, []byte) (Secret, error) { return nil, ErrScheme }

func (p *mldsaPublic) verify(_ SignatureScheme, message, signature []byte) bool {
	return mldsa.Verify(p.key, message, signature, nil) == nil
}

func (p *mldsaPublic) encrypt(EncryptionScheme, []byte) ([]byte, error) { return nil, ErrScheme }

func (p *mldsaPublic) newHash() (hash.Hash, error) { return NewMuHash(p.key, "") }

// NewMuHash returns the hash that computes mu, the input of [MLDSAMu], from a message (FIPS 204, algorithms 2 and 7).
// It fails if the context has more than 255 bytes.
func NewMuHash(key *mldsa.PublicKey, context string) (hash.Hash, error) {
	if len(context) > math.MaxUint8 {
		return nil, fmt.Errorf("an ML-DSA context has at most %d bytes, not %d", math.MaxUint8, len(context))
	}
	prefix := append(sha3.SumSHAKE256(key.Bytes(), muBytes), 0, byte(len(context)))
	h := &muHash{sha3.NewSHAKE256(), append(prefix, context...)}
	h.Reset()
	return h, nil
}

// muHash is SHAKE256 whose input always starts with a prefix, also after Reset.
type muHash struct {
	*sha3.SHAKE
	prefix []byte
}

// Size implements [hash.Hash].
func (h *muHash) Size() int { return muBytes }

// Reset implements [hash.Hash].
func (h *muHash) Reset() {
	h.SHAKE.Reset()
	_, _ = h.Write(h.prefix) // SHAKE returns no error
}

// Sum implements [hash.Hash]. It reads from a copy, because SHAKE accepts no input after a read.
func (h *muHash) Sum(b []byte) []byte {
	state := *h.SHAKE
	mu := make([]byte, muBytes)
	_, _ = state.Read(mu) // SHAKE returns no error
	return append(b, mu...)
}
