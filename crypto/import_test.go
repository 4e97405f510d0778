package crypto

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"math/big"
	"strings"
	"testing"
)

// foreignForms returns the DER encodings in which a user may import k. The first is PKCS #8. The second is PKCS #1 for
// an RSA key, and SEC 1 for an elliptic curve key. Any other key has only the first.
func foreignForms(t testing.TB, k *PrivateKey) [][]byte {
	t.Helper()
	pkcs8, err := k.PKCS8()
	if err != nil {
		t.Fatal(err)
	}
	var info privateKeyInfo
	if _, err := asn1.Unmarshal(pkcs8, &info); err != nil {
		t.Fatal(err)
	}
	switch curve := k.Algorithm().info().curveOID; {
	case k.Algorithm().info().oid != nil:
		return [][]byte{pkcs8}
	case curve == nil:
		// This is an RSA key, so info.PrivateKey holds it in PKCS #1.
		return [][]byte{pkcs8, info.PrivateKey, otherRSAForm(t, info.PrivateKey)}
	default:
		var sec1 foreignECKey
		if _, err := asn1.Unmarshal(info.PrivateKey, &sec1); err != nil {
			t.Fatal(err)
		}
		sec1.Curve = curve
		return [][]byte{pkcs8, mustDER(t, sec1)}
	}
}

// otherRSAForm returns an equivalent RSA key in PKCS #1, with the primes swapped and a larger private exponent.
func otherRSAForm(t testing.TB, der []byte) []byte {
	t.Helper()
	key, err := x509.ParsePKCS1PrivateKey(der)
	if err != nil {
		t.Fatal(err)
	}
	p, q := key.Primes[0], key.Primes[1]
	totient := new(big.Int).Mul(new(big.Int).Sub(p, big.NewInt(1)), new(big.Int).Sub(q, big.NewInt(1)))
	// Adding half the totient to the private exponent gives an equivalent exponent.
	multiple := totient.Rsh(totient, 1)
	d := new(big.Int).Add(new(big.Int).Mod(key.D, multiple), multiple)
	return x509.MarshalPKCS1PrivateKey(&rsa.PrivateKey{PublicKey: key.PublicKey, D: d, Primes: []*big.Int{q, p}})
}

// wantMaterialOf requires that the stored material is a private key whose public key equals that of the given key.
func wantMaterialOf(t *testing.T, k *PrivateKey, stored Secret, err error) {
	t.Helper()
	var parsed *PrivateKey
	if err == nil {
		parsed, err = ParsePrivateKey(k.Algorithm(), stored)
	}
	if err != nil || !bytes.Equal(parsed.Public().DER(), k.Public().DER()) {
		t.Fatalf("got %v; want the material of the key", err)
	}
}

func mustDER(t testing.TB, key foreignECKey) []byte {
	t.Helper()
	der, err := asn1.Marshal(key)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

// A second import into a KMS key must supply the same material as the first, which is checked by comparing bytes. So
// all encodings of one private key must be stored as the same bytes.
func TestEachFormOfAPrivateKeyIsStoredAlike(t *testing.T) {
	eachPair(t, func(t *testing.T, k *PrivateKey) {
		forms := foreignForms(t, k)
		first, err := k.Algorithm().NormalizeMaterial(forms[0])
		wantMaterialOf(t, k, first, err)
		for i, der := range forms {
			stored, err := k.Algorithm().NormalizeMaterial(der)
			if err != nil || !stored.Equal(first) {
				t.Errorf("form %d: %v; want the same material", i, err)
			}
			for _, damaged := range [][]byte{der[:len(der)-1], append(bytes.Clone(der), 0)} {
				if _, err := k.Algorithm().NormalizeMaterial(damaged); !errors.Is(err, ErrMaterial) {
					t.Errorf("form %d in %d of %d bytes: %v; want ErrMaterial", i, len(damaged), len(der), err)
				}
			}
		}
	})
}

func TestScalarWithoutItsLeadingZerosIsImported(t *testing.T) {
	scalar := counting(0, 32) // starts with a zero byte, which the encoding below omits
	key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), scalar)
	if err != nil {
		t.Fatal(err)
	}
	want, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	short := mustDER(t, foreignECKey{1, scalar[1:], AlgorithmECP256.info().curveOID})
	if got, err := AlgorithmECP256.NormalizeMaterial(short); err != nil || !got.Equal(want) {
		t.Errorf("NormalizeMaterial: %v; want the key with the whole scalar", err)
	}
}

