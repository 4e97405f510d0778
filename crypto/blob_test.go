package crypto

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"meridian/crypto/fuzztest"
)

var (
	testKey    = counting(0x40, KeyBytes)
	testHeader = Header{
		Algorithm: AlgorithmXAES256GCM,
		Region:    "eu-1",
		KeyID:     KeyID(counting(0x10, 16)),
		VersionID: VersionID(counting(0x20, 16)),
	}
	testContext = map[string]string{"tenant": "acme", "purpose": "invoice"}
)

func mustContext(t testing.TB, m map[string]string) Context {
	t.Helper()
	var pairs []Pair
	for name, value := range m {
		pairs = append(pairs, Pair{name, value})
	}
	c, err := NewContext(pairs)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func mustSealBlob(t testing.TB, h Header, c Context, plaintext []byte) []byte {
	t.Helper()
	blob, err := SealBlob(nil, mustXAES(t, testKey), h, c, plaintext)
	if err != nil {
		t.Fatal(err)
	}
	return blob
}

// openBytes parses and decrypts a blob.
func openBytes(x Cipher, blob []byte, c Context) ([]byte, error) {
	b, err := ParseBlob(blob)
	if err != nil {
		return nil, err
	}
	return b.Open(nil, x, c)
}

func TestBlobRoundTrip(t *testing.T) {
	x := mustXAES(t, testKey)
	for _, size := range []int{0, 1, 32, 4096, 6144} {
		for _, context := range []map[string]string{nil, testContext} {
			c, plaintext := mustContext(t, context), counting(1, size)
			blob, err := SealBlob([]byte("before"), x, testHeader, c, plaintext)
			if err != nil || !bytes.HasPrefix(blob, []byte("before")) {
				t.Fatalf("size %d: SealBlob returned %x, %v; want it to keep the prefix in dst", size, blob, err)
			}
			blob = blob[len("before"):]
			if len(blob) != BlobBytes(testHeader.Region, size) {
				t.Errorf("size %d: the blob has %d bytes, want %d", size, len(blob), BlobBytes(testHeader.Region, size))
			}
			b, err := ParseBlob(blob)
			if err != nil || b.Header != testHeader || b.PlaintextBytes() != size {
				t.Fatalf("size %d: parsed %+v with %d bytes, %v; want %+v", size, b.Header, b.PlaintextBytes(), err, testHeader)
			}
			got, err := b.Open([]byte("before"), x, c)
			if err != nil || !bytes.Equal(got, append([]byte("before"), plaintext...)) {
				t.Errorf("size %d: decrypts to %x, %v; want the prefix in dst and then %x", size, got, err, plaintext)
			}

			// The reference implementation must be able to decrypt it too.
			header := referenceBlobHeader(testHeader.Region, testHeader.KeyID, testHeader.VersionID)
			rest, ok := bytes.CutPrefix(blob, []byte(header))
			if !ok {
				t.Fatalf("size %d: %x does not start with the header %x", size, blob, header)
			}
			got, err = referenceOpen(testKey, rest[:NonceBytes], rest[NonceBytes:], referenceBlobAAD(header, context))
			if err != nil || !bytes.Equal(got, plaintext) {
				t.Errorf("size %d: the reference decrypts it to %x, %v; want %x", size, got, err, plaintext)
			}
		}
	}
}

func TestBlobWithAnyFlippedBitIsRejected(t *testing.T) {
	x, c := mustXAES(t, testKey), mustContext(t, testContext)
	blob := mustSealBlob(t, testHeader, c, []byte("plaintext"))
	for i := range blob {
		for bit := range 8 {
			changed := bytes.Clone(blob)
			changed[i] ^= 1 << bit
			got, err := openBytes(x, changed, c)
			if got != nil || !errors.Is(err, ErrOpen) && !errors.Is(err, ErrNotBlob) {
				t.Errorf("bit %d of byte %d flipped: got %q, %v; want ErrOpen or ErrNotBlob", bit, i, got, err)
			}
		}
	}
}

func TestTruncatedOrExtendedBlobIsRejected(t *testing.T) {
	x, c := mustXAES(t, testKey), mustContext(t, testContext)
	blob := mustSealBlob(t, testHeader, c, []byte("plaintext"))
	for n := range blob {
		got, err := openBytes(x, blob[:n], c)
		if got != nil || !errors.Is(err, ErrOpen) && !errors.Is(err, ErrNotBlob) {
			t.Errorf("truncated to %d bytes: got %q, %v; want ErrOpen or ErrNotBlob", n, got, err)
		}
		if n > 0 {
			if got, err := openBytes(x, blob[n:], c); got != nil || err == nil {
				t.Errorf("without its first %d bytes: got %q, %v; want only an error", n, got, err)
			}
		}
	}
	for _, tail := range []string{"\x00", "\n", string(blob)} {
		if got, err := openBytes(x, append(bytes.Clone(blob), tail...), c); got != nil || err == nil {
			t.Errorf("with %d trailing bytes: got %q, %v; want only an error", len(tail), got, err)
		}
	}
}

// The header is authenticated. The test puts a blob's ciphertext behind a different, well-formed header: the result
// parses, but does not decrypt.
func TestBlobIsTiedToItsHeader(t *testing.T) {
	x, c := mustXAES(t, testKey), mustContext(t, testContext)
	blob := mustSealBlob(t, testHeader, c, []byte("plaintext"))
	sealed := blob[len(blob)-len("plaintext")-Overhead:]
	for name, change := range map[string]func(*Header){
		"region of the same length": func(h *Header) { h.Region = "eu-2" },
		"region of another length":  func(h *Header) { h.Region = "eu-10" },
		"key":                       func(h *Header) { h.KeyID = NewKeyID() },
		"version":                   func(h *Header) { h.VersionID = NewVersionID() },
		"key and version swapped":   func(h *Header) { h.KeyID, h.VersionID = KeyID(h.VersionID), VersionID(h.KeyID) },
	} {
		h := testHeader
		change(&h)
		foreign := append([]byte(referenceBlobHeader(h.Region, h.KeyID, h.VersionID)), sealed...)
		b, err := ParseBlob(foreign)
		if err != nil || b.Header != h {
			t.Fatalf("%s: parses to %+v, %v; want %+v and no error", name, b.Header, err, h)
		}
		if got, err := b.Open(nil, x, c); got != nil || !errors.Is(err, ErrOpen) {
			t.Errorf("with another %s: got %q, %v; want only ErrOpen", name, got, err)
		}
	}
}

func TestBlobIsTiedToItsContext(t *testing.T) {
	x := mustXAES(t, testKey)
	contexts := []map[string]string{
		nil,
		{"a": "b"},
		{"b": "a"},
		{"a": ""},
		{"ab": ""},
		{"a": "b", "c": "d"},
		{"a": "d", "c": "b"},
		{"a": "b\x00\x00\x00\x01c\x00\x00\x00\x01d"}, // a value that imitates the encoding of a second pair, c=d
		{"A": "b"},
	}
	for i, sealedIn := range contexts {
		blob := mustSealBlob(t, testHeader, mustContext(t, sealedIn), []byte("plaintext"))
		for j, openedIn := range contexts {
			got, err := openBytes(x, blob, mustContext(t, openedIn))
			if i == j && (err != nil || string(got) != "plaintext") {
				t.Errorf("with the same context %q: got %q, %v; want the plaintext", sealedIn, got, err)
			}
			if i != j && (got != nil || !errors.Is(err, ErrOpen)) {
				t.Errorf("encrypted with %q, decrypted with %q: got %q, %v; want only ErrOpen", sealedIn, openedIn, got, err)
			}
		}
	}
}

func TestBlobIsTiedToItsKey(t *testing.T) {
	blob := mustSealBlob(t, testHeader, Context{}, []byte("plaintext"))
	if got, err := openBytes(mustXAES(t, counting(1, KeyBytes)), blob, Context{}); got != nil || !errors.Is(err, ErrOpen) {
		t.Errorf("under another key: %q, %v; want nil and ErrOpen", got, err)
	}
}

func TestParseBlobSaysWhyInputIsNotABlob(t *testing.T) {
	blob := mustSealBlob(t, testHeader, Context{}, []byte("plaintext"))
	// The function "with" returns a copy of the blob in which the given bytes are written at offset i. Offset 0 is the
	// format, 1 the algorithm, 2 the flags and 3 the length of the region's name. The name starts at offset 4.
	with := func(i int, b ...byte) []byte { return slices.Replace(bytes.Clone(blob), i, i+len(b), b...) }
	for _, test := range []struct {
		name, reason string
		blob         []byte
	}{
		{"nothing", "empty", nil},
		{"another format", "format 0x02 is unknown", with(0, 2)},
		{"text", "format 0x68 is unknown",
			[]byte("hello, this is not a blob but text which is long enough to be one, or so it hopes; yes, it is")},
		{"a short start", "shorter than", blob[:40]},
		{"the algorithm of a key pair", "algorithm 0x03 is unknown", with(1, 3)},
		{"an unknown algorithm", "algorithm 0x08 is unknown", with(1, 8)},
		{"no algorithm", "algorithm 0x00 is unknown", with(1, 0)},
		{"a reserved flag", "flags 0x80", with(2, 0x80)},
		{"no region", "invalid region name", with(3, 0)},
		{"a region longer than the blob", "truncated", with(3, 200)},
		{"a region in upper case", "invalid region name", with(4, 'E')},
		{"a region with a NUL", "invalid region name", with(5, 0)},
		{"a hyphen first", "invalid region name", with(4, '-')},
		{"too long", "longer than 8192", append(bytes.Clone(blob), make([]byte, MaxBlobBytes)...)},
		{"a region of 64 bytes", "invalid region name",
			[]byte(referenceBlobHeader(strings.Repeat("a", 64), testHeader.KeyID, testHeader.VersionID) + strings.Repeat("x", 60))},
	} {
		b, err := ParseBlob(test.blob)
		if !errors.Is(err, ErrNotBlob) || !strings.Contains(fmt.Sprint(err), test.reason) {
			t.Errorf("%s: %v, want %q in the reason", test.name, err, test.reason)
		}
		if b.Header != (Header{}) || b.header != nil || b.encrypted != nil {
			t.Errorf("%s: ParseBlob returned parts of a blob along with its error", test.name)
		}
	}
}

// The test uses the shortest and longest blobs that are valid. One byte beyond each limit, ParseBlob fails.
func TestParseBlobEnforcesLengthLimitsToTheByte(t *testing.T) {
	oneLetterRegion := testHeader
	oneLetterRegion.Region = "r"
	shortest := mustSealBlob(t, oneLetterRegion, Context{}, nil)
	noPlaintext := mustSealBlob(t, testHeader, Context{}, nil)
	longest := mustSealBlob(t, testHeader, Context{}, make([]byte, MaxBlobBytes-len(noPlaintext)))
	for _, test := range []struct {
		name    string
		valid   []byte
		invalid []byte
		reason  string
	}{
		{
			name:    "shortest blob of any region",
			valid:   shortest,
			invalid: shortest[:len(shortest)-1],
			reason:  "shorter than the minimum of 77 bytes",
		},
		{
			name:    "shortest blob of a region with a longer name",
			valid:   noPlaintext,
			invalid: noPlaintext[:len(noPlaintext)-1],
			reason:  "truncated",
		},
		{
			name:    "longest blob",
			valid:   longest,
			invalid: append(bytes.Clone(longest), 0),
			reason:  "longer than 8192 bytes",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			if _, err := ParseBlob(test.valid); err != nil {
				t.Errorf("%d bytes: got %v, want no error", len(test.valid), err)
			}
			_, err := ParseBlob(test.invalid)
			if !errors.Is(err, ErrNotBlob) || !strings.Contains(err.Error(), test.reason) {
				t.Errorf("%d bytes: got %v, want ErrNotBlob with %q", len(test.invalid), err, test.reason)
			}
		})
	}
}

