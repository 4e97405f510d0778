package crypto

import (
	"cmp"
	stdcrypto "crypto"
	"slices"
)

// SignatureScheme is a scheme for signing, named as in the API.
type SignatureScheme string

// The signature schemes.
const (
	// PSS uses MGF1 with the scheme's hash. It signs with a salt as long as the digest, and verifies any length.
	RSAPSSSHA256   SignatureScheme = "RSA_PSS_SHA_256"
	RSAPSSSHA384   SignatureScheme = "RSASSA_PSS_SHA_384"
	RSAPSSSHA512   SignatureScheme = "RSASSA_PSS_SHA_512"
	RSAPKCS1SHA256 SignatureScheme = "RSA_PKCS1_SHA_256"
	RSAPKCS1SHA384 SignatureScheme = "RSASSA_PKCS1_V1_5_SHA_384"
	RSAPKCS1SHA512 SignatureScheme = "RSASSA_PKCS1_V1_5_SHA_512"
	ECDSASHA256    SignatureScheme = "ECDSA_SHA_256" // ASN.1 DER
	ECDSASHA384    SignatureScheme = "ECDSA_SHA_384"
	ECDSASHA512    SignatureScheme = "ECDSA_SHA_512"
	Ed25519        SignatureScheme = "ED25519_SHA_512"    // RFC 8032; signs the message itself
	Ed25519ph      SignatureScheme = "ED25519_PH_SHA_512" // RFC 8032, without a context
	SM2DSA         SignatureScheme = "SM2DSA"             // GB/T 32918.2, ASN.1 DER; the digest is SM3(Z(A) || message)
	MLDSA          SignatureScheme = "ML_DSA_SHAKE_256"   // FIPS 204, without a context; signs the message itself
	// MLDSAMu makes a signature of [MLDSA] from mu, the result of [NewMuHash]. It cannot verify. It has a name of its
	// own because mu is as long as a SHA-512 digest, whose signature would never verify.
	MLDSAMu SignatureScheme = "ML_DSA_EXTERNAL_MU"
)

// DigestBytes is the length of a SHA-256 or SM3 digest. [SignatureScheme.DigestBytes] gives the length for a scheme.
const DigestBytes = 32

// signatureInfo describes a signature scheme and its input.
type signatureInfo struct {
	scheme      SignatureScheme
	awsName     string          // the name in the AWS API, if it differs
	notInAWS    bool            // the AWS API does not offer the scheme by name
	digestBytes int             // 0 if the scheme signs the message itself
	hash        stdcrypto.Hash  // 0 unless the digest is a standard hash of the message alone
	pss         bool            // RSA pads with PSS instead of PKCS #1 v1.5
	approved    bool            // approved by FIPS 140-3
	prehash     SignatureScheme // see [SignatureScheme.PrehashScheme]
	mu          SignatureScheme // see [SignatureScheme.MuScheme]
}

// signatureSchemes is the only table of signature schemes. It is in the order in which AWS lists those of a key, and is
// never modified.
var signatureSchemes = []signatureInfo{
	{scheme: RSAPKCS1SHA256, awsName: "RSASSA_PKCS1_V1_5_SHA_256", digestBytes: 32, hash: stdcrypto.SHA256, approved: true},
	{scheme: RSAPKCS1SHA384, digestBytes: 48, hash: stdcrypto.SHA384, approved: true},
	{scheme: RSAPKCS1SHA512, digestBytes: 64, hash: stdcrypto.SHA512, approved: true},
	{scheme: RSAPSSSHA256, awsName: "RSASSA_PSS_SHA_256", digestBytes: 32, hash: stdcrypto.SHA256, pss: true, approved: true},
	{scheme: RSAPSSSHA384, digestBytes: 48, hash: stdcrypto.SHA384, pss: true, approved: true},
	{scheme: RSAPSSSHA512, digestBytes: 64, hash: stdcrypto.SHA512, pss: true, approved: true},
	{scheme: ECDSASHA256, digestBytes: 32, hash: stdcrypto.SHA256, approved: true},
	{scheme: ECDSASHA384, digestBytes: 48, hash: stdcrypto.SHA384, approved: true},
	{scheme: ECDSASHA512, digestBytes: 64, hash: stdcrypto.SHA512, approved: true},
	{scheme: Ed25519, prehash: Ed25519ph, approved: true},
	{scheme: Ed25519ph, digestBytes: 64, hash: stdcrypto.SHA512, approved: true},
	{scheme: SM2DSA, notInAWS: true, digestBytes: 32},
	{scheme: MLDSA, mu: MLDSAMu, approved: true},
	{scheme: MLDSAMu, notInAWS: true, digestBytes: muBytes, approved: true},
}

