package crypto

import (
	"bytes"
	"crypto/fips140"
	"crypto/mlkem"
	"crypto/mlkem/mlkemtest"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"testing"
)

var mlkemAlgorithms = []Algorithm{AlgorithmMLKEM768, AlgorithmMLKEM1024}

// The stored material is the seed in PKCS #8, and must stay readable. The prefixes are those of RFC 9935, appendix C.
func TestMLKEMEncodings(t *testing.T) {
	for a, want := range map[Algorithm]struct{ private, public string }{
		AlgorithmMLKEM768:  {"3054020100300b060960864801650304040204428040", "308204b2300b0609608648016503040402038204a100"},
		AlgorithmMLKEM1024: {"3054020100300b060960864801650304040304428040", "30820632300b06096086480165030404030382062100"},
	} {
		material, err := hex.DecodeString(want.private + hex.EncodeToString(counting(0, mlkem.SeedSize)))
		if err != nil {
			t.Fatal(err)
		}
		public := mustParsePrivate(t, a, material).Public().DER()
		wantEqual(t, "start of the public key", hex.EncodeToString(public)[:len(want.public)], want.public)
		if err := checkKeyPair(a, material); err != nil {
			t.Errorf("%v fails its self-check: %v", a, err)
		}
		if _, err := ParsePrivateKey(a, append(material, 0)); !errors.Is(err, ErrPrivateKey) {
			t.Errorf("%v with a trailing byte: got %v, want ErrPrivateKey", a, err)
		}
	}
	// Both sizes have a seed of the same length, so only the OID tells them apart.
	small := mustMarshal(t, testPair(t, AlgorithmMLKEM768))
	if _, err := ParsePrivateKey(AlgorithmMLKEM1024, small); !errors.Is(err, ErrPrivateKey) {
		t.Errorf("a key of the other size: got %v, want ErrPrivateKey", err)
	}
}

func TestOnlyMLKEMKeysEncapsulate(t *testing.T) {
	k := testPair(t, AlgorithmECP256)
	if _, _, err := k.Public().Encapsulate(); !errors.Is(err, ErrScheme) {
		t.Errorf("Encapsulate returned %v, want ErrScheme", err)
	}
	if _, err := k.Decapsulate(nil); !errors.Is(err, ErrScheme) {
		t.Errorf("Decapsulate returned %v, want ErrScheme", err)
	}
}

// checkDecapsulation runs a vector of Wycheproof with a seed and a ciphertext.
func checkDecapsulation(t *testing.T, _ *wycheproofGroup, v *wycheproofVector) verdict {
	inner, errInner := asn1.MarshalWithParams([]byte(v.Seed), seedTag)
	material, err := asn1.Marshal(privateKeyInfo{
		Algorithm: pkix.AlgorithmIdentifier{Algorithm: AlgorithmMLKEM768.info().oid}, PrivateKey: inner,
	})
	if err := errors.Join(errInner, err); err != nil {
		t.Fatal(err)
	}
	k, err := ParsePrivateKey(AlgorithmMLKEM768, material)
	if err != nil {
		return rejected
	}
	secret, err := k.Decapsulate(v.C)
	if err != nil {
		return rejected
	}
	if !secret.Equal([]byte(v.K)) || !bytes.HasSuffix(k.Public().DER(), v.EK) {
		t.Errorf("vector %d gives another secret or public key", v.ID)
	}
	return accepted
}

// checkEncapsulationKey runs a vector of Wycheproof with a public key and the randomness of an encapsulation.
func checkEncapsulationKey(t *testing.T, _ *wycheproofGroup, v *wycheproofVector) verdict {
	encoded, err := newPublicKey(AlgorithmMLKEM768, nil, AlgorithmMLKEM768.info().oid, nil, v.EK)
	if err != nil {
		t.Fatal(err)
	}
	p, err := ParsePublicKey(AlgorithmMLKEM768, encoded.DER())
	switch {
	case err != nil:
		return rejected
	case fips140.Enforced(): // which allows no chosen randomness
		return unsupported
	}
	secret, ciphertext, err := mlkemtest.Encapsulate768(p.impl.(*mlkemPublic).key.(*mlkem.EncapsulationKey768), v.M)
	if err != nil || !bytes.Equal(secret, v.K) || !bytes.Equal(ciphertext, v.C) {
		t.Errorf("vector %d gives another secret or ciphertext, or the error %v", v.ID, err)
	}
	return accepted
}
