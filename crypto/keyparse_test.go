package crypto

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"math/big"
	"slices"
	"strings"
	"testing"

	"github.com/decred/dcrd/dcrec/secp256k1/v4"
	secpdsa "github.com/decred/dcrd/dcrec/secp256k1/v4/ecdsa"

	"meridian/crypto/fuzztest"
)

// scalar returns a number as a private key of 32 bytes.
func scalar(n *big.Int) []byte { return n.FillBytes(make([]byte, scalarBytes)) }

func TestPrivateScalarMustBeInRange(t *testing.T) {
	one := big.NewInt(1)
	for _, a := range []Algorithm{AlgorithmECP256K, AlgorithmSM2} {
		t.Run(a.String(), func(t *testing.T) {
			skipUnlessAvailable(t, a)
			n := curveOrder(a)
			largest := new(big.Int).Sub(n, one)
			bad := map[string][]byte{
				"nothing": nil, "0": scalar(new(big.Int)),
				"the order": scalar(n), "above the order": bytes.Repeat([]byte{0xff}, scalarBytes),
				"31 bytes": make([]byte, 31), "a byte more": append(scalar(one), 0), "a zero before": append([]byte{0}, scalar(one)...),
			}
			if a == AlgorithmSM2 { // SM2 inverts d+1, so the private key d must not be n-1
				bad["the order less one"] = scalar(largest)
				largest = new(big.Int).Sub(largest, one)
			}
			for name, material := range bad {
				if k, err := ParsePrivateKey(a, material); k != nil || !errors.Is(err, ErrPrivateKey) {
					t.Errorf("%s: got %v, want only ErrPrivateKey", name, err)
				}
			}
			for name, material := range map[string][]byte{
				"1": scalar(one), "the largest": scalar(largest),
				"zeros before": slices.Concat(make([]byte, 20), counting(1, 12)),
			} {
				k, err := ParsePrivateKey(a, material)
				if err != nil {
					t.Errorf("%s: %v", name, err)
					continue
				}
				if !mustMarshal(t, k).Equal(material) {
					t.Errorf("%s: Marshal returned a different scalar", name)
				}
				s := a.SignatureSchemes()[0]
				if digest := counting(4, DigestBytes); !verifies(t, k.Public(), s, digest, mustSign(t, k, s, digest)) {
					t.Errorf("%s: a signature does not verify", name)
				}
				if a == AlgorithmSM2 {
					ciphertext := mustEncrypt(t, k.Public(), SM2PKE, []byte("text"))
					if got, err := k.Decrypt(SM2PKE, ciphertext); err != nil || string(got) != "text" {
						t.Errorf(`%s: decrypts to %q, %v; want "text" and no error`, name, []byte(got), err)
					}
				}
			}
		})
	}
}

