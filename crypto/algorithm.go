package crypto

import (
	"cmp"
	stdcrypto "crypto"
	"crypto/elliptic"
	"crypto/fips140"
	"crypto/mldsa"
	"crypto/mlkem"
	_ "crypto/sha256" // for the hashes in the tables
	_ "crypto/sha512"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
)

// Algorithm identifies a key spec, the type of a key and its versions. The numbers are stored in records, in bindings
// and in blobs, so they never change. A blob's header must match the algorithm in its key version's record.
type Algorithm byte

// The algorithms.
const (
	AlgorithmXAES256GCM Algorithm = 1
	AlgorithmXSM4GCM    Algorithm = 2
	AlgorithmRSA2048    Algorithm = 3
	AlgorithmRSA3072    Algorithm = 4
	AlgorithmECP256     Algorithm = 5 // NIST P-256
	AlgorithmECP256K    Algorithm = 6 // secp256k1
	AlgorithmSM2        Algorithm = 7
	AlgorithmRSA4096    Algorithm = 8
	AlgorithmECP384     Algorithm = 9
	AlgorithmECP521     Algorithm = 10
	AlgorithmEd25519    Algorithm = 11
	AlgorithmHMAC224    Algorithm = 12
	AlgorithmHMAC256    Algorithm = 13
	AlgorithmHMAC384    Algorithm = 14
	AlgorithmHMAC512    Algorithm = 15
	AlgorithmMLDSA44    Algorithm = 16
	AlgorithmMLDSA65    Algorithm = 17
	AlgorithmMLDSA87    Algorithm = 18
	AlgorithmMLKEM768   Algorithm = 19
	AlgorithmMLKEM1024  Algorithm = 20
)

// Kind says what the material of a key is. An unknown algorithm has the kind 0.
type Kind byte

// The kinds of keys.
const (
	KindCipher  Kind = iota + 1 // a secret for a [Cipher]
	KindKeyPair                 // a [PrivateKey]
	KindMAC                     // a secret for a [MACKey]
)

// The key usages, named as in the API. Where Alibaba Cloud has no name for a usage, spec or scheme, it has that of AWS.
const (
	UsageEncrypt      = "ENCRYPT/DECRYPT"
	UsageSign         = "SIGN/VERIFY"
	UsageMAC          = "GENERATE_VERIFY_MAC"
	UsageKeyAgreement = "KEY_AGREEMENT"
	UsageEncapsulate  = "ENCAPSULATE_DECAPSULATE"
)

// ECDH names the only scheme for key agreement.
const ECDH = "ECDH"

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

var (
	// ErrAlgorithm means that the algorithm is unknown or does not support the requested operation.
	ErrAlgorithm = errors.New("crypto: unsupported algorithm")
	// ErrScheme means that the key does not support the scheme.
	ErrScheme = errors.New("crypto: the key does not support this scheme")
	// ErrNotApproved means that the process runs in FIPS 140-only mode (GODEBUG=fips140=only), which forbids the
	// algorithm or scheme.
	ErrNotApproved = errors.New("crypto: not approved in FIPS 140-only mode")
	// ErrNotInBuild means that the program was built with a FIPS 140-3 module (GOFIPS140) that lacks the algorithm.
	ErrNotInBuild = errors.New("crypto: not in this build's FIPS 140-3 module")
)

// algorithmInfo describes a key spec.
type algorithmInfo struct {
	name           string // in errors
	spec, awsSpec  string // in the native API and in the AWS API
	awsChinaOnly   bool   // AWS has the spec only in its regions in China
	level          uint32 // the feature level that introduced the spec
	approved       bool   // approved by FIPS 140-3
	notInModule    string // the version of Go's FIPS 140-3 module that lacks the algorithm, if any
	kind           Kind
	usages         []string              // the default first
	materialBytes  int                   // the length of the secret, unless the key is a pair
	pairs          pairFamily            // the implementation of a key pair
	oid            asn1.ObjectIdentifier // names the spec in encoded keys; nil for RSA and the curves, which share theirs
	cacheWeight    uint32                // see [Algorithm.CacheWeight]; 0 means 1
	rsaBits        int
	curveName      string
	curveOID       asn1.ObjectIdentifier
	encryption     []EncryptionScheme // the default first
	signature      []SignatureScheme  // the default first
	signatureBytes int                // the length of every signature; 0 for RSA and for signatures in ASN.1 DER
	macScheme      string
	macHash        stdcrypto.Hash

	encapsulationBytes   int // see [Algorithm.EncapsulationBytes]
	noImport, noRotation bool
}

