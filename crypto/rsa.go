package crypto

import (
	stdcrypto "crypto"
	"crypto/rand"
	"crypto/rsa"
	_ "crypto/sha1" // of RSAESOAEPSHA1
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
)

const (
	rsaExponent = 65537     // the exponent of generated keys, and the minimum for foreign keys
	maxExponent = 1<<31 - 1 // the maximum that crypto/rsa accepts
)

// oaepHash returns the hash that an OAEP scheme uses for both the label and the mask.
func oaepHash(s EncryptionScheme) stdcrypto.Hash {
	if s == RSAESOAEPSHA1 {
		return stdcrypto.SHA1
	}
	return stdcrypto.SHA256
}

type (
	rsaPairs   struct{}
	rsaPrivate struct{ key *rsa.PrivateKey }
	rsaPublic  struct{ key *rsa.PublicKey }
)

func (rsaPairs) generate(a Algorithm) (*PrivateKey, error) {
	key, err := rsa.GenerateKey(rand.Reader, a.info().rsaBits)
	if err != nil {
		return nil, fmt.Errorf("crypto: generate %v key pair: %w", a, err)
	}
	return newRSA(a, key)
}

// parsePrivate parses and validates an RSA private key in PKCS #8. It drops the decoder's error, which could reveal
// parts of the key.
func (rsaPairs) parsePrivate(a Algorithm, material []byte) (*PrivateKey, error) {
	parsed, err := x509.ParsePKCS8PrivateKey(material)
	if err != nil {
		return nil, fmt.Errorf("%w: not PKCS#8", ErrPrivateKey)
	}
	key, ok := parsed.(*rsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("%w: not an RSA key", ErrPrivateKey)
	}
	bits := a.info().rsaBits
	switch {
	case key.N.BitLen() != bits:
		return nil, fmt.Errorf("%w: an RSA key of %d bits, not %d", ErrPrivateKey, key.N.BitLen(), bits)
	case key.E != rsaExponent:
		return nil, fmt.Errorf("%w: an RSA key with the exponent %d, not %d", ErrPrivateKey, key.E, rsaExponent)
	case len(key.Primes) != 2 || key.Primes[0].BitLen() != bits/2 || key.Primes[1].BitLen() != bits/2:
		return nil, fmt.Errorf("%w: an RSA key that does not have two primes of %d bits", ErrPrivateKey, bits/2)
	case key.Validate() != nil:
		return nil, fmt.Errorf("%w: an RSA key with inconsistent parameters", ErrPrivateKey)
	}
	return newRSA(a, key)
}

func newRSA(a Algorithm, key *rsa.PrivateKey) (*PrivateKey, error) {
	public, err := newRSAPublic(a, &key.PublicKey)
	if err != nil {
		return nil, err
	}
	return &PrivateKey{impl: &rsaPrivate{key}, public: public}, nil
}

func newRSAPublic(a Algorithm, key *rsa.PublicKey) (*PublicKey, error) {
	return newPublicKey(a, &rsaPublic{key}, oidRSA, asn1.NullBytes, x509.MarshalPKCS1PublicKey(key))
}

// parsePublic parses an RSA public key. It requires an odd modulus of exactly the algorithm's size, and an odd
// exponent from rsaExponent to maxExponent.
func (rsaPairs) parsePublic(a Algorithm, info subjectPublicKeyInfo) (*PublicKey, error) {
	if !info.Algorithm.Algorithm.Equal(oidRSA) {
		return nil, badPublicKey("not an RSA key")
	}
	key, err := x509.ParsePKCS1PublicKey(info.PublicKey.Bytes)
	if err != nil {
		return nil, badPublicKey("an RSA key that is not in DER, or whose exponent is above %d", maxExponent)
	}
	switch bits := a.info().rsaBits; {
	case key.N.BitLen() != bits:
		return nil, badPublicKey("an RSA key of %d bits, not %d", key.N.BitLen(), bits)
	case key.N.Bit(0) == 0:
		return nil, badPublicKey("an RSA key with an even modulus")
	case key.E < rsaExponent:
		return nil, badPublicKey("an RSA key with the exponent %d, below %d", key.E, rsaExponent)
	case key.E%2 == 0:
		return nil, badPublicKey("an RSA key with an even exponent")
	case key.E > maxExponent:
		return nil, badPublicKey("an RSA key with an exponent above %d", maxExponent)
	}
	return newRSAPublic(a, key)
}

func (k *rsaPrivate) marshal() (Secret, error) { return x509.MarshalPKCS8PrivateKey(k.key) }

func (k *rsaPrivate) sign(s SignatureScheme, digest []byte) ([]byte, error) {
	if !s.info().pss {
		return rsa.SignPKCS1v15(nil, k.key, s.Hash(), digest)
	}
	return rsa.SignPSS(rand.Reader, k.key, s.Hash(), digest, &rsa.PSSOptions{SaltLength: len(digest)})
}

func (k *rsaPrivate) decrypt(s EncryptionScheme, ciphertext []byte) (Secret, error) {
	if len(ciphertext) != k.key.Size() { // crypto/rsa would treat a shorter input as having leading zeros
		return nil, ErrDecrypt
	}
	return k.key.Decrypt(nil, ciphertext, &rsa.OAEPOptions{Hash: oaepHash(s)})
}

// decryptPKCS1 decrypts a PKCS #1 v1.5 ciphertext whose plaintext has a known size. If the padding is invalid,
// rsa.DecryptPKCS1v15SessionKey silently leaves its output unchanged. decryptPKCS1 therefore decrypts twice, into
// buffers with different random bytes, and fails if the results differ. Both outcomes take the same time.
func (k *rsaPrivate) decryptPKCS1(ciphertext []byte, size int) (Secret, error) {
	if len(ciphertext) != k.key.Size() {
		return nil, ErrDecrypt
	}
	material := make(Secret, size)
	second := make(Secret, size)
	defer second.Wipe()
	for _, out := range []Secret{material, second} {
		rand.Read(out)
		//lint:ignore SA1019 users import keys with this scheme, and the function's documentation allows this use
		if err := rsa.DecryptPKCS1v15SessionKey(nil, k.key, ciphertext, out); err != nil {
			material.Wipe()
			return nil, ErrDecrypt
		}
	}
	if !material.Equal(second) {
		material.Wipe()
		return nil, ErrDecrypt
	}
	return material, nil
}

func (p *rsaPublic) verify(s SignatureScheme, digest, signature []byte) bool {
	if !s.info().pss {
		return rsa.VerifyPKCS1v15(p.key, s.Hash(), digest, signature) == nil
	}
	options := &rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthAuto}
	return rsa.VerifyPSS(p.key, s.Hash(), digest, signature, options) == nil
}

func (p *rsaPublic) encrypt(s EncryptionScheme, plaintext []byte) ([]byte, error) {
	ciphertext, err := rsa.EncryptOAEP(oaepHash(s).New(), rand.Reader, p.key, plaintext, nil)
	if errors.Is(err, rsa.ErrMessageTooLong) {
		return nil, ErrPlaintextLength
	}
	return ciphertext, err
}