// pkcs8 encodes a key of the standard library.
func pkcs8(t testing.TB, key any) []byte {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

// smallExponentKey returns a key of 2048 bits whose exponent is not 65537.
func smallExponentKey(t testing.TB) *rsa.PrivateKey {
	t.Helper()
	one := big.NewInt(1)
	for e := int64(3); ; e += 2 {
		from := testPair(t, AlgorithmRSA2048).impl.(*rsaPrivate).key
		p, q := from.Primes[0], from.Primes[1]
		phi := new(big.Int).Mul(new(big.Int).Sub(p, one), new(big.Int).Sub(q, one))
		d := new(big.Int).ModInverse(big.NewInt(e), phi)
		if d == nil {
			continue
		}
		key := &rsa.PrivateKey{PublicKey: rsa.PublicKey{N: from.N, E: int(e)}, D: d, Primes: []*big.Int{p, q}}
		key.Precompute()
		if err := key.Validate(); err != nil {
			t.Fatal(err)
		}
		return key
	}
}

func TestParsePrivateKeyRejectsOtherMaterial(t *testing.T) {
	rsa2048, p256 := mustMarshal(t, testPair(t, AlgorithmRSA2048)), mustMarshal(t, testPair(t, AlgorithmECP256))
	p384, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	// Build the P-256 key in PKCS #8, but with the public point of another key. The result is the variable mixed.
	other, err := GenerateKey(AlgorithmECP256)
	if err != nil {
		t.Fatal(err)
	}
	otherDER := mustMarshal(t, other)
	mixed := slices.Concat(p256[:len(p256)-pointBytes], otherDER[len(otherDER)-pointBytes:])
	// The function with returns a copy of the bytes in which byte i is XORed with x.
	with := func(b []byte, i int, x byte) []byte { b = bytes.Clone(b); b[i] ^= x; return b }
	for _, test := range []struct {
		name     string
		a        Algorithm
		material []byte
	}{
		{"nothing", AlgorithmRSA2048, nil},
		{"text", AlgorithmRSA2048, []byte("-----BEGIN PRIVATE KEY-----")},
		{"a P-256 key", AlgorithmRSA2048, p256},
		{"2048 bits for 3072", AlgorithmRSA3072, rsa2048},
		{"another exponent", AlgorithmRSA2048, pkcs8(t, smallExponentKey(t))},
		{"PKCS#1", AlgorithmRSA2048, x509.MarshalPKCS1PrivateKey(testPair(t, AlgorithmRSA2048).impl.(*rsaPrivate).key)},
		{"a trailing byte", AlgorithmRSA2048, append(bytes.Clone(rsa2048), 0)},
		{"cut", AlgorithmRSA2048, rsa2048[:len(rsa2048)-1]},
		{"its last coefficient changed", AlgorithmRSA2048, with(rsa2048, len(rsa2048)-1, 1)},
		{"its modulus changed", AlgorithmRSA2048, with(rsa2048, 100, 1)},
		{"its private exponent changed", AlgorithmRSA2048, with(rsa2048, 400, 1)},
		{"an RSA key", AlgorithmECP256, rsa2048},
		{"nothing", AlgorithmECP256, nil},
		{"a scalar", AlgorithmECP256, counting(1, 32)},
		{"a P-384 key", AlgorithmECP256, pkcs8(t, p384)},
		{"a trailing byte", AlgorithmECP256, append(bytes.Clone(p256), 0)},
		{"cut", AlgorithmECP256, p256[:len(p256)-1]},
		{"the public key of another pair", AlgorithmECP256, mixed},
		{"its scalar changed", AlgorithmECP256, with(p256, 40, 1)},
		{"2048 bits for 4096", AlgorithmRSA4096, rsa2048},
		{"a P-256 key", AlgorithmECP384, p256},
		{"a P-384 key", AlgorithmECP521, pkcs8(t, p384)},
		{"a P-256 key", AlgorithmEd25519, p256},
		{"a seed", AlgorithmEd25519, counting(1, 32)},
		{"a trailing byte", AlgorithmEd25519, append(mustMarshal(t, testPair(t, AlgorithmEd25519)), 0)},
	} {
		k, err := ParsePrivateKey(test.a, test.material)
		if k != nil || !errors.Is(err, ErrPrivateKey) {
			t.Errorf("%v, %s: got %v, want only ErrPrivateKey", test.a, test.name, err)
		}
	}
}

// The standard library's errors can reveal parts of a malformed key. ParsePrivateKey must replace them with a few fixed
// messages.
func TestErrorsOfPrivateKeysAreFixedTexts(t *testing.T) {
	for _, a := range []Algorithm{AlgorithmRSA2048, AlgorithmECP256} {
		material := mustMarshal(t, testPair(t, a))
		texts := map[string]bool{}
		for i := 0; i < len(material); i += 11 {
			changed := bytes.Clone(material)
			changed[i] ^= 0x11
			_, err := ParsePrivateKey(a, changed)
			if err == nil {
				t.Errorf("%v: the key is accepted with byte %d changed", a, i)
				continue
			}
			texts[err.Error()] = true
		}
		if len(texts) > 8 {
			t.Errorf("%v: got %d different errors, want at most 8: %v", a, len(texts), texts)
		}
	}
}

func TestMultiPrimeKeysAreRejected(t *testing.T) {
	//lint:ignore SA1019 the test needs such a key
	key, err := rsa.GenerateMultiPrimeKey(rand.Reader, 3, 2048)
	if err != nil {
		if notApproved(RSAESOAEPSHA1.Available()) {
			t.Skip("FIPS 140-only mode cannot generate such a key")
		}
		t.Fatal(err)
	}
	if k, err := ParsePrivateKey(AlgorithmRSA2048, pkcs8(t, key)); k != nil || !errors.Is(err, ErrPrivateKey) {
		t.Errorf("got %v, want only ErrPrivateKey", err)
	}
}

// spki encodes a SubjectPublicKeyInfo without validating its content.
func spki(t testing.TB, oid asn1.ObjectIdentifier, parameters, key []byte) []byte {
	t.Helper()
	p, err := newPublicKey(0, nil, oid, parameters, key)
	if err != nil {
		t.Fatal(err)
	}
	return p.der
}

// rsaInfo encodes an RSA public key.
func rsaInfo(t testing.TB, n *big.Int, e int64) []byte {
	t.Helper()
	der, err := asn1.Marshal(struct{ N, E *big.Int }{n, big.NewInt(e)})
	if err != nil {
		t.Fatal(err)
	}
	return spki(t, oidRSA, asn1.NullBytes, der)
}

func TestParsePublicKeyChecksTheRSAExponent(t *testing.T) {
	n := testPair(t, AlgorithmRSA2048).impl.(*rsaPrivate).key.N
	// Each exponent maps to a part of the expected error, or to "" if it is valid.
	for e, reason := range map[int64]string{
		65537: "", 65539: "", 1<<31 - 1: "",
		-65537: "exponent", 0: "exponent", 65538: "even",
		1: "below 65537", 3: "below 65537", 65535: "below 65537", 65536: "below 65537",
		1<<31 + 1: "above", 1<<32 + 65537: "above", 1<<62 + 1: "above",
	} {
		p, err := ParsePublicKey(AlgorithmRSA2048, rsaInfo(t, n, e))
		if reason == "" {
			if err != nil {
				t.Errorf("exponent %d: %v", e, err)
				continue
			}
			// An accepted key must also be usable.
			if _, err := p.Encrypt(RSAESOAEPSHA256, []byte("text")); err != nil {
				t.Errorf("exponent %d: %v", e, err)
			}
			if verifies(t, p, RSAPSSSHA256, make([]byte, DigestBytes), make([]byte, 256)) {
				t.Errorf("exponent %d: a signature of zeros verifies", e)
			}
			continue
		}
		if p != nil || !errors.Is(err, ErrPublicKey) || !strings.Contains(err.Error(), reason) {
			t.Errorf("exponent %d: %v, want %q in the reason", e, err, reason)
		}
	}
}

// An RSA modulus must be positive and odd, and have exactly the algorithm's number of bits.
func TestParsePublicKeyChecksTheRSAModulus(t *testing.T) {
	// The function bit returns an odd number that is exactly n bits long.
	bit := func(n int) *big.Int { return new(big.Int).SetBit(big.NewInt(1), n-1, 1) }
	for bits, a := range map[int]Algorithm{2048: AlgorithmRSA2048, 3072: AlgorithmRSA3072} {
		for _, test := range []struct {
			n  *big.Int
			ok bool
		}{
			{bit(bits), true}, {bit(bits - 1), false}, {bit(bits + 1), false},
			// The size 5120 - bits is that of the other algorithm: 3072 for RSA-2048, and 2048 for RSA-3072.
			{bit(1024), false}, {bit(4096), false}, {bit(5120 - bits), false},
			{new(big.Int).Sub(bit(bits), big.NewInt(1)), false}, {new(big.Int).Neg(bit(bits)), false}, {new(big.Int), false},
		} {
			p, err := ParsePublicKey(a, rsaInfo(t, test.n, 65537))
			if (p != nil) != test.ok || err != nil && !errors.Is(err, ErrPublicKey) {
				t.Errorf("%v, %d bits: got the error %v; want accepted = %t, and otherwise ErrPublicKey",
					a, test.n.BitLen(), err, test.ok)
			}
		}
	}
}

func TestParsePublicKeyIsStrict(t *testing.T) {
	for _, a := range pairAlgorithms {
		t.Run(a.String(), func(t *testing.T) {
			der := testPair(t, a).Public().DER()
			for _, test := range []struct {
				name, reason string
				der          []byte
			}{
				{"nothing", "not a DER-encoded SubjectPublicKeyInfo", nil},
				{"garbage", "not a DER-encoded SubjectPublicKeyInfo", []byte("not a key at all")},
				{"PEM", "not a DER-encoded SubjectPublicKeyInfo", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})},
				{"a long length", "not a DER-encoded SubjectPublicKeyInfo", longLength(t, der)},
				{"a trailing byte", "1 trailing bytes", append(bytes.Clone(der), 0)},
				{"itself twice", "trailing bytes", append(bytes.Clone(der), der...)},
				{"unused bits", "not a DER-encoded SubjectPublicKeyInfo", withUnusedBits(t, der, 1)},
				{"unused bits, 8", "not a DER-encoded SubjectPublicKeyInfo", withUnusedBits(t, der, 8)},
			} {
				p, err := ParsePublicKey(a, test.der)
				if p != nil || !errors.Is(err, ErrPublicKey) || !strings.Contains(err.Error(), test.reason) {
					t.Errorf("%s: %v, want %q in the reason", test.name, err, test.reason)
				}
			}
			for n := range der {
				if p, err := ParsePublicKey(a, der[:n]); p != nil || !errors.Is(err, ErrPublicKey) {
					t.Errorf("truncated to %d bytes: got %v, want only ErrPublicKey", n, err)
				}
			}
			for _, other := range pairAlgorithms {
				if other == a || other.Available() != nil {
					continue
				}
				if p, err := ParsePublicKey(other, der); p != nil || !errors.Is(err, ErrPublicKey) {
					t.Errorf("parsed as a key of %v: got %v, want only ErrPublicKey", other, err)
				}
			}
		})
	}
}

