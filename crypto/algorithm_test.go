package crypto

import (
	"crypto/fips140"
	"errors"
	"slices"
	"testing"
)

// Algorithm numbers are stored on disk and in blobs, and scheme names are part of the API. Neither may change.
func TestAlgorithmNumbersAndSchemesAreFixed(t *testing.T) {
	rsaEncrypts := []EncryptionScheme{"RSAES_OAEP_SHA_256", "RSAES_OAEP_SHA_1"}
	rsaSigns := []SignatureScheme{
		"RSA_PSS_SHA_256", "RSA_PKCS1_SHA_256", "RSASSA_PSS_SHA_384", "RSASSA_PKCS1_V1_5_SHA_384",
		"RSASSA_PSS_SHA_512", "RSASSA_PKCS1_V1_5_SHA_512",
	}
	ecdsaSigns := []SignatureScheme{"ECDSA_SHA_256"}
	mldsaSigns := []SignatureScheme{"ML_DSA_SHAKE_256", "ML_DSA_EXTERNAL_MU"}
	// A row's index is the number that its algorithm must have. The first and the last row are not algorithms.
	for number, want := range []struct {
		a          Algorithm
		name       string
		material   int  // the key's size in bytes; 0 for a key pair
		approved   bool // approved by FIPS 140
		encryption []EncryptionScheme
		signature  []SignatureScheme
	}{
		{0, "algorithm 0", 0, false, nil, nil},
		{AlgorithmXAES256GCM, "XAES-256-GCM", 32, true, nil, nil},
		{AlgorithmXSM4GCM, "XSM4-GCM", 16, false, nil, nil},
		{AlgorithmRSA2048, "RSA-2048", 0, true, rsaEncrypts, rsaSigns},
		{AlgorithmRSA3072, "RSA-3072", 0, true, rsaEncrypts, rsaSigns},
		{AlgorithmECP256, "EC-P256", 0, true, nil, ecdsaSigns},
		{AlgorithmECP256K, "EC-P256K", 0, false, nil, ecdsaSigns},
		{AlgorithmSM2, "EC-SM2", 0, false, []EncryptionScheme{"SM2PKE"}, []SignatureScheme{"SM2DSA"}},
		{AlgorithmRSA4096, "RSA-4096", 0, true, rsaEncrypts, rsaSigns},
		{AlgorithmECP384, "EC-P384", 0, true, nil, []SignatureScheme{"ECDSA_SHA_384"}},
		{AlgorithmECP521, "EC-P521", 0, true, nil, []SignatureScheme{"ECDSA_SHA_512"}},
		{AlgorithmEd25519, "Ed25519", 0, true, nil, []SignatureScheme{"ED25519_SHA_512", "ED25519_PH_SHA_512"}},
		{AlgorithmHMAC224, "HMAC-SHA-224", 28, true, nil, nil},
		{AlgorithmHMAC256, "HMAC-SHA-256", 32, true, nil, nil},
		{AlgorithmHMAC384, "HMAC-SHA-384", 48, true, nil, nil},
		{AlgorithmHMAC512, "HMAC-SHA-512", 64, true, nil, nil},
		{AlgorithmMLDSA44, "ML-DSA-44", 0, true, nil, mldsaSigns},
		{AlgorithmMLDSA65, "ML-DSA-65", 0, true, nil, mldsaSigns},
		{AlgorithmMLDSA87, "ML-DSA-87", 0, true, nil, mldsaSigns},
		{AlgorithmMLKEM768, "ML-KEM-768", 0, true, nil, nil},
		{AlgorithmMLKEM1024, "ML-KEM-1024", 0, true, nil, nil},
		{21, "algorithm 21", 0, false, nil, nil},
	} {
		a := want.a
		t.Run(want.name, func(t *testing.T) {
			wantEqual(t, "number", int(a), number)
			wantEqual(t, "name", a.String(), want.name)
			wantEqual(t, "bytes of material", a.MaterialBytes(), want.material)
			wantEqual(t, "symmetric", a.Kind() == KindCipher, a == AlgorithmXAES256GCM || a == AlgorithmXSM4GCM)
			if got := a.EncryptionSchemes(); !slices.Equal(got, want.encryption) {
				t.Errorf("the encryption schemes are %v, want %v", got, want.encryption)
			}
			if got := a.SignatureSchemes(); !slices.Equal(got, want.signature) {
				t.Errorf("the signature schemes are %v, want %v", got, want.signature)
			}
			wantErr := availability(want.approved)
			switch {
			case number < 1 || number > 20:
				wantErr = ErrAlgorithm
			case slices.Contains(want.signature, MLDSA) && fips140.Version() == "v1.0.0":
				wantErr = ErrNotInBuild
			}
			if err := a.Available(); !errors.Is(err, wantErr) {
				t.Errorf("Available returned %v, want %v", err, wantErr)
			}
		})
	}
	unknown := Algorithm(255)
	wantEqual(t, "name of an unknown algorithm", unknown.String(), "algorithm 255")
	wantEqual(t, "an unknown algorithm is symmetric", unknown.Kind() == KindCipher, false)
	if err := unknown.Available(); !errors.Is(err, ErrAlgorithm) {
		t.Errorf("an unknown algorithm: Available returned %v, want ErrAlgorithm", err)
	}
}

// wantEqual fails the test unless the two values are equal. The subject names the value in the failure message.
func wantEqual[T comparable](t testing.TB, subject string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", subject, got, want)
	}
}

