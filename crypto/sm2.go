package crypto

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"slices"

	"github.com/emmansun/gmsm/sm2"
	"github.com/emmansun/gmsm/sm3"
)

const (
	// sm2Overhead is the number of bytes that SM2PKE adds to a plaintext: the point C1 and the digest C3.
	sm2Overhead = pointBytes + sm3.Size
	// maxSM2Plaintext follows from the API's limit of 6144 bytes for a ciphertext.
	maxSM2Plaintext = 6144 - sm2Overhead
)

type (
	sm2Pairs   struct{}
	sm2Private struct {
		key    *sm2.PrivateKey
		scalar Secret // scalarBytes long
	}
	sm2Public struct{ key *ecdsa.PublicKey }
)

func (sm2Pairs) generate(a Algorithm) (*PrivateKey, error) {
	key, err := sm2.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("crypto: generate %v key pair: %w", a, err)
	}
	return newSM2(key)
}

// parsePrivate parses a scalar, which must be from 1 to the curve's order minus two (GB/T 32918.1 section 6.1).
func (sm2Pairs) parsePrivate(_ Algorithm, material []byte) (*PrivateKey, error) {
	key, err := sm2.NewPrivateKey(material)
	if err != nil {
		return nil, fmt.Errorf("%w: not an SM2 scalar", ErrPrivateKey)
	}
	return newSM2(key)
}

func newSM2(key *sm2.PrivateKey) (*PrivateKey, error) {
	pair, err := key.ECDH() // the library's only key type that exposes its bytes
	if err != nil {
		return nil, fmt.Errorf("%w: not an SM2 key", ErrPrivateKey)
	}
	public, err := newPointKey(AlgorithmSM2, &sm2Public{&key.PublicKey}, pair.PublicKey().Bytes())
	if err != nil {
		return nil, err
	}
	return &PrivateKey{impl: &sm2Private{key, pair.Bytes()}, public: public}, nil
}

func (sm2Pairs) parsePublic(a Algorithm, info subjectPublicKeyInfo) (*PublicKey, error) {
	return parsePoint(a, info, pointBytes, func(point []byte) (publicKeyImpl, error) {
		key, err := sm2.NewPublicKey(point)
		return &sm2Public{key}, err
	})
}

func (k *sm2Private) marshal() (Secret, error) { return append(Secret(nil), k.scalar...), nil }

func (k *sm2Private) sign(_ SignatureScheme, digest []byte) ([]byte, error) {
	return sm2.SignASN1(rand.Reader, k.key, digest, nil)
}

func (p *sm2Public) verify(_ SignatureScheme, digest, signature []byte) bool {
	return sm2.VerifyASN1(p.key, digest, signature)
}

// Encryption and decryption implement GB/T 32918.4 on top of the library's arithmetic, because the library's own
// decryption accepts ciphertext formats that the API does not have.

// encrypt implements GB/T 32918.4 section 6.1. It retries with a new ephemeral key if the mask is all zeros.
func (p *sm2Public) encrypt(_ EncryptionScheme, plaintext []byte) ([]byte, error) {
	for {
		ephemeral, err := sm2.GenerateKey(rand.Reader)
		if err != nil {
			return nil, err
		}
		ciphertext, err := p.encryptWith(ephemeral, plaintext)
		if ciphertext != nil || err != nil {
			return ciphertext, err
		}
	}
}

// encryptWith encrypts with a given ephemeral key. It returns nil and no error if that key yields an all-zero mask.
func (p *sm2Public) encryptWith(ephemeral *sm2.PrivateKey, plaintext []byte) ([]byte, error) {
	pair, err := ephemeral.ECDH()
	if err != nil {
		return nil, err
	}
	scalar := Secret(pair.Bytes())
	defer scalar.Wipe()
	shared := sm2SharedPoint(p.key, scalar)
	defer shared.Wipe()
	mask, zeros := sm2Mask(shared, len(plaintext))
	if zeros == 1 {
		return nil, nil
	}
	subtle.XORBytes(mask, mask, plaintext)
	return slices.Concat(pair.PublicKey().Bytes(), sm2Digest(shared, plaintext), mask), nil
}

// decrypt implements GB/T 32918.4 section 7.1. It accepts both C1 || C3 || C2 and the ASN.1 encoding.
func (k *sm2Private) decrypt(_ EncryptionScheme, ciphertext []byte) (Secret, error) {
	// OpenSSL writes ASN.1 (GM/T 0009), which starts with 0x30. A point never starts with that byte.
	if len(ciphertext) > 0 && ciphertext[0] == 0x30 {
		if plain, err := sm2.ASN1Ciphertext2Plain(ciphertext, nil); err == nil {
			ciphertext = plain
		}
	}
	size := len(ciphertext) - sm2Overhead
	if size < 1 || size > maxSM2Plaintext {
		return nil, ErrDecrypt
	}
	c1 := ciphertext[:pointBytes]
	c3 := ciphertext[pointBytes:sm2Overhead]
	c2 := ciphertext[sm2Overhead:]
	point, err := sm2.NewPublicKey(c1) // rejects a point that is compressed or not on the curve
	if err != nil {
		return nil, ErrDecrypt
	}
	shared := sm2SharedPoint(point, k.scalar)
	defer shared.Wipe()
	plaintext, zeros := sm2Mask(shared, size)
	subtle.XORBytes(plaintext, plaintext, c2)
	if subtle.ConstantTimeCompare(sm2Digest(shared, plaintext), c3)&^zeros != 1 {
		plaintext.Wipe()
		return nil, ErrDecrypt
	}
	return plaintext, nil
}

// sm2SharedPoint returns x2 || y2, the coordinates of the point that the sender and the receiver both compute.
func sm2SharedPoint(point *ecdsa.PublicKey, scalar []byte) Secret {
	//lint:ignore SA1019 the library's curve runs in constant time, and has no other way to get both coordinates
	x, y := point.ScalarMult(point.X, point.Y, scalar)
	shared := make(Secret, 2*scalarBytes)
	x.FillBytes(shared[:scalarBytes])
	y.FillBytes(shared[scalarBytes:])
	return shared
}

// sm2Mask derives the key stream for a plaintext of size bytes. zeros is 1 if the stream is all zeros, and otherwise 0.
func sm2Mask(shared Secret, size int) (mask Secret, zeros int) {
	mask = sm3.Kdf(shared, size)
	bits := byte(0)
	for _, b := range mask {
		bits |= b
	}
	return mask, subtle.ConstantTimeByteEq(bits, 0)
}

// sm2Digest returns the ciphertext's check value C3, which is SM3(x2 || plaintext || y2).
func sm2Digest(shared Secret, plaintext []byte) []byte {
	h := sm3.New()
	h.Write(shared[:scalarBytes])
	h.Write(plaintext)
	h.Write(shared[scalarBytes:])
	return h.Sum(nil)
}