// longLength returns a copy of a DER value whose outermost length field takes more bytes than DER allows.
func longLength(t testing.TB, der []byte) []byte {
	t.Helper()
	var outer asn1.RawValue
	if _, err := asn1.Unmarshal(der, &outer); err != nil {
		t.Fatal(err)
	}
	n := len(outer.Bytes)
	return append([]byte{0x30, 0x83, 0, byte(n >> 8), byte(n)}, outer.Bytes...)
}

// withUnusedBits sets the number of unused bits in the bit string of a SubjectPublicKeyInfo.
func withUnusedBits(t testing.TB, der []byte, bits byte) []byte {
	t.Helper()
	var info subjectPublicKeyInfo
	if _, err := asn1.Unmarshal(der, &info); err != nil {
		t.Fatal(err)
	}
	changed := bytes.Clone(der)
	changed[len(der)-len(info.PublicKey.Bytes)-1] = bits
	return changed
}

func TestParsePublicKeyAcceptsOnlyPointsOnTheCurve(t *testing.T) {
	for _, a := range []Algorithm{AlgorithmECP256, AlgorithmECP256K, AlgorithmSM2} {
		t.Run(a.String(), func(t *testing.T) {
			der := testPair(t, a).Public().DER()
			point := bytes.Clone(der[len(der)-pointBytes:])
			curve, name := a.info().curveOID, a.info().curveName
			parameters, err := asn1.Marshal(curve)
			if err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(spki(t, oidEC, parameters, point), der) {
				t.Fatal("spki does not reproduce the key's encoding")
			}
			// The function with returns a copy of the point in which the given bytes are written at offset i. Byte 0 is the
			// point's format, bytes 1 to 32 are its x coordinate, and bytes 33 to 64 are its y coordinate.
			with := func(i int, b ...byte) []byte { return slices.Replace(bytes.Clone(point), i, i+len(b), b...) }
			otherY := with(64, point[64]^1)
			onP384, err := asn1.Marshal(asn1.ObjectIdentifier{1, 3, 132, 0, 34})
			if err != nil {
				t.Fatal(err)
			}
			for _, test := range []struct {
				what, reason string
				der          []byte
			}{
				{"a compressed point", "not an uncompressed point",
					spki(t, oidEC, parameters, append([]byte{2 | point[64]&1}, point[1:33]...))},
				{"a hybrid point", "not an uncompressed point", spki(t, oidEC, parameters, with(0, 6|point[64]&1))},
				{"infinity", "not an uncompressed point", spki(t, oidEC, parameters, []byte{0})},
				{"zeros", "not a point on the curve " + name, spki(t, oidEC, parameters, append([]byte{4}, make([]byte, 64)...))},
				{"ones", "not a point on the curve " + name,
					spki(t, oidEC, parameters, append([]byte{4}, bytes.Repeat([]byte{0xff}, 64)...))},
				{"another y", "not a point on the curve " + name, spki(t, oidEC, parameters, otherY)},
				{"another x", "not a point on the curve " + name, spki(t, oidEC, parameters, with(1, point[1]^0x80))},
				{"a byte less", "not an uncompressed point", spki(t, oidEC, parameters, point[:64])},
				{"a byte more", "not an uncompressed point", spki(t, oidEC, parameters, append(bytes.Clone(point), 0))},
				{"another curve", "not on the named curve " + name, spki(t, oidEC, onP384, point)},
				{"no parameters", "not on the named curve " + name, spki(t, oidEC, nil, point)},
				{"NULL for parameters", "not on the named curve " + name, spki(t, oidEC, asn1.NullBytes, point)},
				{"another kind of key", "not an elliptic curve key", spki(t, asn1.ObjectIdentifier{1, 2, 3}, parameters, point)},
			} {
				p, err := ParsePublicKey(a, test.der)
				if p != nil || !errors.Is(err, ErrPublicKey) || !strings.Contains(err.Error(), test.reason) {
					t.Errorf("%s: %v, want %q in the reason", test.what, err, test.reason)
				}
			}
		})
	}
}

