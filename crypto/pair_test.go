package crypto

import (
	"bytes"
	"cmp"
	stdcrypto "crypto"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/asn1"
	"errors"
	"math/big"
	"reflect"
	"slices"
	"sync"
	"testing"

	"github.com/decred/dcrd/dcrec/secp256k1/v4"
	"github.com/emmansun/gmsm/sm2"

	"meridian/store/storetest/tier"
)

// pairAlgorithms are the asymmetric algorithms.
var pairAlgorithms = []Algorithm{
	AlgorithmRSA2048, AlgorithmRSA3072, AlgorithmRSA4096, AlgorithmECP256, AlgorithmECP384, AlgorithmECP521,
	AlgorithmECP256K, AlgorithmSM2, AlgorithmEd25519, AlgorithmMLDSA44, AlgorithmMLDSA65, AlgorithmMLDSA87,
}

// allEncryption and allSignature list every scheme, and two invalid names each.
var (
	allEncryption = []EncryptionScheme{RSAESOAEPSHA256, RSAESOAEPSHA1, RSAESPKCS1v15, SM2PKE, "RSAES_OAEP_SHA_512", ""}
	allSignature  = append(AWSSignatureSchemes(), SM2DSA, MLDSAMu, "RSA_PSS_SHA_512", "")
)

var testPairs sync.Map // maps each Algorithm to a func() (*PrivateKey, error)