func TestRegionNameAllowsOnlyLowerCaseLettersDigitsAndHyphens(t *testing.T) {
	const allowed = "abcdefghijklmnopqrstuvwxyz0123456789-"
	for c := range 256 {
		name := []byte{'r', byte(c)}
		want := strings.IndexByte(allowed, byte(c)) >= 0
		if got := ValidRegion(name); got != want {
			t.Errorf("ValidRegion(%q) = %t, want %t", name, got, want)
		}
	}
}

func TestBlobSizeLimits(t *testing.T) {
	x := mustXAES(t, testKey)
	h := testHeader
	h.Region = strings.Repeat("r", MaxRegionBytes)
	maxPlaintext := MaxBlobBytes - BlobBytes(h.Region, 0)
	blob, err := SealBlob(nil, x, h, Context{}, make([]byte, maxPlaintext))
	if err != nil || len(blob) != MaxBlobBytes {
		t.Fatalf("the largest blob: %d bytes, %v; want MaxBlobBytes and no error", len(blob), err)
	}
	if got, err := openBytes(x, blob, Context{}); err != nil || len(got) != maxPlaintext {
		t.Errorf("the largest blob opens to %d bytes, %v; want %d and no error", len(got), err, maxPlaintext)
	}
	if _, err := SealBlob(nil, x, h, Context{}, make([]byte, maxPlaintext+1)); !errors.Is(err, ErrBlobTooLarge) {
		t.Errorf("one byte more: %v; want ErrBlobTooLarge", err)
	}
	if maxPlaintext < 6144 {
		t.Errorf("a blob holds %d bytes of plaintext, want at least 6144, the highest configurable limit", maxPlaintext)
	}
}

