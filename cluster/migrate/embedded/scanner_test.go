package embedded

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"meridian/crypto"
	"meridian/store/storetest/tier"
)

// wrapped returns an encoding whose lines have the given width, and are joined by a separator.
func wrapped(encode func([]byte) string, width int, separator string) func([]byte) string {
	return func(data []byte) string {
		lines := slices.Collect(slices.Chunk([]byte(encode(data)), width))
		return string(bytes.Join(lines, []byte(separator)))
	}
}

var standard = base64.StdEncoding.EncodeToString

var encodings = []struct {
	name   string
	encode func([]byte) string
}{
	{"raw", func(data []byte) string { return string(data) }},
	{"Base64", standard},
	{"URL-safe", base64.RawURLEncoding.EncodeToString},
	{"hex", hex.EncodeToString},
	{"upper-case hex", func(data []byte) string { return strings.ToUpper(hex.EncodeToString(data)) }},
	{"hex with colons", wrapped(hex.EncodeToString, 2, ":")},
	{"hex in JSON lines", wrapped(hex.EncodeToString, 15, `\u000a`)},
	{"MIME", wrapped(standard, 76, "\r\n")},
	{"YAML", wrapped(standard, 17, "\n            ")},
	{"JSON", wrapped(standard, 64, `\r\n`)},
	{"JSON in JSON", wrapped(standard, 5, `\\n`)},
	{"XML", wrapped(standard, 19, "&#xD;\n")},
	{"UTF-16", wrapped(wrapped(standard, 9, `\n`), 1, "\x00")},
	{"query", func(data []byte) string { return url.QueryEscape(wrapped(standard, 20, "\n")(data)) }},
	{"escaped digits", func(data []byte) string {
		return strings.NewReplacer("/", `\/`, "+", `\u002B`).Replace(standard(data))
	}},
}

type generator struct{ *rand.Rand }

func newGenerator(seed uint64) generator { return generator{rand.New(rand.NewPCG(seed, 0))} }

func (g generator) bytes(n int) []byte {
	data := make([]byte, n)
	for i := range data {
		data[i] = byte(g.Uint32())
	}
	return data
}

func (g generator) uuid() [16]byte {
	id := [16]byte(g.bytes(16))
	id[6] = id[6]&0x0f | 0x40
	id[8] = id[8]&0x3f | 0x80
	return id
}

// blob returns a ciphertext with an empty plaintext, which leaves the fewest bytes after the header.
func (g generator) blob() ([]byte, crypto.Header) {
	flags := byte(g.IntN(2))
	h := crypto.Header{
		Algorithm: crypto.Algorithm(1 + g.IntN(2)),
		Region:    strings.Repeat("r", 1+g.IntN(crypto.MaxRegionBytes)),
		KeyID:     g.uuid(),
		VersionID: g.uuid(),
		Text:      flags == 1,
	}
	fixed := []byte{1, byte(h.Algorithm), flags, byte(len(h.Region))}
	return slices.Concat(fixed, []byte(h.Region), h.KeyID[:], h.VersionID[:], g.bytes(crypto.Overhead)), h
}

// surround puts random filler around the data: as many bytes as the parameter offset says before it, and sometimes nine
// bytes after it. The filler is binary, Base64 or hex.
func (g generator) surround(data []byte, offset int) []byte {
	filler := encodings[g.IntN(4)].encode(g.bytes(offset + 9))
	return slices.Concat([]byte(filler[:offset]), data, []byte(filler[:g.IntN(2)*9]))
}

func scan(data []byte, bytesPerWrite int) (found []crypto.Header) {
	s := NewScanner(func(h crypto.Header) { found = append(found, h) })
	for part := range slices.Chunk(data, bytesPerWrite) {
		s.Scan(part)
	}
	s.End()
	return found
}