// testPair returns a key pair that all tests share, because RSA keys are slow to generate.
func testPair(t testing.TB, a Algorithm) *PrivateKey {
	t.Helper()
	skipUnlessAvailable(t, a)
	once, _ := testPairs.LoadOrStore(a, sync.OnceValues(func() (*PrivateKey, error) {
		if a == AlgorithmRSA4096 {
			return storedRSA4096()
		}
		return GenerateKey(a)
	}))
	key, err := once.(func() (*PrivateKey, error))()
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// storedRSA4096 returns a key from the Wycheproof vectors, because generating one of this size takes seconds.
func storedRSA4096() (*PrivateKey, error) {
	file, err := readWycheproof("rsa_oaep_misc")
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(file.TestGroups, func(g wycheproofGroup) bool { return g.KeySize == 4096 })
	return ParsePrivateKey(AlgorithmRSA4096, file.TestGroups[i].PrivateKeyPKCS8)
}

// signedInput returns a valid input for Sign. That is a digest of the scheme's length or, for plain Ed25519, a whole
// message.
func signedInput(s SignatureScheme) []byte { return counting(3, cmp.Or(s.DigestBytes(), 100)) }

// verifyingSchemes returns the algorithm's signature schemes that verify their own signatures.
func verifyingSchemes(a Algorithm) []SignatureScheme {
	return slices.DeleteFunc(a.SignatureSchemes(), func(s SignatureScheme) bool { return s.VerifyingScheme() != s })
}

// eachPair runs f for each asymmetric algorithm that is available.
func eachPair(t *testing.T, f func(t *testing.T, k *PrivateKey)) {
	for _, a := range pairAlgorithms {
		t.Run(a.String(), func(t *testing.T) { f(t, testPair(t, a)) })
	}
}

func mustMarshal(t testing.TB, k *PrivateKey) Secret {
	t.Helper()
	material, err := k.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	return material
}

func mustSign(t testing.TB, k *PrivateKey, s SignatureScheme, digest []byte) []byte {
	t.Helper()
	signature, err := k.Sign(s, digest)
	if err != nil {
		t.Fatalf("%s: %v", s, err)
	}
	return signature
}

func mustEncrypt(t testing.TB, p *PublicKey, s EncryptionScheme, plaintext []byte) []byte {
	t.Helper()
	ciphertext, err := p.Encrypt(s, plaintext)
	if err != nil {
		t.Fatalf("%s: %v", s, err)
	}
	return ciphertext
}

// verifies reports whether a signature is valid. It fails the test if Verify returns an error.
func verifies(t testing.TB, p *PublicKey, s SignatureScheme, digest, signature []byte) bool {
	t.Helper()
	ok, err := p.Verify(s, digest, signature)
	if err != nil {
		t.Fatalf("%s: %v", s, err)
	}
	return ok
}

func TestKeyPairWorksAfterMarshalAndParse(t *testing.T) {
	eachPair(t, func(t *testing.T, k *PrivateKey) {
		a := k.Algorithm()
		material := mustMarshal(t, k)
		again, err := ParsePrivateKey(a, material)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(again.Public().DER(), k.Public().DER()) || !mustMarshal(t, again).Equal(material) {
			t.Error("the parsed key pair differs from the original")
		}
		public, err := ParsePublicKey(a, k.Public().DER())
		if err != nil {
			t.Fatal(err)
		}
		wantEqual(t, "algorithm of the parsed private key", again.Algorithm(), a)
		wantEqual(t, "algorithm of the public key", k.Public().Algorithm(), a)
		wantEqual(t, "algorithm of the parsed public key", public.Algorithm(), a)
		if !bytes.Equal(public.DER(), k.Public().DER()) {
			t.Error("the parsed public key differs from the original")
		}
		for _, s := range verifyingSchemes(a) {
			for _, signer := range []*PrivateKey{k, again} {
				if !verifies(t, public, s, signedInput(s), mustSign(t, signer, s, signedInput(s))) {
					t.Errorf("%s: a signature does not verify", s)
				}
			}
		}
		for _, s := range a.EncryptionSchemes() {
			if s.Available() != nil {
				continue
			}
			got, err := again.Decrypt(s, mustEncrypt(t, public, s, []byte("text")))
			if err != nil || string(got) != "text" {
				t.Errorf(`%s: decrypts to %q, %v; want "text" and no error`, s, []byte(got), err)
			}
		}
		material.Wipe()
		digest := signedInput(a.SignatureSchemes()[0])
		if !verifies(t, public, a.SignatureSchemes()[0], digest, mustSign(t, again, a.SignatureSchemes()[0], digest)) {
			t.Error("the parsed key pair fails after its input is wiped")
		}
		k.Public().DER()[0] ^= 1
		if _, err := ParsePublicKey(a, k.Public().DER()); err != nil {
			t.Error("changing the result of DER changed the key")
		}
	})
}

func TestGenerateKeyReturnsANewKeyEachTime(t *testing.T) {
	for _, a := range []Algorithm{
		AlgorithmRSA2048, AlgorithmECP256, AlgorithmECP384, AlgorithmECP521, AlgorithmECP256K, AlgorithmSM2,
		AlgorithmEd25519, AlgorithmMLDSA44,
	} {
		t.Run(a.String(), func(t *testing.T) {
			first := testPair(t, a)
			second, err := GenerateKey(a)
			if err != nil || bytes.Equal(first.Public().DER(), second.Public().DER()) {
				t.Errorf("got the error %v, or the same key twice; want a new key", err)
			}
		})
	}
}

func TestKeyPairFunctionsRejectOtherAlgorithms(t *testing.T) {
	for _, a := range []Algorithm{0, AlgorithmXAES256GCM, AlgorithmHMAC256, Algorithm(len(algorithms)), 255} {
		if k, err := GenerateKey(a); k != nil || !errors.Is(err, ErrAlgorithm) {
			t.Errorf("%v: GenerateKey returned %v, want only ErrAlgorithm", a, err)
		}
		if k, err := ParsePrivateKey(a, counting(1, 32)); k != nil || !errors.Is(err, ErrAlgorithm) {
			t.Errorf("%v: ParsePrivateKey returned %v, want only ErrAlgorithm", a, err)
		}
		if k, err := ParsePublicKey(a, testPair(t, AlgorithmECP256).Public().DER()); k != nil || !errors.Is(err, ErrAlgorithm) {
			t.Errorf("%v: ParsePublicKey returned %v, want only ErrAlgorithm", a, err)
		}
	}
}

func TestGeneratedRSAKeysHaveStandardParameters(t *testing.T) {
	for a, bits := range map[Algorithm]int{AlgorithmRSA2048: 2048, AlgorithmRSA3072: 3072} {
		key := testPair(t, a).impl.(*rsaPrivate).key
		wantEqual(t, a.String()+": bits", key.N.BitLen(), bits)
		wantEqual(t, a.String()+": exponent", key.E, 65537)
		wantEqual(t, a.String()+": primes", len(key.Primes), 2)
	}
}

func TestSchemesOfOtherKeysAreRejected(t *testing.T) {
	eachPair(t, func(t *testing.T, k *PrivateKey) {
		a := k.Algorithm()
		digest := counting(0, DigestBytes)
		for _, s := range allSignature {
			if slices.Contains(a.SignatureSchemes(), s) {
				continue
			}
			if _, err := k.Sign(s, digest); !errors.Is(err, ErrScheme) {
				t.Errorf("Sign with %q: %v; want ErrScheme", s, err)
			}
			if ok, err := k.Public().Verify(s, digest, []byte("signature")); ok || !errors.Is(err, ErrScheme) {
				t.Errorf("Verify with %q: %v, %v; want false and ErrScheme", s, ok, err)
			}
		}
		for _, s := range allEncryption {
			if slices.Contains(a.EncryptionSchemes(), s) {
				continue
			}
			if _, err := k.Public().Encrypt(s, []byte("text")); !errors.Is(err, ErrScheme) {
				t.Errorf("Encrypt with %q: %v; want ErrScheme", s, err)
			}
			if _, err := k.Decrypt(s, make([]byte, 256)); !errors.Is(err, ErrScheme) {
				t.Errorf("Decrypt with %q: %v; want ErrScheme", s, err)
			}
			// There is one exception: an RSA key accepts PKCS #1 v1.5 when it decrypts imported key material.
			_, rsaKey := rsaOf(a.info().rsaBits)
			if _, err := k.DecryptImport(s, make([]byte, 256), 32); !errors.Is(err, ErrScheme) && (s != RSAESPKCS1v15 || !rsaKey) {
				t.Errorf("DecryptImport with %q returned %v; want ErrScheme", s, err)
			}
			wantEqual(t, "MaxPlaintext of "+string(s), a.MaxPlaintext(s), 0)
			wantEqual(t, "CiphertextBytes of "+string(s), a.CiphertextBytes(s, 1), 0)
		}
	})
}

func TestDigestsOfOtherLengthsAreRejected(t *testing.T) {
	eachPair(t, func(t *testing.T, k *PrivateKey) {
		for _, s := range k.Algorithm().SignatureSchemes() {
			for _, size := range []int{0, 1, 31, 32, 33, 47, 48, 49, 63, 64, 65} {
				if s.SignsMessage() || size == s.DigestBytes() {
					continue
				}
				if _, err := k.Sign(s, make([]byte, size)); !errors.Is(err, ErrDigestLength) {
					t.Errorf("%s signs %d bytes: %v; want ErrDigestLength", s, size, err)
				}
				if ok, err := k.Public().Verify(s, make([]byte, size), nil); ok || !errors.Is(err, ErrDigestLength) {
					t.Errorf("%s verifies %d bytes: %v, %v; want false and ErrDigestLength", s, size, ok, err)
				}
			}
		}
	})
}

func TestChangedSignaturesAreRejected(t *testing.T) {
	tier.Slow(t)
	eachPair(t, func(t *testing.T, k *PrivateKey) {
		p := k.Public()
		for _, s := range verifyingSchemes(k.Algorithm()) {
			digest := signedInput(s)
			signature := mustSign(t, k, s, digest)
			for i := 0; i < len(signature); i += 1 + len(signature)/100 { // long signatures are slow to verify
				changed := bytes.Clone(signature)
				changed[i] ^= 1 << (i % 8)
				if verifies(t, p, s, digest, changed) {
					t.Errorf("%s: the signature verifies with byte %d changed", s, i)
				}
				if verifies(t, p, s, digest, signature[:i]) {
					t.Errorf("%s: the signature verifies when truncated to %d bytes", s, i)
				}
			}
			if verifies(t, p, s, digest, append(bytes.Clone(signature), 0)) || verifies(t, p, s, digest, append([]byte{0}, signature...)) {
				t.Errorf("%s: verifies with a byte more", s)
			}
			other := bytes.Clone(digest)
			other[len(other)-1] ^= 1
			if verifies(t, p, s, other, signature) {
				t.Errorf("%s: verifies for another digest", s)
			}
			if !verifies(t, p, s, digest, signature) {
				t.Errorf("%s: the signature itself does not verify", s)
			}
		}
	})
}

func TestPSSSignsWithA32ByteSaltAndVerifiesAny(t *testing.T) {
	for _, a := range []Algorithm{AlgorithmRSA2048, AlgorithmRSA3072} {
		k := testPair(t, a)
		key := k.impl.(*rsaPrivate).key
		digest := sha256.Sum256([]byte("text"))
		maxSalt := key.Size() - sha256.Size - 2
		for _, salt := range []int{rsa.PSSSaltLengthEqualsHash, 1, 20, 31, 33, 64, maxSalt} {
			if salt > sha256.Size && notApproved(RSAESOAEPSHA1.Available()) {
				continue // FIPS 140-only mode cannot sign with such a salt
			}
			signature, err := rsa.SignPSS(rand.Reader, key, stdcrypto.SHA256, digest[:], &rsa.PSSOptions{SaltLength: salt})
			if err != nil {
				t.Fatal(err)
			}
			if !verifies(t, k.Public(), RSAPSSSHA256, digest[:], signature) {
				t.Errorf("%v: a signature with a salt of %d bytes does not verify", a, salt)
			}
		}
		signature := mustSign(t, k, RSAPSSSHA256, digest[:])
		if err := rsa.VerifyPSS(&key.PublicKey, stdcrypto.SHA256, digest[:], signature, &rsa.PSSOptions{SaltLength: 32}); err != nil {
			t.Errorf("%v: the package's signature does not have a salt of 32 bytes: %v", a, err)
		}
		if bytes.Equal(signature, mustSign(t, k, RSAPSSSHA256, digest[:])) {
			t.Errorf("%v: two signatures are the same", a)
		}
	}
}

// derPair encodes r and s as a DER signature.
func derPair(t testing.TB, r, s *big.Int) []byte {
	t.Helper()
	der, err := asn1.Marshal(struct{ R, S *big.Int }{r, s})
	if err != nil {
		t.Fatal(err)
	}
	return der
}

// curveOrder returns the order of the curve of an algorithm.
func curveOrder(a Algorithm) *big.Int {
	switch a {
	case AlgorithmECP256:
		return elliptic.P256().Params().N
	case AlgorithmECP256K:
		return secp256k1.Params().N
	}
	return sm2.P256().Params().N
}

func TestSignaturesAreStrictDER(t *testing.T) {
	for _, a := range []Algorithm{AlgorithmECP256, AlgorithmECP256K, AlgorithmSM2} {
		t.Run(a.String(), func(t *testing.T) {
			k, scheme, n := testPair(t, a), a.SignatureSchemes()[0], curveOrder(a)
			digest := counting(5, DigestBytes)
			var r, s *big.Int
			var signature []byte
			// Sign until r and s both take the full 32 bytes, so that the cases below have a known layout.
			for {
				signature = mustSign(t, k, scheme, digest)
				var pair struct{ R, S *big.Int }
				if rest, err := asn1.Unmarshal(signature, &pair); err != nil || len(rest) != 0 {
					t.Fatalf("decoding the signature: %v, with %d trailing bytes", err, len(rest))
				}
				r, s = pair.R, pair.S
				if r.BitLen() > 248 && s.BitLen() > 248 {
					break
				}
				digest[0]++ // change the digest, because signing is deterministic (RFC 6979)
			}
			if !bytes.Equal(derPair(t, r, s), signature) {
				t.Fatal("the signature is not in DER")
			}
			body := signature[2:]
			rEnd := 2 + int(body[1])
			rDER, sDER := body[:rEnd], body[rEnd:]
			sequence := func(parts ...[]byte) []byte {
				b := slices.Concat(parts...)
				return append([]byte{0x30, byte(len(b))}, b...)
			}
			padded := func(integer []byte) []byte {
				return slices.Concat([]byte{0x02, integer[1] + 1, 0}, integer[2:])
			}
			one := big.NewInt(1)
			for name, bad := range map[string][]byte{
				"nothing":                   nil,
				"a trailing byte":           append(bytes.Clone(signature), 0),
				"an extra byte after s":     sequence(rDER, sDER, []byte{0}),
				"an integer more":           sequence(rDER, sDER, []byte{2, 1, 1}),
				"no s":                      sequence(rDER),
				"a length in the long form": slices.Concat([]byte{0x30, 0x81, byte(len(body))}, body),
				"an indefinite length":      slices.Concat([]byte{0x30, 0x80}, body, []byte{0, 0}),
				"a zero before r":           sequence(padded(rDER), sDER),
				"a zero before s":           sequence(rDER, padded(sDER)),
				"a long length of r":        sequence([]byte{2, 0x81, rDER[1]}, rDER[2:], sDER),
				"an r without bytes":        sequence([]byte{2, 0}, sDER),
				"an s without bytes":        sequence(rDER, []byte{2, 0}),
				"r and s as bytes":          slices.Concat(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))),
				"a set":                     append([]byte{0x31}, signature[1:]...),
				"octets for r":              sequence(append([]byte{4}, rDER[1:]...), sDER),
				"r is 0":                    derPair(t, new(big.Int), s),
				"s is 0":                    derPair(t, r, new(big.Int)),
				"both are 0":                derPair(t, new(big.Int), new(big.Int)),
				"r is negative":             derPair(t, new(big.Int).Sub(r, n), s),
				"s is negative":             derPair(t, r, new(big.Int).Sub(s, n)),
				"r is the order":            derPair(t, n, s),
				"s is the order":            derPair(t, r, n),
				"r plus the order":          derPair(t, new(big.Int).Add(r, n), s),
				"s plus the order":          derPair(t, r, new(big.Int).Add(s, n)),
				"r plus 2^256":              derPair(t, new(big.Int).Add(r, new(big.Int).Lsh(one, 256)), s),
				"s plus 2^256":              derPair(t, r, new(big.Int).Add(s, new(big.Int).Lsh(one, 256))),
				"r and s exchanged":         derPair(t, s, r),
				"r is 1":                    derPair(t, one, s),
				"s is the order less one":   derPair(t, r, new(big.Int).Sub(n, one)),
				"both are 1":                derPair(t, one, one),
				"an empty sequence":         {0x30, 0},
			} {
				if verifies(t, k.Public(), scheme, digest, bad) {
					t.Errorf("%s: verifies", name)
				}
			}
			if !verifies(t, k.Public(), scheme, digest, signature) {
				t.Error("the signature itself does not verify")
			}
			// If (r, s) is a valid signature and n is the curve's order, then (r, n - s) is valid too in ECDSA, but not in
			// SM2.
			other := derPair(t, r, new(big.Int).Sub(n, s))
			if got := verifies(t, k.Public(), scheme, digest, other); got != (scheme == ECDSASHA256) {
				t.Errorf("the signature with n - s verifies: %v, want %v", got, !got)
			}
		})
	}
}

