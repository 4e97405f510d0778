package crypto

import (
	stdcrypto "crypto"
	"crypto/mlkem"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
)

// MLKEM names the only scheme for key encapsulation, that of FIPS 203.
const MLKEM = "ML_KEM"

// seedTag marks the seed among the encodings of a private key (RFC 9935). crypto/x509 has no ML-KEM.
const seedTag = "tag:0"

type (
	// mlkemPairs has the constructors of one parameter set.
	mlkemPairs struct {
		newPrivate func(seed []byte) (mlkemKey, error)
		newPublic  func(key []byte) (stdcrypto.Encapsulator, error)
	}
	mlkemKey interface {
		stdcrypto.Decapsulator
		Bytes() []byte // a copy of the seed
	}
	mlkemPrivate struct {
		key mlkemKey
		oid asn1.ObjectIdentifier
	}
	mlkemPublic struct{ key stdcrypto.Encapsulator }
)

var (
	mlkem768 = &mlkemPairs{
		newPrivate: func(seed []byte) (mlkemKey, error) { return mlkem.NewDecapsulationKey768(seed) },
		newPublic:  func(key []byte) (stdcrypto.Encapsulator, error) { return mlkem.NewEncapsulationKey768(key) },
	}
	mlkem1024 = &mlkemPairs{
		newPrivate: func(seed []byte) (mlkemKey, error) { return mlkem.NewDecapsulationKey1024(seed) },
		newPublic:  func(key []byte) (stdcrypto.Encapsulator, error) { return mlkem.NewEncapsulationKey1024(key) },
	}
)

// mlkemInfo returns the row of an ML-KEM spec. arc is the last number of its OID in RFC 9935.
func mlkemInfo(size string, pairs *mlkemPairs, arc, ciphertextBytes int) algorithmInfo {
	return algorithmInfo{
		name: "ML-KEM-" + size, spec: "ML_KEM_" + size, awsSpec: "ML_KEM_" + size, level: 11, approved: true,
		kind: KindKeyPair, usages: []string{UsageEncapsulate}, pairs: pairs, noImport: true, noRotation: true,
		oid:                asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 4, arc},
		encapsulationBytes: ciphertextBytes,
		cacheWeight:        6, // Go expands the two halves of ML-KEM-1024 to 25 KB
	}
}

// EncapsulationBytes returns the length of the ciphertexts of [PublicKey.Encapsulate], or 0 if the algorithm has none.
func (a Algorithm) EncapsulationBytes() int { return a.info().encapsulationBytes }

// Encapsulate returns a new secret of 32 bytes, which the caller must wipe, and the ciphertext from which
// [PrivateKey.Decapsulate] recovers it. It fails with [ErrScheme] unless the key is an ML-KEM key.
func (p *PublicKey) Encapsulate() (_ Secret, ciphertext []byte, _ error) {
	public, ok := p.impl.(*mlkemPublic)
	if !ok {
		return nil, nil, ErrScheme
	}
	secret, ciphertext := public.key.Encapsulate()
	return secret, ciphertext, nil
}

// Decapsulate returns the secret in a ciphertext, which the caller must wipe. It fails with [ErrScheme] unless the key is
// an ML-KEM key, and with [ErrDecrypt] for a wrong length. Any other damage, or another key, gives an unrelated secret.
func (k *PrivateKey) Decapsulate(ciphertext []byte) (Secret, error) {
	private, ok := k.impl.(*mlkemPrivate)
	if !ok {
		return nil, ErrScheme
	}
	secret, err := private.key.Decapsulate(ciphertext)
	if err != nil {
		return nil, ErrDecrypt
	}
	return secret, nil
}

func (f *mlkemPairs) generate(a Algorithm) (*PrivateKey, error) {
	seed := Secret(randomBytes(mlkem.SeedSize))
	defer seed.Wipe()
	return f.fromSeed(a, seed)
}

// parsePrivate parses a seed in PKCS #8. It drops the decoder's error, which could reveal parts of the key.
// [ParsePrivateKey] rejects another OID and trailing bytes, because it accepts only the canonical encoding.
func (f *mlkemPairs) parsePrivate(a Algorithm, material []byte) (*PrivateKey, error) {
	var info privateKeyInfo
	var seed []byte
	_, err := asn1.Unmarshal(material, &info)
	defer clear(info.PrivateKey)
	if err == nil {
		_, err = asn1.UnmarshalWithParams(info.PrivateKey, &seed, seedTag)
	}
	defer clear(seed)
	if err != nil {
		return nil, fmt.Errorf("%w: not the seed of an %v key in PKCS#8", ErrPrivateKey, a)
	}
	return f.fromSeed(a, seed)
}

func (f *mlkemPairs) fromSeed(a Algorithm, seed []byte) (*PrivateKey, error) {
	key, err := f.newPrivate(seed)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrPrivateKey, err)
	}
	public, err := newMLKEMPublic(a, key.Encapsulator())
	if err != nil {
		return nil, err
	}
	return &PrivateKey{impl: &mlkemPrivate{key, a.info().oid}, public: public}, nil
}

func (f *mlkemPairs) parsePublic(a Algorithm, info subjectPublicKeyInfo) (*PublicKey, error) {
	key, err := f.newPublic(info.PublicKey.Bytes)
	if err != nil || !info.Algorithm.Algorithm.Equal(a.info().oid) {
		return nil, badPublicKey("not an %v key", a)
	}
	return newMLKEMPublic(a, key)
}

func newMLKEMPublic(a Algorithm, key stdcrypto.Encapsulator) (*PublicKey, error) {
	return newPublicKey(a, &mlkemPublic{key}, a.info().oid, nil, key.Bytes())
}

func (k *mlkemPrivate) marshal() (Secret, error) {
	seed := k.key.Bytes()
	defer clear(seed)
	inner, err := asn1.MarshalWithParams(seed, seedTag)
	if err != nil {
		return nil, err
	}
	defer clear(inner)
	return asn1.Marshal(privateKeyInfo{Algorithm: pkix.AlgorithmIdentifier{Algorithm: k.oid}, PrivateKey: inner})
}

func (k *mlkemPrivate) sign(SignatureScheme, []byte) ([]byte, error) { return nil, ErrScheme }

func (k *mlkemPrivate) decrypt(EncryptionScheme, []byte) (Secret, error) { return nil, ErrScheme }

func (p *mlkemPublic) verify(SignatureScheme, []byte, []byte) bool { return false }

func (p *mlkemPublic) encrypt(EncryptionScheme, []byte) ([]byte, error) { return nil, ErrScheme }