func TestRSAPublicKeyInAnotherEncodingIsRejected(t *testing.T) {
	key := testPair(t, AlgorithmRSA2048).impl.(*rsaPrivate).key
	plain := x509.MarshalPKCS1PublicKey(&key.PublicKey)
	pss := asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 10}
	for name, der := range map[string][]byte{
		"no parameters":       spki(t, oidRSA, nil, plain),
		"restricted to PSS":   spki(t, pss, nil, plain),
		"PKCS#1":              plain,
		"a byte inside":       spki(t, oidRSA, asn1.NullBytes, append(bytes.Clone(plain), 0)),
		"other parameters":    spki(t, oidRSA, []byte{2, 1, 1}, plain),
		"nothing in the bits": spki(t, oidRSA, asn1.NullBytes, nil),
	} {
		if p, err := ParsePublicKey(AlgorithmRSA2048, der); p != nil || !errors.Is(err, ErrPublicKey) {
			t.Errorf("%s: got %v, want only ErrPublicKey", name, err)
		}
	}
	if p, err := ParsePublicKey(AlgorithmRSA2048, spki(t, oidRSA, asn1.NullBytes, plain)); err != nil || p == nil {
		t.Errorf("the standard encoding is rejected: %v", err)
	}
}

// addPairSeeds adds a valid key of each available algorithm to a fuzz target.
func addPairSeeds(f *testing.F, encode func(*PrivateKey) []byte) {
	for _, a := range slices.Concat(pairAlgorithms, mlkemAlgorithms) {
		if a.Available() == nil {
			f.Add(byte(a), encode(testPair(f, a)))
		}
	}
}