// findSignatureInfo returns the first row that matches, or an empty row.
func findSignatureInfo(matches func(signatureInfo) bool) signatureInfo {
	if i := slices.IndexFunc(signatureSchemes, matches); i >= 0 {
		return signatureSchemes[i]
	}
	return signatureInfo{}
}

// info returns the scheme's description, which is empty if the scheme is unknown.
func (s SignatureScheme) info() signatureInfo {
	return findSignatureInfo(func(info signatureInfo) bool { return info.scheme == s })
}

// AWSSignatureSchemes returns the schemes that the AWS API names, in the order in which AWS lists those of a key.
func AWSSignatureSchemes() (all []SignatureScheme) {
	for _, info := range signatureSchemes {
		if !info.notInAWS {
			all = append(all, info.scheme)
		}
	}
	return all
}

// AWSName returns the name of one of [AWSSignatureSchemes] in the AWS API.
func (s SignatureScheme) AWSName() string { return cmp.Or(s.info().awsName, string(s)) }

// Available returns nil if the process may use the scheme, and otherwise [ErrNotApproved] or [ErrScheme]. The key's
// algorithm has to be checked separately with [Algorithm.Available].
func (s SignatureScheme) Available() error {
	if info := s.info(); info.scheme != "" {
		return checkApproved(info.approved, string(s))
	}
	return ErrScheme
}

// DigestBytes returns the length of the digest that the scheme signs, or 0 if the scheme signs the message itself or is
// unknown.
func (s SignatureScheme) DigestBytes() int { return s.info().digestBytes }

// Hash returns the hash that turns a message into the scheme's digest, or 0 if there is none. See also
// [SignatureScheme.HashesPublicKey].
func (s SignatureScheme) Hash() stdcrypto.Hash { return s.info().hash }

// SignsMessage reports whether the scheme takes the message itself instead of a digest.
func (s SignatureScheme) SignsMessage() bool { return s.info().scheme != "" && s.DigestBytes() == 0 }

// HashesPublicKey reports whether the scheme's digest depends on the key, so that only [PublicKey.NewHash] computes it.
func (s SignatureScheme) HashesPublicKey() bool { return s.DigestBytes() != 0 && s.Hash() == 0 }

// PrehashScheme returns the variant of a scheme that signs a standard digest instead of the message, or "" if there is
// none. The variant's signatures verify only with the variant.
func (s SignatureScheme) PrehashScheme() SignatureScheme { return s.info().prehash }

// MuScheme returns the scheme that makes the signatures of s from mu instead of the message, or "" if there is none.
func (s SignatureScheme) MuScheme() SignatureScheme { return s.info().mu }

// VerifyingScheme returns the scheme that verifies the signatures of s. That is s, unless s signs mu: Go verifies only
// from the message.
func (s SignatureScheme) VerifyingScheme() SignatureScheme {
	whole := findSignatureInfo(func(info signatureInfo) bool { return s != "" && info.mu == s })
	return cmp.Or(whole.scheme, s)
}

// DigestLengths returns the lengths of the digests that signature schemes take, in ascending order.
func DigestLengths() (all []int) {
	for _, info := range signatureSchemes {
		if info.digestBytes != 0 && !slices.Contains(all, info.digestBytes) {
			all = append(all, info.digestBytes)
		}
	}
	slices.Sort(all)
	return all
}

// IsSignatureLength reports whether all signatures of some key spec have this many bytes. That is never so for the
// signatures in ASN.1 DER.
func IsSignatureLength(n int) bool {
	hasLength := func(info *algorithmInfo) bool { return cmp.Or(info.signatureBytes, info.rsaBits/8) == n }
	return n > 0 && findAlgorithm(hasLength) != 0
}

// checkSignatureScheme checks that the algorithm supports the scheme, that the process may use both, and that the
// digest has the right length.
func (a Algorithm) checkSignatureScheme(s SignatureScheme, digest []byte) error {
	if !slices.Contains(a.info().signature, s) {
		return ErrScheme
	}
	if err := cmp.Or(a.Available(), s.Available()); err != nil {
		return err
	}
	if want := s.DigestBytes(); want != 0 && len(digest) != want {
		return ErrDigestLength
	}
	return nil
}
