package crypto

import (
	"crypto/rand"
	"fmt"

	"github.com/decred/dcrd/dcrec/secp256k1/v4"
	"github.com/decred/dcrd/dcrec/secp256k1/v4/ecdsa"
)

// The secp256k1 library multiplies points and inverts scalars in variable time, and always signs a digest with the same
// nonce. An attacker who times many signatures could learn about the nonce. This file therefore implements signing (SEC
// 1 section 4.1.3) on top of the library's arithmetic. Every signature uses a fresh nonce, and secrets are randomly
// split or blinded before any variable-time operation. There is no other maintained pure Go library for this curve.
type (
	secp256k1Pairs   struct{}
	secp256k1Private struct{ key *secp256k1.PrivateKey }
	secp256k1Public  struct{ key *secp256k1.PublicKey }
)

func (secp256k1Pairs) generate(a Algorithm) (*PrivateKey, error) {
	key, err := secp256k1.GeneratePrivateKey()
	if err != nil {
		return nil, fmt.Errorf("crypto: generate %v key pair: %w", a, err)
	}
	return newSecp256k1(key)
}

func (secp256k1Pairs) parsePrivate(_ Algorithm, material []byte) (*PrivateKey, error) {
	var scalar secp256k1.ModNScalar
	// SetByteSlice truncates longer input and reduces values that are too large, so check the length and its overflow
	// result.
	if len(material) != scalarBytes || scalar.SetByteSlice(material) || scalar.IsZero() {
		return nil, fmt.Errorf("%w: not a secp256k1 scalar", ErrPrivateKey)
	}
	return newSecp256k1(secp256k1.NewPrivateKey(&scalar))
}

func newSecp256k1(key *secp256k1.PrivateKey) (*PrivateKey, error) {
	impl := &secp256k1Public{secp256k1Point(&key.Key)}
	public, err := newPointKey(AlgorithmECP256K, impl, impl.key.SerializeUncompressed())
	if err != nil {
		return nil, err
	}
	return &PrivateKey{impl: &secp256k1Private{key}, public: public}, nil
}

func (secp256k1Pairs) parsePublic(a Algorithm, info subjectPublicKeyInfo) (*PublicKey, error) {
	return parsePoint(a, info, pointBytes, func(point []byte) (publicKeyImpl, error) {
		key, err := secp256k1.ParsePubKey(point)
		return &secp256k1Public{key}, err
	})
}

func (k *secp256k1Private) marshal() (Secret, error) { return k.key.Serialize(), nil }

// sign returns an ECDSA signature of digest. The nonce follows RFC 6979 with extra random input, so signatures are not
// deterministic.
func (k *secp256k1Private) sign(_ SignatureScheme, digest []byte) ([]byte, error) {
	var e secp256k1.ModNScalar
	e.SetByteSlice(digest) // 32 bytes, as long as the order of the curve
	secret := k.key.Key.Bytes()
	defer clear(secret[:])
	for {
		var extra [scalarBytes]byte
		rand.Read(extra[:])
		nonce := secp256k1.NonceRFC6979(secret[:], digest, extra[:], nil, 0)
		signature, ok := k.signWith(nonce, &e)
		nonce.Zero()
		if ok {
			return signature, nil
		}
	}
}

// signWith signs the digest e with the given nonce. It returns false in the negligible case that r or s is zero. Of the
// two valid values of s it returns the lower; verification accepts both, as in ordinary ECDSA.
func (k *secp256k1Private) signWith(nonce, e *secp256k1.ModNScalar) (signature []byte, ok bool) {
	var r, s secp256k1.ModNScalar
	x := secp256k1Point(nonce).SerializeCompressed()[1:]
	r.SetByteSlice(x) // modulo the order
	blind := randomScalar()
	defer blind.Zero()
	s.Mul2(nonce, blind).InverseNonConst().Mul(blind) // 1/nonce
	var product secp256k1.ModNScalar
	defer product.Zero()
	s.Mul(product.Mul2(&r, &k.key.Key).Add(e))
	if r.IsZero() || s.IsZero() {
		return nil, false
	}
	if s.IsOverHalfOrder() {
		s.Negate()
	}
	return ecdsa.NewSignature(&r, &s).Serialize(), true
}

// secp256k1Point multiplies the base point by a secret scalar. It splits the scalar into two random summands, so that
// the timing of each multiplication is independent of the secret.
func secp256k1Point(scalar *secp256k1.ModNScalar) *secp256k1.PublicKey {
	part := randomScalar()
	defer part.Zero()
	var rest secp256k1.ModNScalar
	defer rest.Zero()
	rest.NegateVal(part).Add(scalar)
	var a, b, sum secp256k1.JacobianPoint
	secp256k1.ScalarBaseMultNonConst(part, &a)
	secp256k1.ScalarBaseMultNonConst(&rest, &b)
	secp256k1.AddNonConst(&a, &b, &sum)
	sum.ToAffine()
	return secp256k1.NewPublicKey(&sum.X, &sum.Y)
}

// randomScalar returns a uniformly random non-zero scalar.
func randomScalar() *secp256k1.ModNScalar {
	var b [scalarBytes]byte
	defer clear(b[:])
	for {
		rand.Read(b[:])
		scalar := new(secp256k1.ModNScalar)
		if overflow := scalar.SetBytes(&b); overflow == 0 && !scalar.IsZero() {
			return scalar
		}
	}
}

func (k *secp256k1Private) decrypt(EncryptionScheme, []byte) (Secret, error) { return nil, ErrScheme }

func (p *secp256k1Public) verify(_ SignatureScheme, digest, signature []byte) bool {
	// The parser is strict: it requires minimal encodings, no trailing bytes, and r and s from 1 to the curve's order
	// minus one.
	parsed, err := ecdsa.ParseDERSignature(signature)
	return err == nil && parsed.Verify(digest, p.key)
}

func (p *secp256k1Public) encrypt(EncryptionScheme, []byte) ([]byte, error) { return nil, ErrScheme }
