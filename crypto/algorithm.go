package crypto

import (
	"crypto/fips140"
	"errors"
	"fmt"
	"slices"
)

// Algorithm identifies the type of a key version. The numbers are stored in records, in bindings and, for symmetric
// algorithms, in blobs, so they never change. The key version's record determines the algorithm, and a blob's header
// must match it.
type Algorithm byte

// The algorithms, with the API's corresponding key specs.
const (
	AlgorithmXAES256GCM Algorithm = 1 // Aliyun_AES_256
	AlgorithmXSM4GCM    Algorithm = 2 // Aliyun_SM4
	AlgorithmRSA2048    Algorithm = 3 // RSA_2048
	AlgorithmRSA3072    Algorithm = 4 // RSA_3072
	AlgorithmECP256     Algorithm = 5 // EC_P256: NIST P-256
	AlgorithmECP256K    Algorithm = 6 // EC_P256K: secp256k1
	AlgorithmSM2        Algorithm = 7 // EC_SM2
)

// EncryptionScheme is a public-key encryption scheme, named as in the API.
type EncryptionScheme string

// The encryption schemes. OAEP uses an empty label, and MGF1 with the scheme's hash.
const (
	RSAESOAEPSHA256 EncryptionScheme = "RSAES_OAEP_SHA_256"
	RSAESOAEPSHA1   EncryptionScheme = "RSAES_OAEP_SHA_1"
	// only for importing key material; see [PrivateKey.DecryptImport]
	RSAESPKCS1v15 EncryptionScheme = "RSAES_PKCS1_V1_5"
	SM2PKE        EncryptionScheme = "SM2PKE" // GB/T 32918.4, as 0x04 || x || y || C3 || C2
)

// SignatureScheme is a scheme for signing a digest, named as in the API.
type SignatureScheme string

// The signature schemes. Each signs a digest of DigestBytes.
const (
	// MGF1 with SHA-256; signs with a 32-byte salt, verifies any length
	RSAPSSSHA256   SignatureScheme = "RSA_PSS_SHA_256"
	RSAPKCS1SHA256 SignatureScheme = "RSA_PKCS1_SHA_256"
	ECDSASHA256    SignatureScheme = "ECDSA_SHA_256" // ASN.1 DER
	SM2DSA         SignatureScheme = "SM2DSA"        // GB/T 32918.2, ASN.1 DER; the digest is SM3(Z(A) || message)
)

// DigestBytes is the length of the digest that every signature scheme takes.
const DigestBytes = 32

var (
	// ErrAlgorithm means that the algorithm is unknown or does not support the requested operation.
	ErrAlgorithm = errors.New("crypto: unsupported algorithm")
	// ErrScheme means that the key does not support the scheme.
	ErrScheme = errors.New("crypto: the key does not support this scheme")
	// ErrNotApproved means that the process runs in FIPS 140-only mode (GODEBUG=fips140=only), which forbids the
	// algorithm or scheme.
	ErrNotApproved = errors.New("crypto: not approved in FIPS 140-only mode")
)

// algorithmInfo describes an algorithm.
type algorithmInfo struct {
	name          string
	materialBytes int  // key length of a symmetric algorithm; otherwise 0
	approved      bool // approved by FIPS 140-3
	rsaBits       int  // modulus size of an RSA algorithm
	encryption    []EncryptionScheme
	signature     []SignatureScheme
}

// algorithms is indexed by Algorithm and is never modified.
var algorithms = [...]algorithmInfo{
	AlgorithmXAES256GCM: {name: "XAES-256-GCM", materialBytes: KeyBytes, approved: true},
	AlgorithmXSM4GCM:    {name: "XSM4-GCM", materialBytes: xsm4KeyBytes},
	AlgorithmRSA2048: {
		name: "RSA-2048", approved: true, rsaBits: 2048, encryption: rsaEncryption, signature: rsaSignature,
	},
	AlgorithmRSA3072: {
		name: "RSA-3072", approved: true, rsaBits: 3072, encryption: rsaEncryption, signature: rsaSignature,
	},
	AlgorithmECP256:  {name: "EC-P256", approved: true, signature: []SignatureScheme{ECDSASHA256}},
	AlgorithmECP256K: {name: "EC-P256K", signature: []SignatureScheme{ECDSASHA256}},
	AlgorithmSM2:     {name: "EC-SM2", encryption: []EncryptionScheme{SM2PKE}, signature: []SignatureScheme{SM2DSA}},
}

var (
	rsaEncryption = []EncryptionScheme{RSAESOAEPSHA256, RSAESOAEPSHA1}
	rsaSignature  = []SignatureScheme{RSAPSSSHA256, RSAPKCS1SHA256}
)