func FuzzParsePublicKey(f *testing.F) {
	fuzztest.AddSeeds(f)
	addPairSeeds(f, func(k *PrivateKey) []byte { return k.Public().DER() })
	f.Fuzz(func(t *testing.T, number byte, der []byte) {
		a := Algorithm(number)
		p, err := ParsePublicKey(a, der)
		if err != nil {
			if p != nil || !errors.Is(err, ErrPublicKey) && !errors.Is(err, ErrAlgorithm) && !notApproved(err) {
				t.Fatalf("%v, %x: ParsePublicKey returned %v; "+
					"want no key, and ErrPublicKey, ErrAlgorithm or a FIPS rejection", a, der, err)
			}
			return
		}
		if !bytes.Equal(p.DER(), der) || p.Algorithm() != a {
			t.Fatalf("%v, %x: is %x when written again", a, der, p.DER())
		}
		// An accepted key must also be usable.
		for _, s := range verifyingSchemes(a) {
			if ok, err := p.Verify(s, signedInput(s), der); ok || err != nil && !notApproved(err) {
				t.Fatalf("%v, %x, %s: Verify returned %v, %v; want false and either no error or a FIPS rejection",
					a, der, s, ok, err)
			}
		}
		for _, s := range a.EncryptionSchemes() {
			ciphertext, err := p.Encrypt(s, []byte("text"))
			if notApproved(err) {
				continue
			}
			if want := a.CiphertextBytes(s, 4); err != nil || len(ciphertext) != want {
				t.Fatalf("%v, %x, %s: Encrypt returned %d bytes, %v; want %d", a, der, s, len(ciphertext), err, want)
			}
		}
	})
}

