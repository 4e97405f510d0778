package crypto

import (
	"bytes"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
)

var (
	// ErrPublicKey means that the bytes are not a valid public key for the algorithm. The reason that is added to it
	// does not quote the bytes and may be shown to the client.
	ErrPublicKey = errors.New("crypto: not a public key of this kind")
	// ErrPlaintextLength means that a plaintext is too long for the key and scheme, or is empty although the scheme
	// does not allow that.
	ErrPlaintextLength = errors.New("crypto: invalid plaintext length for this key and scheme")
)

// PublicKey is the public half of a key pair. It is safe for concurrent use.
type PublicKey struct {
	algorithm Algorithm
	impl      publicKeyImpl
	der       []byte
}

// publicKeyImpl holds the algorithm-specific public key operations. The caller has already checked that the scheme is
// supported and available and that the digest or plaintext has a valid length.
type publicKeyImpl interface {
	verify(s SignatureScheme, digest, signature []byte) bool
	encrypt(s EncryptionScheme, plaintext []byte) ([]byte, error)
}

// subjectPublicKeyInfo is the ASN.1 structure of RFC 5280 section 4.1.2.7.
type subjectPublicKeyInfo struct {
	Algorithm pkix.AlgorithmIdentifier
	PublicKey asn1.BitString
}

var (
	oidRSA = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 1} // RFC 8017
	oidEC  = asn1.ObjectIdentifier{1, 2, 840, 10045, 2, 1}     // RFC 5480
)

// ParsePublicKey parses a DER-encoded SubjectPublicKeyInfo without trailing bytes. An RSA key must have exactly the
// algorithm's size and an odd exponent from 65537 to 2^31-1. An elliptic curve point must be uncompressed. It can fail
// with [ErrPublicKey], [ErrAlgorithm] or [ErrNotApproved].
func ParsePublicKey(a Algorithm, der []byte) (*PublicKey, error) {
	if err := a.checkHasPairs(); err != nil {
		return nil, err
	}
	var info subjectPublicKeyInfo
	rest, err := asn1.Unmarshal(der, &info)
	switch {
	case err != nil:
		return nil, badPublicKey("not a DER-encoded SubjectPublicKeyInfo")
	case len(rest) != 0:
		return nil, badPublicKey("%d trailing bytes after the SubjectPublicKeyInfo", len(rest))
	}
	p, err := a.info().pairs.parsePublic(a, info)
	if err != nil {
		return nil, err
	}
	// Accept only the canonical encoding. This rejects unused bits, unexpected parameters, and anything else that
	// encoding/asn1 tolerates.
	if !bytes.Equal(p.der, der) {
		return nil, badPublicKey("not a DER-encoded SubjectPublicKeyInfo")
	}
	return p, nil
}

// ParseVerifyingKey is like [ParsePublicKey] for a key of any spec that has the signature scheme. It fails with
// [ErrScheme] for every other key.
func ParseVerifyingKey(s SignatureScheme, der []byte) (*PublicKey, error) {
	for i, info := range algorithms {
		if !slices.Contains(info.signature, s) {
			continue
		}
		if p, err := ParsePublicKey(Algorithm(i), der); !errors.Is(err, ErrPublicKey) {
			return p, err
		}
	}
	return nil, ErrScheme
}

// badPublicKey returns ErrPublicKey with a reason.
func badPublicKey(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrPublicKey}, args...)...)
}

// newPublicKey builds a PublicKey and its DER encoding from an algorithm identifier, its DER-encoded parameters and the
// key bytes.
func newPublicKey(
	a Algorithm, impl publicKeyImpl, oid asn1.ObjectIdentifier, parameters, key []byte,
) (*PublicKey, error) {
	der, err := asn1.Marshal(subjectPublicKeyInfo{
		Algorithm: pkix.AlgorithmIdentifier{Algorithm: oid, Parameters: asn1.RawValue{FullBytes: parameters}},
		PublicKey: asn1.BitString{Bytes: key, BitLength: 8 * len(key)},
	})
	if err != nil {
		return nil, fmt.Errorf("crypto: encode %v public key: %w", a, err)
	}
	return &PublicKey{algorithm: a, impl: impl, der: der}, nil
}

// DER returns the SubjectPublicKeyInfo in DER.
func (p *PublicKey) DER() []byte { return bytes.Clone(p.der) }

// Algorithm returns the key's algorithm.
func (p *PublicKey) Algorithm() Algorithm { return p.algorithm }

// Verify reports whether signature is valid for a digest. ECDSA and SM2 signatures must be in strict
// ASN.1 DER. A malformed signature is invalid, not an error. Verify can fail with [ErrScheme], [ErrDigestLength] or
// [ErrNotApproved]. It fails with ErrScheme also if s is not its own [SignatureScheme.VerifyingScheme].
func (p *PublicKey) Verify(s SignatureScheme, digest, signature []byte) (bool, error) {
	if err := p.algorithm.checkSignatureScheme(s, digest); err != nil {
		return false, err
	}
	if s.VerifyingScheme() != s {
		return false, ErrScheme
	}
	return p.impl.verify(s, digest, signature), nil
}

// Encrypt encrypts plaintext. [Algorithm.CiphertextBytes] gives the length of the result. It can fail with [ErrScheme],
// [ErrPlaintextLength] or [ErrNotApproved].
func (p *PublicKey) Encrypt(s EncryptionScheme, plaintext []byte) ([]byte, error) {
	if err := p.algorithm.checkEncryptionScheme(s); err != nil {
		return nil, err
	}
	if p.algorithm.CiphertextBytes(s, len(plaintext)) == 0 {
		return nil, ErrPlaintextLength
	}
	ciphertext, err := p.impl.encrypt(s, plaintext)
	if err != nil {
		return nil, fmt.Errorf("crypto: encrypt with %v: %w", p.algorithm, err)
	}
	return ciphertext, nil
}