// Up to three ciphertexts are placed among random data, under three layers of encoding. For every combination of the
// two inner layers, the scanner must report each ciphertext's header exactly once, however the input is split into
// writes.
func TestEachCiphertextIsFoundOnceAtAnyOffsetInEachEncoding(t *testing.T) {
	g := newGenerator(1)
	for _, outer := range encodings {
		for _, inner := range encodings {
			for offset := range tier.Size(3, 240) {
				var content []byte
				var want []crypto.Header
				for range 1 + g.IntN(3) {
					blob, h := g.blob()
					want = append(want, h)
					content = append(content, g.surround([]byte(inner.encode(g.surround(blob, offset))), g.IntN(99))...)
				}
				value := g.surround([]byte(outer.encode(content)), g.IntN(99))
				stored := encodings[g.IntN(4)].encode(value)
				got := scan([]byte(stored), 1+g.IntN(1<<g.IntN(14)))
				isMissing := func(h crypto.Header) bool { return !slices.Contains(got, h) }
				if len(got) != len(want) || slices.ContainsFunc(want, isMissing) {
					t.Fatalf("%s in %s at offset %d: got %v, want %v in %q", inner.name, outer.name, offset, got, want, stored)
				}
			}
		}
	}
}

// The scanner must not match a header in which one byte is invalid: the format version, algorithm, flags, region length
// or region name (bytes 0 to 4), or the version or variant bits of either UUID.
func TestEachFieldOfAHeaderIsChecked(t *testing.T) {
	blob, h := newGenerator(2).blob()
	ids := 4 + len(h.Region)
	for _, at := range []int{0, 1, 2, 3, 4, ids + 6, ids + 8, ids + 22, ids + 24} {
		damaged := bytes.Clone(blob)
		damaged[at] ^= 0x80
		if got := scan(damaged, chunkBytes); got != nil {
			t.Errorf("with byte %d changed, the search finds %v", at, got)
		}
	}
}

func readEnvelope(t testing.TB, name string) []byte {
	content, err := os.ReadFile(filepath.Join("testdata", "envelopes", name))
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// The test data has files from real encryption libraries, with Meridian ciphertexts inside. In every encoding, the
// scanner must find exactly the key versions that expected.json lists for each file.
func TestEnvelopesOfRealLibraries(t *testing.T) {
	type version struct{ Region, Key, Version string }
	var expected map[string][]version
	if err := json.Unmarshal(readEnvelope(t, "expected.json"), &expected); err != nil || len(expected) == 0 {
		t.Fatalf("no envelope is listed: %v", err)
	}
	byKey := func(a, b version) int { return strings.Compare(a.Key, b.Key) }
	for name, want := range expected {
		slices.SortFunc(want, byKey)
		for _, e := range encodings {
			var got []version
			for _, h := range scan([]byte(e.encode(readEnvelope(t, name))), chunkBytes) {
				got = append(got, version{h.Region, h.KeyID.String(), h.VersionID.String()})
			}
			slices.SortFunc(got, byKey)
			if !slices.Equal(got, want) {
				t.Errorf("%s as %s: got %v, want %v", name, e.name, got, want)
			}
		}
	}
}

// Each file from an encryption library holds one Meridian ciphertext. The test appends a large payload, a second
// ciphertext and a read error. In a binary age file the search stops before the payload, so it sees neither the second
// ciphertext nor the error. Any other file is read to its end.
func TestSearchReadsAllButThePayloadOfALargeAgeFile(t *testing.T) {
	errEnd := errors.New("the disk has failed")
	g := newGenerator(3)
	blob, _ := g.blob()
	for name, want := range map[string]struct {
		found int
		err   error
	}{"meridian.age": {1, nil}, "meridian-armored.age": {2, errEnd}, "sdk-one-key.bin": {2, errEnd}} {
		found := 0
		value := bytes.NewReader(slices.Concat(readEnvelope(t, name), g.bytes(largeBytes), blob))
		s := NewScanner(func(crypto.Header) { found++ })
		if err := s.Search(t.Context(), io.MultiReader(value, iotest.ErrReader(errEnd))); err != want.err || found != want.found {
			t.Errorf("%s: found %d with error %v, want %v", name, found, err, want)
		}
	}
}

func TestSearchEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := NewScanner(nil).Search(ctx, rand.NewChaCha8([32]byte{})); err != context.Canceled {
		t.Errorf("got %v, want context.Canceled", err)
	}
}

// A ciphertext is split in two within its header, with a Reset between the parts. The scanner must not join them.
func TestNoHeaderSpansTwoValues(t *testing.T) {
	blob, _ := newGenerator(4).blob()
	for _, e := range encodings {
		s := NewScanner(func(h crypto.Header) { t.Errorf("%s: found %v", e.name, h) })
		s.Scan([]byte(e.encode(blob)[:30]))
		s.Reset()
		s.Scan([]byte(e.encode(blob)[30:]))
	}
}

