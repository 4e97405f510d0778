package crypto

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
)

// skipUnlessAvailable skips a test if FIPS 140-only mode forbids the algorithm. TestNotApproved covers that case.
func skipUnlessAvailable(t testing.TB, a Algorithm) {
	t.Helper()
	if err := a.Available(); notApproved(err) || errors.Is(err, ErrNotInBuild) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
}

func mustCipher(t testing.TB, a Algorithm, material []byte) Cipher {
	t.Helper()
	x, err := NewCipher(a, material)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

// testXSM4 returns a cipher with a fixed key, and that key.
func testXSM4(t testing.TB) (Cipher, []byte) {
	t.Helper()
	skipUnlessAvailable(t, AlgorithmXSM4GCM)
	key := counting(0x40, xsm4KeyBytes)
	return mustCipher(t, AlgorithmXSM4GCM, key), key
}

func TestXSM4AndItsReferenceDecryptEachOther(t *testing.T) {
	skipUnlessAvailable(t, AlgorithmXSM4GCM)
	for _, size := range []int{0, 1, 15, 16, 17, 32, 255, 4096, 6144} {
		for _, aadSize := range []int{0, 1, 16, 300} {
			key, plaintext, aad := counting(byte(size), xsm4KeyBytes), counting(3, size), counting(5, aadSize)
			prefix := []byte("before")
			x := mustCipher(t, AlgorithmXSM4GCM, key)
			out := x.Seal(prefix, plaintext, aad)
			if !bytes.HasPrefix(out, prefix) {
				t.Fatalf("size %d: Seal did not keep the prefix in dst", size)
			}
			sealed := out[len(prefix):]
			if len(sealed) != size+Overhead {
				t.Fatalf("size %d: the ciphertext has %d bytes, want %d", size, len(sealed), size+Overhead)
			}
			got, err := referenceXSM4Open(key, sealed[:NonceBytes], sealed[NonceBytes:], aad)
			if err != nil || !bytes.Equal(got, plaintext) {
				t.Errorf("size %d, aad %d: the reference decrypts it to %x, %v; want %x", size, aadSize, got, err, plaintext)
			}
			nonce := counting(byte(aadSize), NonceBytes)
			sealed = append(bytes.Clone(nonce), referenceXSM4Seal(key, nonce, plaintext, aad)...)
			got, err = x.Open([]byte("before"), sealed, aad)
			if err != nil || !bytes.Equal(got, append([]byte("before"), plaintext...)) {
				t.Errorf("size %d, aad %d: the reference's message decrypts to %x, %v; want the prefix and %x",
					size, aadSize, got, err, plaintext)
			}
		}
	}
}

func TestXSM4NoncesDiffer(t *testing.T) {
	x, _ := testXSM4(t)
	first, second := map[[halfNonce]byte]bool{}, map[[halfNonce]byte]bool{}
	for range 1000 {
		sealed := x.Seal(nil, nil, nil)
		first[[halfNonce]byte(sealed)] = true
		second[[halfNonce]byte(sealed[halfNonce:])] = true
	}
	wantEqual(t, "distinct first halves of the nonces", len(first), 1000)
	wantEqual(t, "distinct second halves of the nonces", len(second), 1000)
}

func TestXSM4RejectsChangedMessages(t *testing.T) {
	x, _ := testXSM4(t)
	aad := []byte("aad")
	sealed := x.Seal(nil, []byte("plaintext"), aad)
	dst := []byte("before")
	wantRejected := func(what string, x Cipher, sealed, aad []byte) {
		t.Helper()
		if got, err := x.Open(dst, sealed, aad); !errors.Is(err, ErrOpen) || got != nil {
			t.Errorf("%s: got %q, %v; want only ErrOpen", what, got, err)
		}
	}
	for i := range sealed {
		for bit := range 8 {
			changed := bytes.Clone(sealed)
			changed[i] ^= 1 << bit
			wantRejected(fmt.Sprintf("bit %d of byte %d flipped", bit, i), x, changed, aad)
		}
		wantRejected(fmt.Sprintf("cut to %d bytes", i), x, sealed[:i], aad)
	}
	wantRejected("a byte more", x, append(bytes.Clone(sealed), 0), aad)
	wantRejected("no aad", x, sealed, nil)
	wantRejected("other aad", x, sealed, []byte("aae"))
	wantRejected("other key", mustCipher(t, AlgorithmXSM4GCM, counting(1, xsm4KeyBytes)), sealed, aad)
	if got, err := x.Open(dst, sealed, aad); err != nil || string(got) != "beforeplaintext" {
		t.Errorf(`the unchanged message decrypts to %q, %v; want "beforeplaintext"`, got, err)
	}
}

// If the plaintext overlaps the output buffer, Seal must either panic or encrypt it correctly.
func TestXSM4NeverEncryptsAnOverwrittenPlaintext(t *testing.T) {
	x, _ := testXSM4(t)
	for _, offset := range []int{0, 1, 8, 20, 24, 25, 40, 60, 74, 100} {
		buffer := make([]byte, 200)
		plaintext := buffer[offset:][:50]
		copy(plaintext, counting(7, 50))
		sealed, panicked := func() (sealed []byte, panicked bool) {
			defer func() { panicked = recover() != nil }()
			return x.Seal(buffer[:0], plaintext, nil), false
		}()
		if panicked {
			continue
		}
		if got, err := x.Open(nil, sealed, nil); err != nil || !bytes.Equal(got, counting(7, 50)) {
			t.Errorf("plaintext at offset %d of dst: decrypts to %x, %v; want the original", offset, got, err)
		}
	}
}

func TestNewCipherAcceptsOnlyMaterialOfTheRightLength(t *testing.T) {
	for a := range Algorithm(len(algorithms) + 1) {
		for _, size := range []int{0, 15, 16, 17, 24, 31, 32, 33, 64} {
			x, err := NewCipher(a, make([]byte, size))
			switch {
			case a.Kind() != KindCipher:
				if x != nil || !errors.Is(err, ErrAlgorithm) {
					t.Errorf("%v with %d bytes: %v, %v; want nil and ErrAlgorithm", a, size, x, err)
				}
			case notApproved(a.Available()):
				if x != nil || !errors.Is(err, ErrNotApproved) {
					t.Errorf("%v with %d bytes in FIPS 140-only mode: %v, %v; want nil and ErrNotApproved",
						a, size, x, err)
				}
			case size == a.MaterialBytes():
				if err != nil || x.Algorithm() != a {
					t.Errorf("%v with its %d bytes: %v", a, size, err)
				}
			case x != nil || err == nil:
				t.Errorf("%v accepts material of %d bytes", a, size)
			}
		}
	}
}

// NewMaterial returns new random bytes of the algorithm's key length, and nothing for a key pair or an unknown
// algorithm.
func TestNewMaterial(t *testing.T) {
	for a, want := range map[Algorithm]int{
		AlgorithmXAES256GCM: 32, AlgorithmXSM4GCM: 16, AlgorithmRSA2048: 0, AlgorithmSM2: 0, 0: 0, 200: 0,
	} {
		first, second := NewMaterial(a), NewMaterial(a)
		if len(first) != want || len(second) != want {
			t.Errorf("%v: got %d and %d bytes, want %d", a, len(first), len(second), want)
		}
		if want > 0 && first.Equal(second) {
			t.Errorf("%v: got the same material twice", a)
		}
	}
}

func TestBlobIsTiedToItsAlgorithm(t *testing.T) {
	sm4Cipher, _ := testXSM4(t)
	xaes := mustXAES(t, testKey)
	h := testHeader
	h.Algorithm = AlgorithmXSM4GCM
	c := mustContext(t, testContext)

	// An XSM4 blob decrypts with its own cipher, but not with an XAES cipher.
	blob, err := SealBlob(nil, sm4Cipher, h, c, []byte("plaintext"))
	if err != nil {
		t.Fatal(err)
	}
	if len(blob) != BlobBytes(h.Region, len("plaintext")) {
		t.Errorf("the blob has %d bytes, want %d", len(blob), BlobBytes(h.Region, len("plaintext")))
	}
	b, err := ParseBlob(blob)
	if err != nil || b.Header != h || b.PlaintextBytes() != len("plaintext") {
		t.Fatalf("parsed %+v with %d bytes, %v; want %+v with %d", b.Header, b.PlaintextBytes(), err, h, len("plaintext"))
	}
	if got, err := b.Open(nil, sm4Cipher, c); err != nil || string(got) != "plaintext" {
		t.Errorf(`decrypts to %q, %v; want "plaintext"`, got, err)
	}
	if got, err := b.Open(nil, xaes, c); got != nil || !errors.Is(err, ErrOpen) {
		t.Errorf("under a cipher of %v: %q, %v; want nil and ErrOpen", xaes.Algorithm(), got, err)
	}

	// SealBlob rejects a cipher whose algorithm is not the one in the header.
	for _, h := range []Header{testHeader, h} {
		x := Cipher(sm4Cipher)
		if h.Algorithm == AlgorithmXSM4GCM {
			x = xaes
		}
		if blob, err := SealBlob(nil, x, h, c, nil); err == nil {
			t.Errorf("a cipher of %v encrypted a blob whose header says %v: %x", x.Algorithm(), h.Algorithm, blob)
		}
	}

	// An XSM4 blob is rejected with any bit flipped.
	for i := range blob {
		for bit := range 8 {
			changed := bytes.Clone(blob)
			changed[i] ^= 1 << bit
			got, err := openBytes(sm4Cipher, changed, c)
			if got != nil || !errors.Is(err, ErrOpen) && !errors.Is(err, ErrNotBlob) {
				t.Errorf("bit %d of byte %d flipped: got %q, %v; want ErrOpen or ErrNotBlob", bit, i, got, err)
			}
		}
	}
}

// Open must reject a ciphertext if the algorithm in its header differs from the cipher's, even if its GCM
// authentication tag is valid.
func TestBlobOpensUnderItsAlgorithmOnly(t *testing.T) {
	x := mustXAES(t, testKey)
	for _, a := range []Algorithm{AlgorithmXAES256GCM, AlgorithmXSM4GCM} {
		h := testHeader
		h.Algorithm = a
		header := referenceHeader(h)
		b, err := ParseBlob(x.Seal([]byte(header), []byte("plaintext"), referenceBlobAAD(header, nil)))
		if err != nil {
			t.Fatal(err)
		}
		got, err := b.Open(nil, x, Context{})
		if a == x.Algorithm() && string(got) != "plaintext" {
			t.Errorf("with the right algorithm in the header: got %q, %v; want the plaintext", got, err)
		}
		if a != x.Algorithm() && !errors.Is(err, ErrOpen) {
			t.Errorf("with %v in the header: got %q, %v; want ErrOpen", a, got, err)
		}
	}
}