func TestSealBlobRejectsInvalidHeaders(t *testing.T) {
	x := mustXAES(t, testKey)
	for name, change := range map[string]func(*Header){
		"no algorithm":     func(h *Header) { h.Algorithm = 0 },
		"another cipher's": func(h *Header) { h.Algorithm = AlgorithmXSM4GCM },
		"a key pair's":     func(h *Header) { h.Algorithm = AlgorithmRSA2048 },
		"no region":        func(h *Header) { h.Region = "" },
		"a long region":    func(h *Header) { h.Region = strings.Repeat("r", 64) },
		"a region in capitals": func(h *Header) {
			h.Region = "EU-1"
		},
	} {
		h := testHeader
		change(&h)
		if blob, err := SealBlob(nil, x, h, Context{}, nil); err == nil {
			t.Errorf("%s: got the blob %x, want an error", name, blob)
		}
	}
}

// If the plaintext overlaps the output buffer, SealBlob must either panic or encrypt it correctly.
func TestSealBlobNeverEncryptsAnOverwrittenPlaintext(t *testing.T) {
	x := mustXAES(t, testKey)
	for _, offset := range []int{0, 1, 10, 40, 52, 64, 80, 100, 200} {
		buffer := make([]byte, 400)
		plaintext := buffer[offset:][:50]
		copy(plaintext, counting(7, 50))
		blob, panicked := func() (blob []byte, panicked bool) {
			defer func() { panicked = recover() != nil }()
			blob, err := SealBlob(buffer[:0], x, testHeader, Context{}, plaintext)
			if err != nil {
				t.Error(err)
			}
			return blob, false
		}()
		if panicked {
			continue
		}
		if got, err := openBytes(x, blob, Context{}); err != nil || !bytes.Equal(got, counting(7, 50)) {
			t.Errorf("plaintext at offset %d of dst: decrypts to %x, %v; want the original", offset, got, err)
		}
	}
}