// availability returns the error that Available must return in this process, given whether FIPS 140 approves the
// algorithm or scheme.
func availability(approved bool) error {
	if !approved && fips140.Enforced() {
		return ErrNotApproved
	}
	return nil
}

func TestSchemesCannotBeChangedFromOutside(t *testing.T) {
	AlgorithmRSA2048.EncryptionSchemes()[0] = SM2PKE
	AlgorithmRSA2048.SignatureSchemes()[0] = SM2DSA
	if AlgorithmRSA2048.EncryptionSchemes()[0] != RSAESOAEPSHA256 || AlgorithmRSA3072.SignatureSchemes()[0] != RSAPSSSHA256 {
		t.Error("changing a returned list changed the package's table")
	}
}

// Available rejects an unknown scheme. In FIPS 140-only mode it also rejects the schemes that are not approved.
func TestSchemesAvailable(t *testing.T) {
	for s, approved := range map[EncryptionScheme]bool{
		RSAESOAEPSHA256: true, RSAESOAEPSHA1: false, RSAESPKCS1v15: false, SM2PKE: false,
	} {
		if err := s.Available(); !errors.Is(err, availability(approved)) {
			t.Errorf("%s: got %v, want %v", s, err, availability(approved))
		}
	}
	for _, info := range signatureSchemes {
		s := info.scheme
		approved := s != SM2DSA
		if err := s.Available(); !errors.Is(err, availability(approved)) {
			t.Errorf("%s: got %v, want %v", s, err, availability(approved))
		}
	}
	if err := EncryptionScheme("RSAES_OAEP_SHA_512").Available(); !errors.Is(err, ErrScheme) {
		t.Errorf("an unknown encryption scheme: got %v, want ErrScheme", err)
	}
	if err := SignatureScheme("").Available(); !errors.Is(err, ErrScheme) {
		t.Errorf("an empty signature scheme: got %v, want ErrScheme", err)
	}
}

// In FIPS 140-only mode, every operation with an algorithm or scheme that is not approved returns ErrNotApproved
// instead of panicking. TestFIPSOnlyMode runs this test in that mode.
func TestNotApproved(t *testing.T) {
	if !fips140.Enforced() {
		t.Skip("everything is allowed in this mode")
	}
	// Create the keys with FIPS 140-only mode suspended, as if they came from a node that does not run in that mode.
	pairs := map[Algorithm]*PrivateKey{}
	materials := map[Algorithm]Secret{AlgorithmXSM4GCM: counting(0, xsm4KeyBytes)}
	fips140.WithoutEnforcement(func() {
		for _, a := range []Algorithm{AlgorithmECP256K, AlgorithmSM2} {
			k, err := GenerateKey(a)
			if err != nil {
				t.Fatal(err)
			}
			pairs[a], materials[a] = k, mustMarshal(t, k)
		}
	})
	wantRejected := func(what string, a Algorithm, err error) {
		t.Helper()
		if !errors.Is(err, ErrNotApproved) {
			t.Errorf("%s with %v returned %v, want ErrNotApproved", what, a, err)
		}
	}
	ring := mustKeyring(t)
	for a, material := range materials {
		b := MaterialBinding("eu-1", testHeader.KeyID, testHeader.VersionID, a)
		wrapped := mustWrap(t, ring, b, material) // Wrap does not check the algorithm
		wantRejected("SelfCheck", a, ring.SelfCheck(b, wrapped))
		if a.Kind() == KindCipher {
			_, err := NewCipher(a, material)
			wantRejected("NewCipher", a, err)
			continue
		}
		_, err := GenerateKey(a)
		wantRejected("GenerateKey", a, err)
		_, err = ParsePrivateKey(a, material)
		wantRejected("ParsePrivateKey", a, err)
		_, err = ParsePublicKey(a, pairs[a].Public().DER())
		wantRejected("ParsePublicKey", a, err)
		for _, s := range a.SignatureSchemes() {
			_, err = pairs[a].Sign(s, make([]byte, DigestBytes))
			wantRejected("Sign", a, err)
			_, err = pairs[a].Public().Verify(s, make([]byte, DigestBytes), nil)
			wantRejected("Verify", a, err)
		}
		for _, s := range a.EncryptionSchemes() {
			_, err = pairs[a].Decrypt(s, make([]byte, 100))
			wantRejected("Decrypt", a, err)
			_, err = pairs[a].DecryptImport(s, make([]byte, 100), 32)
			wantRejected("DecryptImport", a, err)
			_, err = pairs[a].Public().Encrypt(s, make([]byte, 32))
			wantRejected("Encrypt", a, err)
		}
	}
	for _, a := range []Algorithm{AlgorithmRSA2048, AlgorithmRSA3072, AlgorithmRSA4096} {
		k := testPair(t, a)
		_, err := k.Public().Encrypt(RSAESOAEPSHA1, []byte("text"))
		wantRejected("Encrypt", a, err)
		_, err = k.Decrypt(RSAESOAEPSHA1, make([]byte, 256))
		wantRejected("Decrypt", a, err)
		for _, s := range []EncryptionScheme{RSAESOAEPSHA1, RSAESPKCS1v15} {
			_, err = k.DecryptImport(s, make([]byte, 256), 32)
			wantRejected("DecryptImport", a, err)
		}
	}
}
