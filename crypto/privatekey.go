package crypto

import (
	"cmp"
	"errors"
	"fmt"
)

var (
	// ErrPrivateKey means that the bytes are not a valid private key for the algorithm.
	ErrPrivateKey = errors.New("crypto: invalid private key material for this algorithm")
	// ErrDecrypt means that a ciphertext cannot be decrypted. The error does not distinguish the causes.
	ErrDecrypt = errors.New("crypto: the ciphertext does not decrypt under this key and scheme")
	// ErrDigestLength means that a digest does not have the length of [SignatureScheme.DigestBytes].
	ErrDigestLength = errors.New("crypto: invalid digest length for this scheme")
)

// PrivateKey is a parsed asymmetric key pair. It is safe for concurrent use and is redacted when formatted.
type PrivateKey struct {
	impl   privateKeyImpl
	public *PublicKey
}

// pairFamily creates and parses the keys of related algorithms, such as RSA of all sizes.
type pairFamily interface {
	generate(a Algorithm) (*PrivateKey, error)
	parsePrivate(a Algorithm, material []byte) (*PrivateKey, error)
	parsePublic(a Algorithm, info subjectPublicKeyInfo) (*PublicKey, error)
}

// checkHasPairs checks that the process may use the algorithm, and that its keys are pairs.
func (a Algorithm) checkHasPairs() error {
	if err := a.Available(); err != nil || a.Kind() == KindKeyPair {
		return err
	}
	return fmt.Errorf("%w: %v has no key pairs", ErrAlgorithm, a)
}

// privateKeyImpl holds the algorithm-specific private key operations. The caller has already checked that the scheme is
// supported and available and that a digest has the right length.
type privateKeyImpl interface {
	marshal() (Secret, error)
	sign(s SignatureScheme, digest []byte) ([]byte, error)
	decrypt(s EncryptionScheme, ciphertext []byte) (Secret, error)
}

// Format implements [fmt.Formatter] and redacts the key.
func (k *PrivateKey) Format(f fmt.State, _ rune) { redact(f) }

// GenerateKey generates a key pair. That takes microseconds for elliptic curves, and from tens of milliseconds to
// seconds for RSA. It can fail with [ErrAlgorithm] or [ErrNotApproved].
func GenerateKey(a Algorithm) (*PrivateKey, error) {
	if err := a.checkHasPairs(); err != nil {
		return nil, err
	}
	return a.info().pairs.generate(a)
}

// ParsePrivateKey parses and validates the output of [PrivateKey.Marshal]. It copies the key, and the caller must wipe
// material. It can fail with [ErrPrivateKey], [ErrAlgorithm] or [ErrNotApproved].
func ParsePrivateKey(a Algorithm, material []byte) (*PrivateKey, error) {
	if err := a.checkHasPairs(); err != nil {
		return nil, err
	}
	k, err := a.info().pairs.parsePrivate(a, material)
	if err != nil {
		return nil, err
	}
	// Accept only the canonical encoding. Otherwise the material could be modified without being noticed.
	canonical, err := k.Marshal()
	if err != nil {
		return nil, fmt.Errorf("%w: %v", ErrPrivateKey, a)
	}
	defer canonical.Wipe()
	if !canonical.Equal(material) {
		return nil, fmt.Errorf("%w: %v key in a non-canonical encoding", ErrPrivateKey, a)
	}
	return k, nil
}

// Marshal returns the key material, to be wrapped by a keyring: PKCS #8 DER for RSA, NIST curves, Ed25519 and the
// seeds of ML-DSA and ML-KEM, and the 32-byte big-endian scalar for secp256k1 and SM2. The caller must wipe the result.
func (k *PrivateKey) Marshal() (Secret, error) { return k.impl.marshal() }

// Algorithm returns the key pair's algorithm.
func (k *PrivateKey) Algorithm() Algorithm { return k.public.algorithm }

// Public returns the public key.
func (k *PrivateKey) Public() *PublicKey { return k.public }

// Sign signs a digest of the scheme's length, or the message itself if that length is 0. It can fail with [ErrScheme],
// [ErrDigestLength] or [ErrNotApproved].
func (k *PrivateKey) Sign(s SignatureScheme, digest []byte) ([]byte, error) {
	if err := k.Algorithm().checkSignatureScheme(s, digest); err != nil {
		return nil, err
	}
	signature, err := k.impl.sign(s, digest)
	if err != nil {
		return nil, fmt.Errorf("crypto: sign with %v: %w", k.Algorithm(), err)
	}
	return signature, nil
}

// Decrypt returns the plaintext, which the caller must wipe. It returns [ErrDecrypt] for any problem with the
// ciphertext, and can also fail with [ErrScheme] or [ErrNotApproved]. It rejects [RSAESPKCS1v15], which only
// [PrivateKey.DecryptImport] accepts.
func (k *PrivateKey) Decrypt(s EncryptionScheme, ciphertext []byte) (Secret, error) {
	if err := k.Algorithm().checkEncryptionScheme(s); err != nil {
		return nil, err
	}
	plaintext, err := k.impl.decrypt(s, ciphertext)
	if err != nil {
		return nil, ErrDecrypt
	}
	return plaintext, nil
}

// SharedSecret returns the result of ECDH with another key on the same NIST curve, which the caller must wipe. It fails
// with [ErrScheme] for any other keys.
func (k *PrivateKey) SharedSecret(peer *PublicKey) (Secret, error) {
	ours, ok := k.impl.(*nistPrivate)
	if !ok || peer.algorithm != k.Algorithm() {
		return nil, ErrScheme
	}
	private, errPrivate := ours.key.ECDH()
	public, errPublic := peer.impl.(*nistPublic).key.ECDH()
	if err := cmp.Or(errPrivate, errPublic); err != nil {
		return nil, fmt.Errorf("crypto: ECDH with %v: %w", k.Algorithm(), err)
	}
	return private.ECDH(public)
}

// minImportBytes is the minimum length of imported key material. decryptPKCS1 relies on two random values of this
// length never being equal by chance.
const minImportBytes = 16

// DecryptImport decrypts imported key material of exactly size bytes, which must be at least 16. The caller must wipe
// the result. The errors are those of [PrivateKey.Decrypt].
//
// In addition to the schemes of Decrypt, an RSA key accepts [RSAESPKCS1v15]. With that scheme a failure is a padding
// oracle (RFC 8017 section 7.2): an attacker who can make many attempts can decrypt any ciphertext. The caller must
// therefore discard this key after a failure.
func (k *PrivateKey) DecryptImport(s EncryptionScheme, ciphertext []byte, size int) (Secret, error) {
	if size < minImportBytes {
		return nil, fmt.Errorf("crypto: imported key material of %d bytes, fewer than %d", size, minImportBytes)
	}
	if s == RSAESPKCS1v15 {
		pair, ok := k.impl.(*rsaPrivate)
		if !ok {
			return nil, ErrScheme
		}
		if err := s.Available(); err != nil {
			return nil, err
		}
		return pair.decryptPKCS1(ciphertext, size)
	}
	material, err := k.Decrypt(s, ciphertext)
	if err != nil {
		return nil, err
	}
	if len(material) != size {
		material.Wipe()
		return nil, ErrDecrypt
	}
	return material, nil
}