func TestHotPathAllocations(t *testing.T) {
	if raceDetector {
		t.Skip("the race detector allocates")
	}
	x, c := mustXAES(t, testKey), mustContext(t, testContext)
	plaintext, dst := make([]byte, 4096), make([]byte, 0, MaxBlobBytes)
	blob := mustSealBlob(t, testHeader, c, plaintext)
	// Encryption and decryption each need two allocations: the subkey's AES key schedule, and its GCM. ParseBlob needs
	// a third, for the region's name. Each limit allows one more, because the garbage collector may empty the sync.Pool
	// of buffers.
	if n := testing.AllocsPerRun(500, func() { _, _ = SealBlob(dst, x, testHeader, c, plaintext) }); n > 3 {
		t.Errorf("SealBlob allocates %v times; want at most 3", n)
	}
	if n := testing.AllocsPerRun(500, func() {
		b, _ := ParseBlob(blob)
		_, _ = b.Open(dst, x, c)
	}); n > 4 {
		t.Errorf("ParseBlob and Open allocate %v times; want at most 4", n)
	}
}

func FuzzParseBlob(f *testing.F) {
	fuzztest.AddSeeds(f)
	f.Add(mustSealBlob(f, testHeader, mustContext(f, testContext), []byte("plaintext")))
	f.Add(mustSealBlob(f, testHeader, Context{}, nil))
	f.Fuzz(func(t *testing.T, text []byte) {
		b, err := ParseBlob(text)
		if err != nil {
			if !errors.Is(err, ErrNotBlob) {
				t.Fatalf("%x: %v is not ErrNotBlob", text, err)
			}
			return
		}
		// The header must be valid, and encoding the blob again must give the same bytes.
		if b.Algorithm.Kind() != KindCipher || !ValidRegion(b.Region) {
			t.Fatalf("%x: got the header %+v, want a symmetric algorithm and a valid region", text, b.Header)
		}
		header := referenceHeader(b.Header)
		if again := slices.Concat([]byte(header), b.encrypted); !bytes.Equal(again, text) {
			t.Fatalf("%x is encoded again as %x", text, again)
		}
		if b.PlaintextBytes() != len(b.encrypted)-Overhead || len(b.encrypted) < Overhead {
			t.Fatalf("%x: %d bytes of plaintext", text, b.PlaintextBytes())
		}
		if b.Algorithm.Available() != nil {
			return
		}
		// Decryption must agree with the reference implementation.
		open := referenceOpen
		if b.Algorithm == AlgorithmXSM4GCM {
			open = referenceXSM4Open
		}
		material := testKey[:b.Algorithm.MaterialBytes()]
		nonce, sealed := b.encrypted[:NonceBytes], b.encrypted[NonceBytes:]
		want, wantErr := open(material, nonce, sealed, referenceBlobAAD(header, nil))
		got, err := b.Open(nil, mustCipher(t, b.Algorithm, material), Context{})
		if (err == nil) != (wantErr == nil) || !bytes.Equal(got, want) {
			t.Fatalf("%x: decrypts to %x, %v; the reference gives %x, %v", text, got, err, want, wantErr)
		}
	})
}
