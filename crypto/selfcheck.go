package crypto

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
)

// ErrSelfCheck means that key material failed a round-trip test.
var ErrSelfCheck = errors.New("crypto: key material fails its self-check")

// SelfCheck unwraps key material and tests it, so that a new key version is checked in the form in which it will be
// stored. For a symmetric algorithm it encrypts and decrypts. For a key pair it tests each kind of operation, using the
// public key as clients receive it. An RSA key needs several private key operations, of some milliseconds each.
//
// SelfCheck can fail with [ErrSelfCheck], [ErrUnwrap], [ErrKeyringClosed], [ErrAlgorithm] or [ErrNotApproved].
func (k *Keyring) SelfCheck(b Binding, wrapped []byte) error {
	if err := b.Algorithm.Available(); err != nil {
		return err
	}
	material, err := k.Unwrap(b, wrapped)
	if err != nil {
		return err
	}
	defer material.Wipe()
	switch b.Algorithm.Kind() {
	case KindKeyPair:
		err = checkKeyPair(b.Algorithm, material)
	case KindMAC: // any secret of the right length works
		_, err = NewMACKey(b.Algorithm, material)
	default:
		err = checkCipher(b.Algorithm, material)
	}
	if err != nil {
		return fmt.Errorf("%w: %v: %w", ErrSelfCheck, b.Algorithm, err)
	}
	return nil
}

func randomBytes(n int) []byte {
	text := make([]byte, n)
	rand.Read(text)
	return text
}

// checkCipher tests that symmetric material decrypts its own ciphertext and rejects modified AAD.
func checkCipher(a Algorithm, material []byte) error {
	x, err := NewCipher(a, material)
	if err != nil {
		return err
	}
	text := randomBytes(DigestBytes)
	aad := randomBytes(DigestBytes)
	sealed := x.Seal(nil, text, aad)
	opened, err := x.Open(nil, sealed, aad)
	if err != nil {
		return err
	}
	if !bytes.Equal(opened, text) {
		return errors.New("decryption returns a different plaintext")
	}
	aad[0] ^= 1
	if _, err := x.Open(nil, sealed, aad); err == nil {
		return errors.New("decryption succeeds with the wrong AAD")
	}
	return nil
}

// checkKeyPair tests a private key with the default signature and encryption schemes. Further schemes use the same
// key in the same way, and would only keep other callers waiting.
func checkKeyPair(a Algorithm, material []byte) error {
	private, err := ParsePrivateKey(a, material)
	if err != nil {
		return err
	}
	public, err := ParsePublicKey(a, private.Public().DER())
	if err != nil {
		return err
	}
	info := a.info()
	if info.encapsulationBytes > 0 {
		return checkEncapsulation(private, public)
	}
	if err := checkSignature(private, public, info.signature[0]); err != nil || len(info.encryption) == 0 {
		return err
	}
	return checkEncryption(private, public, info.encryption[0])
}

// checkSignature signs a random digest, and checks that the signature verifies for that digest but not for an altered
// one.
func checkSignature(private *PrivateKey, public *PublicKey, s SignatureScheme) error {
	digest := randomBytes(cmp.Or(s.DigestBytes(), DigestBytes))
	signature, err := private.Sign(s, digest)
	if err != nil {
		return err
	}
	if ok, err := public.Verify(s, digest, signature); err != nil || !ok {
		return errors.Join(errors.New("a signature does not verify"), err)
	}
	digest[0] ^= 1
	if ok, err := public.Verify(s, digest, signature); err != nil || ok {
		return errors.Join(errors.New("a signature verifies for another digest"), err)
	}
	return nil
}

// checkEncryption checks that private decrypts a random plaintext that was encrypted with public.
func checkEncryption(private *PrivateKey, public *PublicKey, s EncryptionScheme) error {
	text := randomBytes(DigestBytes)
	ciphertext, err := public.Encrypt(s, text)
	if err != nil {
		return err
	}
	decrypted, err := private.Decrypt(s, ciphertext)
	if err != nil {
		return err
	}
	if !decrypted.Equal(text) {
		return errors.New("decryption returns a different plaintext")
	}
	return nil
}

// checkEncapsulation checks that private recovers a secret that was encapsulated with public.
func checkEncapsulation(private *PrivateKey, public *PublicKey) error {
	sent, ciphertext, err := public.Encapsulate()
	if err != nil {
		return err
	}
	defer sent.Wipe()
	received, err := private.Decapsulate(ciphertext)
	if err != nil {
		return err
	}
	defer received.Wipe()
	if !received.Equal(sent) {
		return errors.New("decapsulation returns a different secret")
	}
	return nil
}