func TestPairConcurrentUse(t *testing.T) {
	eachPair(t, func(t *testing.T, k *PrivateKey) {
		k, err := ParsePrivateKey(k.Algorithm(), mustMarshal(t, k)) // a fresh copy, without precomputed values
		if err != nil {
			t.Fatal(err)
		}
		var wg sync.WaitGroup
		for worker := range 4 {
			wg.Go(func() {
				for range 2 {
					for _, s := range verifyingSchemes(k.Algorithm()) {
						digest := signedInput(s)
						digest[0] = byte(worker)
						signature, err := k.Sign(s, digest)
						if err != nil {
							t.Error(err)
							return
						}
						if ok, err := k.Public().Verify(s, digest, signature); err != nil || !ok {
							t.Errorf("worker %d: Verify returned %v, %v; want true and no error", worker, ok, err)
						}
					}
				}
			})
		}
		wg.Wait()
	})
}

func TestSharedSecretNeedsTwoKeysOnOneNISTCurve(t *testing.T) {
	eachPair(t, func(t *testing.T, k *PrivateKey) {
		for _, other := range pairAlgorithms {
			if other.Available() != nil {
				continue
			}
			var want error
			if other != k.Algorithm() || !slices.Contains(other.Usages(), UsageKeyAgreement) {
				want = ErrScheme
			}
			if _, err := k.SharedSecret(testPair(t, other).Public()); !errors.Is(err, want) {
				t.Errorf("with a key of %v: %v; want %v", other, err, want)
			}
		}
	})
}

