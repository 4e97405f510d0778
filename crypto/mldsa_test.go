package crypto

import (
	"bytes"
	stdcrypto "crypto"
	"crypto/mldsa"
	"crypto/sha3"
	"encoding/asn1"
	"errors"
	"slices"
	"strings"
	"testing"
)

func checkMLDSAVerify(t *testing.T, g *wycheproofGroup, v *wycheproofVector) verdict {
	skipUnlessAvailable(t, AlgorithmMLDSA65)
	if len(v.Ctx) > 0 {
		return unsupported // The API verifies without a context.
	}
	key, err := ParsePublicKey(AlgorithmMLDSA65, g.PublicKeyDER)
	if err != nil || !verifies(t, key, MLDSA, v.Msg, v.Sig) {
		return rejected
	}
	return accepted
}

// checkMLDSASign imports a vector's seed, and compares mu and the signature. The package's signatures are randomized,
// so it repeats the vector's with the parsed key. The vectors with the flag Internal have mu but no message.
func checkMLDSASign(t *testing.T, g *wycheproofGroup, v *wycheproofVector) verdict {
	skipUnlessAvailable(t, AlgorithmMLDSA65)
	der := []byte(g.PrivateKeyPKCS8)
	if len(der) == 0 { // Some groups have only the bare seed.
		bare, err := mldsa.NewPrivateKey(mldsa.MLDSA65(), g.PrivateSeed)
		if err != nil {
			return rejected
		}
		der = pkcs8(t, bare)
	}
	material, err := AlgorithmMLDSA65.NormalizeMaterial(der)
	if err != nil {
		return rejected
	}
	key := mustParsePrivate(t, AlgorithmMLDSA65, material).impl.(*mldsaPrivate).key
	h, err := NewMuHash(key.PublicKey(), string(v.Ctx))
	if err != nil {
		return rejected
	}
	h.Write(v.Msg)
	if mu := h.Sum(nil); !slices.Contains(v.Flags, "Internal") && !bytes.Equal(mu, v.Mu) {
		t.Errorf("vector %d has mu %x, want %x", v.ID, mu, v.Mu)
	}
	signature, err := key.SignDeterministic(v.Mu, stdcrypto.MLDSAMu)
	if err != nil || !bytes.Equal(signature, v.Sig) && !slices.Contains(v.Flags, "Randomized") {
		t.Errorf("vector %d: got the error %v, or another signature", v.ID, err)
	}
	return accepted
}

// A signature of mu is an ordinary signature of the message. The hash also survives Sum and Reset.
func TestSignatureOfMuVerifiesForTheMessage(t *testing.T) {
	for _, a := range []Algorithm{AlgorithmMLDSA44, AlgorithmMLDSA65, AlgorithmMLDSA87} {
		k := testPair(t, a)
		h, err := k.Public().NewHash(MLDSAMu)
		if err != nil {
			t.Fatal(err)
		}
		for _, message := range []string{"", "a message", strings.Repeat("long", 5000)} {
			h.Write([]byte(message[:len(message)/2]))
			h.Sum(nil)
			h.Write([]byte(message[len(message)/2:]))
			mu := h.Sum(nil)
			h.Reset()
			signature := mustSign(t, k, MLDSAMu, mu)
			if !verifies(t, k.Public(), MLDSA, []byte(message), signature) || !IsSignatureLength(len(signature)) {
				t.Errorf("%v: the signature of a message of %d bytes is invalid", a, len(message))
			}
			if ok, err := k.Public().Verify(MLDSAMu, mu, signature); ok || !errors.Is(err, ErrScheme) {
				t.Errorf("%v: Verify from mu returned %v, %v; want false and ErrScheme", a, ok, err)
			}
		}
	}
}

func TestImportOfMLDSANeedsTheSeed(t *testing.T) {
	k := testPair(t, AlgorithmMLDSA44)
	key := k.impl.(*mldsaPrivate).key
	der := func(value any) []byte {
		encoded, err := asn1.Marshal(value)
		if err != nil {
			t.Fatal(err)
		}
		return encoded
	}
	var info privateKeyInfo
	if _, err := asn1.Unmarshal(mustMarshal(t, k), &info); err != nil {
		t.Fatal(err)
	}
	seedOnly := info.PrivateKey
	// Of the expanded key, only the hash of the public key is read.
	expanded := slices.Concat(make([]byte, 64), sha3.SumSHAKE256(key.PublicKey().Bytes(), 64), make([]byte, 2432))
	type both struct{ Seed, Expanded []byte }
	for _, test := range []struct {
		name, want string // want is a part of the error, or empty for success
		inner      []byte
	}{
		{"seed", "", seedOnly},
		{"both", "", der(both{key.Bytes(), expanded})},
		{"expanded key", "without its seed", der(expanded)},
		{"seed of another key", "differ", der(both{make([]byte, mldsa.PrivateKeySize), expanded})},
		{"short expanded key", "differ", der(both{key.Bytes(), expanded[:70]})},
		{"short seed", "not a private key", der(both{key.Bytes()[1:], expanded})},
		{"trailing byte", "not a private key", append(bytes.Clone(seedOnly), 0)},
		{"nothing", "not a private key", nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			info.PrivateKey = test.inner
			stored, err := AlgorithmMLDSA44.NormalizeMaterial(der(info))
			if test.want == "" {
				wantMaterialOf(t, k, stored, err)
			} else if !errors.Is(err, ErrMaterial) || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want ErrMaterial with %q", err, test.want)
			}
		})
	}
}