// info returns the algorithm's description, or the zero value if the algorithm is unknown.
func (a Algorithm) info() algorithmInfo {
	if int(a) < len(algorithms) {
		return algorithms[a]
	}
	return algorithmInfo{}
}

// String returns the algorithm's name.
func (a Algorithm) String() string {
	if name := a.info().name; name != "" {
		return name
	}
	return fmt.Sprintf("algorithm %d", byte(a))
}

// Symmetric reports whether the algorithm encrypts blobs with a [Cipher]. All other known algorithms use key pairs.
func (a Algorithm) Symmetric() bool { return a.MaterialBytes() != 0 }

// MaterialBytes returns the key length of a symmetric algorithm, or 0 for any other algorithm.
func (a Algorithm) MaterialBytes() int { return a.info().materialBytes }

// Available returns nil if the process may use the algorithm, and otherwise [ErrNotApproved] or [ErrAlgorithm].
func (a Algorithm) Available() error {
	info := a.info()
	if info.name == "" {
		return fmt.Errorf("%w: %v", ErrAlgorithm, a)
	}
	return checkApproved(info.approved, info.name)
}

// EncryptionSchemes returns the algorithm's encryption schemes in the order of the API documentation. The list never
// includes [RSAESPKCS1v15], which is only for imports.
func (a Algorithm) EncryptionSchemes() []EncryptionScheme { return slices.Clone(a.info().encryption) }

// SignatureSchemes returns the algorithm's signature schemes in the order of the API documentation.
func (a Algorithm) SignatureSchemes() []SignatureScheme { return slices.Clone(a.info().signature) }

// MaxPlaintext returns the maximum plaintext length in bytes for a scheme, or 0 if the algorithm does not support the
// scheme.
func (a Algorithm) MaxPlaintext(s EncryptionScheme) int {
	info := a.info()
	if !slices.Contains(info.encryption, s) {
		return 0
	}
	if s == SM2PKE {
		return maxSM2Plaintext
	}
	return info.rsaBits/8 - 2*oaepHash(s).Size() - 2 // RFC 8017 section 7.1.1
}

// CiphertextBytes returns the ciphertext length for a plaintext of the given length, or 0 if the scheme cannot encrypt
// a plaintext of that length. The algorithm must support the scheme.
func (a Algorithm) CiphertextBytes(s EncryptionScheme, plaintext int) int {
	if plaintext < 0 || plaintext > a.MaxPlaintext(s) {
		return 0
	}
	if s == SM2PKE {
		if plaintext == 0 {
			return 0
		}
		return sm2Overhead + plaintext
	}
	return a.info().rsaBits / 8
}

// Available returns nil if the process may use the scheme, and otherwise [ErrNotApproved] or [ErrScheme].
func (s EncryptionScheme) Available() error {
	switch s {
	case RSAESOAEPSHA256:
		return nil
	case RSAESOAEPSHA1, RSAESPKCS1v15, SM2PKE:
		return checkApproved(false, string(s))
	}
	return ErrScheme
}

// Available returns nil if the process may use the scheme, and otherwise [ErrNotApproved] or [ErrScheme]. The key's
// algorithm has to be checked separately with [Algorithm.Available].
func (s SignatureScheme) Available() error {
	switch s {
	case RSAPSSSHA256, RSAPKCS1SHA256, ECDSASHA256:
		return nil
	case SM2DSA:
		return checkApproved(false, string(s))
	}
	return ErrScheme
}

// checkApproved returns ErrNotApproved if the named algorithm or scheme is not approved and the process runs in FIPS
// 140-only mode.
func checkApproved(approved bool, name string) error {
	if approved || !fips140.Enforced() {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrNotApproved, name)
}

// checkEncryptionScheme checks that the algorithm supports the scheme and that the process may use both.
func (a Algorithm) checkEncryptionScheme(s EncryptionScheme) error {
	if !slices.Contains(a.info().encryption, s) {
		return ErrScheme
	}
	if err := a.Available(); err != nil {
		return err
	}
	return s.Available()
}

// checkSignatureScheme checks that the algorithm supports the scheme, that the process may use both, and that the
// digest has the right length.
func (a Algorithm) checkSignatureScheme(s SignatureScheme, digest []byte) error {
	if !slices.Contains(a.info().signature, s) {
		return ErrScheme
	}
	if err := a.Available(); err != nil {
		return err
	}
	if err := s.Available(); err != nil {
		return err
	}
	if len(digest) != DigestBytes {
		return ErrDigestLength
	}
	return nil
}