// algorithms is the only table of key specs. It is indexed by Algorithm and is never modified.
var algorithms = [...]algorithmInfo{
	AlgorithmXAES256GCM: {
		name: "XAES-256-GCM", spec: "Aliyun_AES_256", awsSpec: "SYMMETRIC_DEFAULT", level: 1, approved: true,
		kind: KindCipher, usages: []string{UsageEncrypt}, materialBytes: KeyBytes,
	},
	AlgorithmXSM4GCM: {
		name: "XSM4-GCM", spec: "Aliyun_SM4", awsSpec: "SYMMETRIC_DEFAULT", awsChinaOnly: true, level: 1,
		kind: KindCipher, usages: []string{UsageEncrypt}, materialBytes: xsm4KeyBytes,
	},
	AlgorithmRSA2048: {
		name: "RSA-2048", spec: "RSA_2048", awsSpec: "RSA_2048", level: 1, approved: true, kind: KindKeyPair,
		usages: bothUsages, pairs: rsaPairs{}, rsaBits: 2048, encryption: rsaEncryption, signature: rsaSignature,
	},
	AlgorithmRSA3072: {
		name: "RSA-3072", spec: "RSA_3072", awsSpec: "RSA_3072", level: 1, approved: true, kind: KindKeyPair,
		usages: bothUsages, pairs: rsaPairs{}, rsaBits: 3072, encryption: rsaEncryption, signature: rsaSignature,
	},
	AlgorithmECP256: {
		name: "EC-P256", spec: "EC_P256", awsSpec: "ECC_NIST_P256", level: 1, approved: true, kind: KindKeyPair,
		usages: nistUsages, pairs: nistPairs{elliptic.P256()}, signature: []SignatureScheme{ECDSASHA256},
		curveName: "NIST P-256", curveOID: asn1.ObjectIdentifier{1, 2, 840, 10045, 3, 1, 7}, // RFC 5480
	},
	AlgorithmECP256K: {
		name: "EC-P256K", spec: "EC_P256K", awsSpec: "ECC_SECG_P256K1", level: 1, kind: KindKeyPair,
		usages: []string{UsageSign}, pairs: secp256k1Pairs{}, signature: []SignatureScheme{ECDSASHA256},
		curveName: "secp256k1", curveOID: asn1.ObjectIdentifier{1, 3, 132, 0, 10}, // SEC 2
	},
	AlgorithmSM2: {
		name: "EC-SM2", spec: "EC_SM2", awsSpec: "SM2", awsChinaOnly: true, level: 1, kind: KindKeyPair, usages: bothUsages,
		pairs: sm2Pairs{}, encryption: []EncryptionScheme{SM2PKE}, signature: []SignatureScheme{SM2DSA},
		curveName: "SM2", curveOID: asn1.ObjectIdentifier{1, 2, 156, 10197, 1, 301}, // GM/T 0006
	},
	AlgorithmRSA4096: {
		name: "RSA-4096", spec: "RSA_4096", awsSpec: "RSA_4096", level: 8, approved: true, kind: KindKeyPair,
		usages: bothUsages, pairs: rsaPairs{}, rsaBits: 4096, encryption: rsaEncryption, signature: rsaSignature,
	},
	AlgorithmECP384: {
		name: "EC-P384", spec: "ECC_NIST_P384", awsSpec: "ECC_NIST_P384", level: 8, approved: true, kind: KindKeyPair,
		usages: nistUsages, pairs: nistPairs{elliptic.P384()}, signature: []SignatureScheme{ECDSASHA384},
		curveName: "NIST P-384", curveOID: asn1.ObjectIdentifier{1, 3, 132, 0, 34}, // RFC 5480
	},
	AlgorithmECP521: {
		name: "EC-P521", spec: "ECC_NIST_P521", awsSpec: "ECC_NIST_P521", level: 8, approved: true, kind: KindKeyPair,
		usages: nistUsages, pairs: nistPairs{elliptic.P521()}, signature: []SignatureScheme{ECDSASHA512},
		curveName: "NIST P-521", curveOID: asn1.ObjectIdentifier{1, 3, 132, 0, 35}, // RFC 5480
	},
	AlgorithmEd25519: {
		name: "Ed25519", spec: "ECC_NIST_EDWARDS25519", awsSpec: "ECC_NIST_EDWARDS25519", level: 8, approved: true,
		kind: KindKeyPair, usages: []string{UsageSign}, pairs: ed25519Pairs{},
		oid:       asn1.ObjectIdentifier{1, 3, 101, 112}, // RFC 8410
		signature: []SignatureScheme{Ed25519, Ed25519ph}, signatureBytes: 64,
	},
	AlgorithmHMAC224: hmacInfo("HMAC_224", "HMAC_SHA_224", stdcrypto.SHA224),
	AlgorithmHMAC256: hmacInfo("HMAC_256", "HMAC_SHA_256", stdcrypto.SHA256),
	AlgorithmHMAC384: hmacInfo("HMAC_384", "HMAC_SHA_384", stdcrypto.SHA384),
	AlgorithmHMAC512: hmacInfo("HMAC_512", "HMAC_SHA_512", stdcrypto.SHA512),
	AlgorithmMLDSA44: mldsaInfo("ML_DSA_44", mldsa.MLDSA44(), 17),
	AlgorithmMLDSA65: mldsaInfo("ML_DSA_65", mldsa.MLDSA65(), 18),
	AlgorithmMLDSA87: mldsaInfo("ML_DSA_87", mldsa.MLDSA87(), 19),

	AlgorithmMLKEM768:  mlkemInfo("768", mlkem768, 2, mlkem.CiphertextSize768),
	AlgorithmMLKEM1024: mlkemInfo("1024", mlkem1024, 3, mlkem.CiphertextSize1024),
}