// The PKCS #8 encoding names the public key's algorithm and holds the same key. TestOpenSSLPublicKeys checks that
// OpenSSL can read it.
func TestPKCS8EncodesTheSameKeyPair(t *testing.T) {
	eachPair(t, func(t *testing.T, k *PrivateKey) {
		material, err := k.PKCS8()
		if err != nil {
			t.Fatal(err)
		}
		var private privateKeyInfo
		var public subjectPublicKeyInfo
		mustUnmarshalDER(t, material, &private)
		mustUnmarshalDER(t, k.Public().DER(), &public)
		if !reflect.DeepEqual(private.Algorithm, public.Algorithm) {
			t.Errorf("the algorithm is %v, want that of the public key, %v", private.Algorithm, public.Algorithm)
		}
		if a := k.Algorithm(); a == AlgorithmECP256K || a == AlgorithmSM2 {
			var inner ecPrivateKey
			mustUnmarshalDER(t, private.PrivateKey, &inner)
			material = inner.Scalar
		}
		if !bytes.Equal(mustParsePrivate(t, k.Algorithm(), material).Public().DER(), k.Public().DER()) {
			t.Error("the result holds another key")
		}
	})
}

func mustUnmarshalDER[T any](t *testing.T, der []byte, to *T) {
	t.Helper()
	if rest, err := asn1.Unmarshal(der, to); err != nil || len(rest) > 0 {
		t.Fatalf("decoding %T: %v, with %d trailing bytes", to, err, len(rest))
	}
}
