package crypto

import (
	"bytes"
	"errors"
	"fmt"

	kwp "github.com/tink-crypto/tink-go/v2/kwp/subtle"
)

// These schemes are only for importing key material, and carry material that is too large for RSA alone. A ciphertext
// is a random AES key of 128 or 256 bits under RSA-OAEP, followed by the material under AES key wrap with padding
// (RFC 5649). PKCS #11 calls this CKM_RSA_AES_KEY_WRAP.
const (
	RSAAESKeyWrapSHA256 EncryptionScheme = "RSA_AES_KEY_WRAP_SHA_256"
	RSAAESKeyWrapSHA1   EncryptionScheme = "RSA_AES_KEY_WRAP_SHA_1"
)

// keyWrapSchemes gives the scheme that encrypts the AES key.
var keyWrapSchemes = map[EncryptionScheme]EncryptionScheme{
	RSAAESKeyWrapSHA256: RSAESOAEPSHA256,
	RSAAESKeyWrapSHA1:   RSAESOAEPSHA1,
}

// WrapsKey reports whether the scheme uses AES key wrap, which takes material of at least 16 bytes.
func (s EncryptionScheme) WrapsKey() bool { return keyWrapSchemes[s] != "" }

// ErrMaterial means that key material does not fit the key's algorithm.
var ErrMaterial = errors.New("crypto: unusable key material")

// materialError is an [ErrMaterial] whose text is a sentence fragment for the owner of the material.
type materialError string

func (e materialError) Error() string { return string(e) }
func (e materialError) Unwrap() error { return ErrMaterial }

func badMaterial(format string, args ...any) error {
	return materialError(fmt.Sprintf(format, args...))
}

// importLevel is the feature level from which key pairs and HMAC keys can be imported.
const importLevel = 9

// ImportLevel returns the feature level that a region needs for imported keys of this algorithm, or 0 if it is unknown.
func (a Algorithm) ImportLevel() uint32 {
	if a.Kind() == KindKeyPair || a.Kind() == KindMAC {
		return max(a.FeatureLevel(), importLevel)
	}
	return a.FeatureLevel()
}

// ImportSchemes returns the schemes that can wrap imported material of this algorithm. The first is the default.
func (a Algorithm) ImportSchemes() []EncryptionScheme {
	switch {
	case a.Kind() == KindCipher: // PKCS #1 v1.5 is safe only for material of a known length
		return []EncryptionScheme{RSAESOAEPSHA256, RSAESOAEPSHA1, RSAESPKCS1v15, RSAAESKeyWrapSHA256, RSAAESKeyWrapSHA1}
	case a.info().rsaBits > 0:
		return []EncryptionScheme{RSAAESKeyWrapSHA256, RSAAESKeyWrapSHA1}
	}
	return []EncryptionScheme{RSAAESKeyWrapSHA256, RSAAESKeyWrapSHA1, RSAESOAEPSHA256, RSAESOAEPSHA1}
}

// NormalizeMaterial checks imported material, and returns a copy in its stored form. The secret of a cipher or an HMAC
// key stays as it is. A private key in DER (PKCS #8, PKCS #1 or SEC 1) becomes the result of [PrivateKey.Marshal]. The
// caller must wipe both. An error that matches [ErrMaterial] explains the problem, and reveals no secret.
func (a Algorithm) NormalizeMaterial(material []byte) (Secret, error) {
	if err := a.Available(); err != nil {
		return nil, err
	}
	if a.Kind() == KindKeyPair {
		return normalizePrivateKey(a, material)
	}
	low, high := a.materialRange()
	switch size := len(material); {
	case low == high && size != low:
		return nil, badMaterial("it is %d bytes, but a key of spec %s needs %d bytes", size, a.Spec(), low)
	case size < low || size > high:
		return nil, badMaterial("it is %d bytes, but a key of spec %s needs %d to %d bytes", size, a.Spec(), low, high)
	}
	return bytes.Clone(material), nil
}

// materialRange returns the lengths that the secret of a cipher or an HMAC key can have. HMAC keys take those of Vault,
// whose keys of 32 bytes work with every hash.
func (a Algorithm) materialRange() (low, high int) {
	if a.Kind() == KindMAC {
		return min(a.MaterialBytes(), 32), 512
	}
	return a.MaterialBytes(), a.MaterialBytes()
}

// WrapImport encrypts key material for [PrivateKey.UnwrapImport]. It rejects [RSAESPKCS1v15].
func (p *PublicKey) WrapImport(s EncryptionScheme, material []byte) ([]byte, error) {
	inner, wrapsKey := keyWrapSchemes[s]
	if !wrapsKey {
		return p.Encrypt(s, material)
	}
	key := Secret(randomBytes(KeyBytes))
	defer key.Wipe()
	head, err := p.Encrypt(inner, key)
	if err != nil {
		return nil, err
	}
	wrapper, err := kwp.NewKWP(key)
	if err != nil {
		return nil, err
	}
	tail, err := wrapper.Wrap(material)
	return append(head, tail...), err
}

// UnwrapImport decrypts imported material for a key of the algorithm a, and returns it as
// [Algorithm.NormalizeMaterial] does. The errors are those of that function and of [PrivateKey.DecryptImport], whose
// warning about [RSAESPKCS1v15] applies.
func (k *PrivateKey) UnwrapImport(s EncryptionScheme, ciphertext []byte, a Algorithm) (Secret, error) {
	var material Secret
	var err error
	switch inner, wrapsKey := keyWrapSchemes[s]; {
	case wrapsKey:
		material, err = k.unwrapUnderAES(inner, ciphertext)
	case s == RSAESPKCS1v15 && a.Kind() == KindCipher:
		material, err = k.DecryptImport(s, ciphertext, a.MaterialBytes())
	default:
		material, err = k.Decrypt(s, ciphertext)
	}
	if err != nil {
		return nil, err
	}
	defer material.Wipe()
	return a.NormalizeMaterial(material)
}

func (k *PrivateKey) unwrapUnderAES(s EncryptionScheme, ciphertext []byte) (Secret, error) {
	size := min(k.Algorithm().CiphertextBytes(s, 0), len(ciphertext))
	key, err := k.Decrypt(s, ciphertext[:size])
	if err != nil {
		return nil, err
	}
	defer key.Wipe()
	wrapper, err := kwp.NewKWP(key)
	if err != nil {
		return nil, ErrDecrypt
	}
	material, err := wrapper.Unwrap(ciphertext[size:])
	if err != nil {
		return nil, ErrDecrypt
	}
	return material, nil
}