func TestRandomBytesHaveNoMatch(t *testing.T) {
	s := NewScanner(func(h crypto.Header) { t.Errorf("found %v", h) })
	for _, w := range []io.Writer{s, base64.NewEncoder(base64.StdEncoding, s)} {
		if _, err := io.CopyN(w, rand.NewChaCha8([32]byte{1}), int64(tier.Size(4<<20, 1<<30))); err != nil {
			t.Fatal(err)
		}
		s.End()
		if s.Err() != nil {
			t.Errorf("random bytes are unknown: %v", s.Err())
		}
	}
}

// checkHeld checks what a decoder, and each one after it, keeps in its buffers from one write to the next.
func checkHeld(t *testing.T, d decoder) {
	check := func(held, limit int) {
		if held > limit {
			t.Fatalf("%T holds %d items, want at most %d", d, held, limit)
		}
	}
	switch d := d.(type) {
	case *compressed:
		check(len(d.held), 2*heldBytes)
		checkHeld(t, d.rest)
		checkHeld(t, d.content.first)
	case *uncompressed:
		check(len(d.headers.window), maxSpelledBytes)
		check(len(d.text.held), maxEscapeBytes)
		for _, next := range d.decoders {
			checkHeld(t, next)
		}
	case *digits:
		check(len(d.packed), MinHeaderBytes)
		for i := range d.aligned {
			checkHeld(t, d.aligned[i].first)
		}
	case *numbers:
		check(len(d.items)+len(d.decoded), maxSortedItems)
		checkHeld(t, d.next.first)
	}
}

// costlyPatterns are inputs that make the scanner work hard when they are repeated. They look like the start of a
// ciphertext header or of an escape sequence, or they can be decoded again and again, as in Base64 within Base64.
var costlyPatterns = []string{
	"\x01", "\x01\x01\x00\x3f", "\x00", "A", "3", "V", "VlZW", `\`, "&#x0", " ", strings.Repeat("a", 47) + "\xff",
	`\x01`, `\x01\x01\x00\x01a`, "\x01\x01\x00\x01a", "1,", `"9":1,`, "x^", "\x1f\x8b\x08", "\x28\xb5\x2f\xfd\x00\x00",
	"\x78\x01\x00\xff\xff\x00\x00",
}

// FuzzScanner checks that a ciphertext is found whatever data surrounds it, and that the scanner's buffers stay bounded.
func FuzzScanner(f *testing.F) {
	for i, pattern := range costlyPatterns {
		f.Add([]byte(strings.Repeat(pattern, 999)), uint64(i))
	}
	f.Add(readEnvelope(f, "sops-age.json"), uint64(0))
	f.Fuzz(func(t *testing.T, around []byte, seed uint64) {
		g := newGenerator(seed)
		value, want := g.blob()
		for range 2 {
			value = slices.Concat(around, []byte(" "+encodings[g.IntN(len(encodings))].encode(value)), around)
		}
		isFound := false
		s := NewScanner(func(h crypto.Header) { isFound = isFound || h == want })
		for part := range slices.Chunk(value, 1+g.IntN(5000)) {
			s.Scan(part)
			checkHeld(t, s.top.first)
		}
		s.End()
		if !isFound {
			t.Errorf("%v is not found in %q", want, value)
		}
	})
}

// BenchmarkScanner shows that the speed depends on the kind of input, but not on its size.
func BenchmarkScanner(b *testing.B) {
	random := newGenerator(5).bytes(1 << 20)
	inputs := map[string]string{"random": string(random), "Base64": standard(random)}
	for _, pattern := range costlyPatterns {
		inputs[hex.EncodeToString([]byte(pattern[:min(len(pattern), 4)]))] = pattern
	}
	for name, pattern := range inputs {
		for label, size := range map[string]int{"1MB": 1e6, "10MB": 1e7} {
			data := bytes.Repeat([]byte(pattern), size/len(pattern)+1)[:size]
			b.Run(name+"/"+label, func(b *testing.B) {
				b.SetBytes(int64(size))
				for b.Loop() {
					scan(data, size)
				}
			})
		}
	}
}