func hmacInfo(spec, scheme string, hash stdcrypto.Hash) algorithmInfo {
	return algorithmInfo{
		name: "HMAC-" + hash.String(), spec: spec, awsSpec: spec, level: 8, approved: true, kind: KindMAC,
		usages: []string{UsageMAC}, materialBytes: hash.Size(), macScheme: scheme, macHash: hash, noRotation: true,
	}
}

var (
	bothUsages    = []string{UsageEncrypt, UsageSign}
	rsaEncryption = []EncryptionScheme{RSAESOAEPSHA256, RSAESOAEPSHA1}
	rsaSignature  = []SignatureScheme{
		RSAPSSSHA256, RSAPKCS1SHA256, RSAPSSSHA384, RSAPKCS1SHA384, RSAPSSSHA512, RSAPKCS1SHA512,
	}
	nistUsages = []string{UsageSign, UsageKeyAgreement}
)

// info returns the algorithm's description, which is empty if the algorithm is unknown.
func (a Algorithm) info() *algorithmInfo {
	if int(a) < len(algorithms) {
		return &algorithms[a]
	}
	return &algorithms[0]
}

// KeySpecs returns the API's names of all key specs, in the order of the API documentation.
func KeySpecs() (all []string) {
	for _, info := range algorithms[1:] {
		all = append(all, info.spec)
	}
	return all
}

// MissingSpecs returns the key specs that fail with [ErrNotInBuild]. A default build has none.
func MissingSpecs() []string {
	return slices.DeleteFunc(KeySpecs(), func(spec string) bool {
		return !errors.Is(AlgorithmOf(spec).Available(), ErrNotInBuild)
	})
}

// AlgorithmOf returns the algorithm of the key spec with this name in the API, or 0 if the spec is unknown.
func AlgorithmOf(spec string) Algorithm {
	return findAlgorithm(func(info *algorithmInfo) bool { return info.spec == spec })
}

// findAlgorithm returns the first algorithm that matches, or 0.
func findAlgorithm(matches func(*algorithmInfo) bool) Algorithm {
	for a := Algorithm(1); int(a) < len(algorithms); a++ {
		if matches(a.info()) {
			return a
		}
	}
	return 0
}

// Spec returns the name of the key spec in the API.
func (a Algorithm) Spec() string { return a.info().spec }