func FuzzParsePrivateKey(f *testing.F) {
	fuzztest.AddSeeds(f)
	addPairSeeds(f, func(k *PrivateKey) []byte { return mustMarshal(f, k) })
	f.Fuzz(func(t *testing.T, number byte, material []byte) {
		a := Algorithm(number)
		k, err := ParsePrivateKey(a, material)
		if err != nil {
			if k != nil || !errors.Is(err, ErrPrivateKey) && !errors.Is(err, ErrAlgorithm) && !notApproved(err) {
				t.Fatalf("%v, %x: ParsePrivateKey returned %v; "+
					"want no key, and ErrPrivateKey, ErrAlgorithm or a FIPS rejection", a, material, err)
			}
			return
		}
		if !mustMarshal(t, k).Equal(material) || k.Algorithm() != a {
			t.Fatalf("%v, %x: Marshal returned different bytes, or the algorithm changed", a, material)
		}
		if err := checkKeyPair(a, material); err != nil {
			t.Fatalf("%v, %x: accepted, but fails its self-check: %v", a, material, err)
		}
	})
}

// FuzzSecp256k1Signature checks that the secp256k1 library accepts a signature exactly if it is strict DER, and r and s
// are positive and below the curve's order. encoding/asn1 is the reference.
func FuzzSecp256k1Signature(f *testing.F) {
	fuzztest.AddSeeds(f)
	n := secp256k1.Params().N
	f.Fuzz(func(t *testing.T, der []byte) {
		var pair struct{ R, S *big.Int }
		rest, err := asn1.Unmarshal(der, &pair)
		want := err == nil && len(rest) == 0 && bytes.Equal(derPair(t, pair.R, pair.S), der) &&
			pair.R.Sign() > 0 && pair.S.Sign() > 0 && pair.R.Cmp(n) < 0 && pair.S.Cmp(n) < 0
		got, err := secpdsa.ParseDERSignature(der)
		if (err == nil) != want {
			t.Fatalf("%x: got the error %v, want accepted = %v", der, err, want)
		}
		if err != nil {
			return
		}
		r, s := got.R(), got.S()
		if rBytes, sBytes := r.Bytes(), s.Bytes(); !bytes.Equal(rBytes[:], scalar(pair.R)) || !bytes.Equal(sBytes[:], scalar(pair.S)) {
			t.Fatalf("%x: the library reads different values of r and s", der)
		}
	})
}