// NormalizeMaterial rejects key material that does not suit the algorithm, and its error says why.
func TestUnusableMaterialIsExplained(t *testing.T) {
	// In FIPS-only mode, which is what makes this curve unavailable, the 1024-bit RSA key cannot be generated.
	skipUnlessAvailable(t, AlgorithmECP256K)
	small, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	p256 := AlgorithmECP256.info().curveOID
	for _, tc := range []struct {
		a        Algorithm
		material []byte
		want     string // part of the error, or "" if the material is valid
	}{
		{AlgorithmXAES256GCM, counting(0, 31), "needs 32 bytes"},
		{AlgorithmHMAC224, counting(0, 27), "needs 28 to 512 bytes"},
		{AlgorithmHMAC224, counting(0, 28), ""},
		{AlgorithmHMAC512, counting(0, 31), "needs 32 to 512 bytes"},
		{AlgorithmHMAC512, counting(0, 32), ""},
		{AlgorithmHMAC256, counting(0, 512), ""},
		{AlgorithmHMAC256, counting(0, 513), "it is 513 bytes"},
		{AlgorithmECP256, nil, "not a private key"},
		{AlgorithmECP256, testPair(t, AlgorithmECP256).Public().DER(), "not a private key"},
		{AlgorithmECP256, foreignForms(t, testPair(t, AlgorithmECP256K))[1], "spec EC_P256K, not EC_P256"},
		{AlgorithmECP256, mustDER(t, foreignECKey{1, counting(0, 32), nil}), "curve"},
		{AlgorithmECP256, mustDER(t, foreignECKey{1, make([]byte, 32), p256}), "not a private key"},
		{AlgorithmECP256, mustDER(t, foreignECKey{1, counting(0, 33), p256}), "not a private key"},
		{AlgorithmRSA3072, foreignForms(t, testPair(t, AlgorithmRSA2048))[1], "spec RSA_2048, not RSA_3072"},
		{AlgorithmRSA2048, x509.MarshalPKCS1PrivateKey(small), "1024 bits"},
	} {
		_, err := tc.a.NormalizeMaterial(tc.material)
		isRight := errors.Is(err, ErrMaterial) && strings.Contains(err.Error(), tc.want)
		if tc.want == "" && err != nil || tc.want != "" && !isRight {
			t.Errorf("%v, %d bytes: %v; want %q", tc.a, len(tc.material), err, tc.want)
		}
	}
}

// An elliptic curve key in SEC 1 is a sequence of the version 1, the private scalar and the curve.
func TestMalformedSEC1KeyIsNotImported(t *testing.T) {
	key := foreignECKey{Version: 1, Scalar: counting(1, 32), Curve: AlgorithmECP256.info().curveOID}
	if _, err := AlgorithmECP256.NormalizeMaterial(mustDER(t, key)); err != nil {
		t.Fatalf("the well-formed key: got %v, want no error", err)
	}
	key.Version = 2
	onlyVersion, err := asn1.Marshal(struct{ Version int }{Version: 1})
	if err != nil {
		t.Fatal(err)
	}
	for name, der := range map[string][]byte{
		"version 2":                 mustDER(t, key),
		"nothing after the version": onlyVersion,
	} {
		if _, err := AlgorithmECP256.NormalizeMaterial(der); !errors.Is(err, errNoPrivateKey) {
			t.Errorf("%s: got %v, want %v", name, err, errNoPrivateKey)
		}
	}
}

// An RSA-4096 private key is too large for RSA-OAEP alone, but can be imported with RSA plus AES key wrap. The wrapped
// key has two parts: 256 bytes of RSA ciphertext, and then the output of AES key wrap. Truncating or changing either
// part makes the import fail.
func TestKeyWrapCarriesALargeKeyAndDetectsChanges(t *testing.T) {
	wrapping := testPair(t, AlgorithmRSA2048)
	k := testPair(t, AlgorithmRSA4096)
	der := foreignForms(t, k)[0]
	if _, err := wrapping.Public().WrapImport(RSAESOAEPSHA256, der); !errors.Is(err, ErrPlaintextLength) {
		t.Errorf("RSA alone: %v; want ErrPlaintextLength", err)
	}
	wrapped, err := wrapping.Public().WrapImport(RSAAESKeyWrapSHA256, der)
	if err != nil {
		t.Fatal(err)
	}
	got, err := wrapping.UnwrapImport(RSAAESKeyWrapSHA256, wrapped, AlgorithmRSA4096)
	wantMaterialOf(t, k, got, err)
	changed := func(i int) []byte {
		damaged := bytes.Clone(wrapped)
		damaged[i] ^= 1
		return damaged
	}
	last := len(wrapped) - 1
	for i, damaged := range [][]byte{nil, wrapped[:255], wrapped[:256], wrapped[:last], changed(9), changed(last)} {
		if _, err := wrapping.UnwrapImport(RSAAESKeyWrapSHA256, damaged, AlgorithmRSA4096); !errors.Is(err, ErrDecrypt) {
			t.Errorf("damage %d: %v; want ErrDecrypt", i, err)
		}
	}
}

func FuzzNormalizeMaterial(f *testing.F) {
	for _, a := range pairAlgorithms {
		if a.Available() != nil {
			continue
		}
		for _, der := range foreignForms(f, testPair(f, a)) {
			f.Add(byte(a), der)
		}
	}
	f.Fuzz(func(t *testing.T, number byte, material []byte) {
		a := Algorithm(number)
		stored, err := a.NormalizeMaterial(material)
		if err != nil && !errors.Is(err, ErrMaterial) && a.Available() == nil {
			t.Fatalf("%v, %x: %v; want ErrMaterial", a, material, err)
		}
		if err == nil && a.Kind() == KindKeyPair {
			if err := checkKeyPair(a, stored); err != nil {
				t.Fatalf("%v, %x: accepted, but %v", a, material, err)
			}
		}
	})
}