// AWSSpec returns the name of the key spec in the AWS API, and whether AWS has the spec only in its regions in China.
func (a Algorithm) AWSSpec() (name string, chinaOnly bool) {
	return a.info().awsSpec, a.info().awsChinaOnly
}

// FeatureLevel returns the feature level that a region needs for keys of this algorithm, or 0 if it is unknown.
func (a Algorithm) FeatureLevel() uint32 { return a.info().level }

// Kind returns the kind of the algorithm's keys.
func (a Algorithm) Kind() Kind { return a.info().kind }

// CanImport reports whether the material of a key can be imported. See [Algorithm.ImportLevel].
func (a Algorithm) CanImport() bool { return a.Kind() != 0 && !a.info().noImport }

// CanRotate reports whether a key can get further versions. HMAC and ML-KEM keys have only one: their results do
// not name a version, and a wrong version would silently give a wrong result.
func (a Algorithm) CanRotate() bool { return !a.info().noRotation }

// CanAutoRotate reports whether a key can be rotated on a schedule.
func (a Algorithm) CanAutoRotate() bool { return a.Kind() == KindCipher }

// UsesPrimaryVersion reports whether a new version of a key replaces the primary version. Otherwise the versions are
// used side by side, and each request names one.
func (a Algorithm) UsesPrimaryVersion() bool { return a.Kind() == KindCipher }

// Usages returns the usages that a key can have. The first is the default.
func (a Algorithm) Usages() []string { return slices.Clone(a.info().usages) }

// SchemeNames returns the names of the schemes that the given key specs have for a usage. It lists each scheme once, in
// the order of the API documentation.
func SchemeNames(usage string, specs ...string) (all []string) {
	for _, spec := range specs {
		switch info := AlgorithmOf(spec).info(); usage {
		case UsageEncrypt:
			all = appendNew(all, info.encryption)
		case UsageSign:
			all = appendNew(all, info.signature)
		case UsageMAC:
			if info.kind == KindMAC {
				all = appendNew(all, []string{info.macScheme})
			}
		case UsageKeyAgreement:
			if slices.Contains(info.usages, usage) {
				all = appendNew(all, []string{ECDH})
			}
		case UsageEncapsulate:
			if slices.Contains(info.usages, usage) {
				all = appendNew(all, []string{MLKEM})
			}
		}
	}
	return all
}

// appendNew appends the names of the schemes that are not yet in names.
func appendNew[Scheme ~string](names []string, schemes []Scheme) []string {
	for _, s := range schemes {
		if !slices.Contains(names, string(s)) {
			names = append(names, string(s))
		}
	}
	return names
}

// String returns the algorithm's name.
func (a Algorithm) String() string {
	if name := a.info().name; name != "" {
		return name
	}
	return fmt.Sprintf("algorithm %d", byte(a))
}

// MACScheme returns the name of the only scheme of an HMAC key, or "" for any other key.
func (a Algorithm) MACScheme() string { return a.info().macScheme }

// MaterialBytes returns the length of the secret of a cipher or a generated HMAC key, or 0 for any other algorithm.
func (a Algorithm) MaterialBytes() int { return a.info().materialBytes }

// CacheWeight returns the memory that a parsed key takes, in units of an ordinary key version of about 5 KB.
func (a Algorithm) CacheWeight() uint32 { return max(a.info().cacheWeight, 1) }

// Approved reports whether FIPS 140-3 approves the algorithm, whichever mode this process runs in.
func (a Algorithm) Approved() bool { return a.info().approved }

// Available returns nil if the process may use the algorithm, and otherwise [ErrNotApproved], [ErrNotInBuild] or
// [ErrAlgorithm].
func (a Algorithm) Available() error {
	info := a.info()
	switch {
	case info.name == "":
		return fmt.Errorf("%w: %v", ErrAlgorithm, a)
	case info.notInModule == fips140.Version():
		return fmt.Errorf("%w: %v", ErrNotInBuild, a)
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
	case RSAESOAEPSHA256, RSAAESKeyWrapSHA256:
		return nil
	case RSAESOAEPSHA1, RSAAESKeyWrapSHA1, RSAESPKCS1v15, SM2PKE:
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
	return cmp.Or(a.Available(), s.Available())
}
