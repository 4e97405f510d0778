package embedded

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
	"meridian/store/storetest/tier"
)

func encoder(t testing.TB, name string) func([]byte) []byte {
	i := slices.IndexFunc(migratetest.Encodings, func(e migratetest.Encoding) bool { return e.Name == name })
	if i < 0 {
		t.Fatalf("no encoding is named %q", name)
	}
	return migratetest.Encodings[i].Encode
}

// The ciphertext is at an offset within the encoded bytes, which are at an offset within a value. That is stored raw, in
// Base64 or in hexadecimal, and split into writes of any size.
func TestEachCiphertextIsFoundOnceAsProgramsWriteBytes(t *testing.T) {
	g := newGenerator(7)
	for _, e := range migratetest.Encodings {
		t.Run(e.Name, func(t *testing.T) {
			for offset := range tier.Size(40, 2000) {
				blob, want := g.blob()
				encoded := slices.Concat([]byte(" "), e.Encode(g.surround(blob, offset%99)), []byte(" "))
				stored := encodings[g.IntN(4)].encode(g.surround(encoded, g.IntN(99)))
				if got := scan([]byte(stored), 1+g.IntN(1<<g.IntN(14))); !slices.Equal(got, []crypto.Header{want}) {
					t.Fatalf("got %v, want %v in %q", got, want, stored)
				}
			}
		})
	}
}

// Nothing follows the encoded bytes, so the decoders must give up all that they hold. One scanner searches all values.
func TestEachWholeValueIsSearchedToItsEnd(t *testing.T) {
	g := newGenerator(8)
	var got []crypto.Header
	s := NewScanner(func(h crypto.Header) { got = append(got, h) })
	for _, e := range migratetest.Encodings {
		for _, before := range []int{0, 1, 2, 3, chunkBytes - 20, tier.Size(4, 3*heldBytes)} {
			if before > maxSortedItems && strings.Contains(e.Name, "sorted") {
				continue
			}
			blob, want := g.blob()
			got = nil
			s.ScanValue(e.Encode(append(g.bytes(before), blob...)))
			if !slices.Equal(got, []crypto.Header{want}) || s.Err() != nil || s.value.openStreams != 0 {
				t.Errorf("%s after %d bytes: got %v and %+v, want %v", e.Name, before, got, s.value, want)
			}
		}
	}
}

// Read as raw bytes, each of these values has a valid header with other ids.
func TestEncodedHeaderIsNotMistakenForARawOne(t *testing.T) {
	for name, ids := range map[string]struct{ key, version string }{
		"pickle 0": {"aaaaaaAa\x81aaaaaaa", "aaaaaaAa\x81aaaaaa\n"},
		"Latin-1":  {"aaaaaaA\xe9\x81aaaaaaa", "aaaaA\xe9Aa\x81aaaaaaa"},
	} {
		want := crypto.Header{
			Algorithm: 1, Text: true, Region: "r",
			KeyID: crypto.KeyID([]byte(ids.key)), VersionID: crypto.VersionID([]byte(ids.version)),
		}
		value := encoder(t, name)(want.EmptyBlob())
		if raw, length := leadingHeader(value); length == 0 || raw == want {
			t.Fatalf("%s: the raw header is %v, want another valid one", name, raw)
		}
		for _, size := range []int{1, chunkBytes} {
			if got := scan(value, size); !slices.Equal(got, []crypto.Header{want}) {
				t.Errorf("%s: got %v, want %v", name, got, want)
			}
		}
	}
}

func TestCiphertextsInAndBetweenStreamsAreEachCounted(t *testing.T) {
	blob, _ := newGenerator(9).blob()
	var value []byte
	for _, name := range []string{"zstd", "zlib", "gzip"} {
		packed := encoder(t, name)(blob)
		value = slices.Concat(value, packed, packed, blob)
	}
	for _, size := range []int{1, 7, chunkBytes} {
		if got := scan(value, size); len(got) != 9 {
			t.Errorf("in writes of %d bytes, got %d ciphertexts, want 9", size, len(got))
		}
	}
}

func TestDamagedOrOversizedCompressedData(t *testing.T) {
	g := newGenerator(10)
	blob, _ := g.blob()
	zlib := encoder(t, "zlib")
	content := slices.Concat(blob, g.bytes(200<<10))
	cut := func(name string) []byte { return encoder(t, name)(content)[:150<<10] }
	bomb := zlib(slices.Concat(blob, bytes.Repeat([]byte{0xff}, 2*rowfile.ExpansionAllowance)))
	for name, c := range map[string]struct {
		value []byte
		found int
		err   error
	}{
		"only the start of zlib":   {slices.Concat([]byte("x^"), blob), 1, nil},
		"only the start of gzip":   {slices.Concat([]byte("\x1f\x8b\x08\x04\x00\x00\x00\x00\x00\x03\xff\xff"), blob), 1, nil},
		"only the start of zstd":   {slices.Concat([]byte("\x28\xb5\x2f\xfd\x00\x58\x00\x00\x01"), blob), 1, nil},
		"a frame ends in a header": {slices.Concat([]byte("\x28\xb5\x2f\xfd\x00\x58\x51\x00\x00"), blob), 1, nil},
		"a false start, then zlib": {slices.Concat([]byte("x^x^"), zlib([]byte(standard(blob)))), 1, nil},
		"cut zlib":                 {cut("zlib"), 1, nil},
		"cut gzip in Base64":       {[]byte(standard(cut("gzip"))), 1, rowfile.ErrInputCorrupt},
		"cut zstd after a version": {slices.Concat([]byte{2}, cut("zstd")), 1, rowfile.ErrInputCorrupt},
		"cut gzip in other data":   {slices.Concat(g.bytes(99), cut("gzip")), 1, nil},
		"a bomb in a JSON field":   {[]byte(`{"a long name before the value": "` + standard(bomb) + `"}`), 1, rowfile.ErrExpansion},
		"a blank page":             {slices.Concat([]byte("%PDF-1.7 <<>>\nstream\r\n"), bomb, blob), 1, nil},
		"a bomb after a MIME type": {slices.Concat([]byte("application/octet-stream\n"), bomb), 1, rowfile.ErrExpansion},
		"a blank image":            {slices.Concat([]byte("\x89PNG IDAT"), bomb, blob), 1, nil},
	} {
		found := 0
		s := NewScanner(func(crypto.Header) { found++ })
		s.ScanValue(c.value)
		if found != c.found || !errors.Is(s.Err(), c.err) {
			t.Errorf("%s: found %d with error %v, want %d and %v", name, found, s.Err(), c.found, c.err)
		}
	}
}

// Even after a magic number, which random data has now and then, random bytes are neither a match nor unknown.
func TestRandomValuesAreKnown(t *testing.T) {
	g := newGenerator(11)
	s := NewScanner(func(h crypto.Header) { t.Errorf("found %v", h) })
	check := func(value []byte) {
		if s.ScanValue(value); s.Err() != nil {
			t.Fatalf("%q is unknown: %v", value, s.Err())
		}
	}
	for range tier.Size(5, 200) {
		for _, e := range migratetest.Encodings {
			check(e.Encode(g.bytes(g.IntN(999))))
		}
	}
	for range tier.Size(1000, 100_000) {
		check(append([]byte("\x78\x9c"), g.bytes(200)...))
		check(append([]byte("\x1f\x8b\x08"), g.bytes(200)...))
	}
}

// FuzzDecoders checks that any value is searched within the limits, and leaves nothing behind that affects the next one.
func FuzzDecoders(f *testing.F) {
	blob, want := newGenerator(12).blob()
	for i, e := range migratetest.Encodings {
		f.Add(e.Encode(blob), uint8(i), uint16(i))
	}
	f.Fuzz(func(t *testing.T, value []byte, encoding uint8, size uint16) {
		var got []crypto.Header
		s := NewScanner(func(h crypto.Header) { got = append(got, h) })
		for part := range slices.Chunk(value, 1+int(size)) {
			s.Scan(part)
			checkHeld(t, s.top.first)
		}
		s.End()
		if s.value.openStreams != 0 {
			t.Fatalf("%d streams are still open", s.value.openStreams)
		}
		got = nil
		e := migratetest.Encodings[int(encoding)%len(migratetest.Encodings)]
		s.ScanValue(e.Encode(blob))
		if !slices.Equal(got, []crypto.Header{want}) || s.Err() != nil {
			t.Errorf("the next value, in %s, has %v and error %v, want %v", e.Name, got, s.Err(), want)
		}
	})
}

func TestShortEscapesOfMySQL(t *testing.T) {
	const id = "\x00\n\r\x1a\\'A\"\x81aaaaaaa"
	want := crypto.Header{Algorithm: 1, Region: "r", KeyID: crypto.KeyID([]byte(id)), VersionID: crypto.VersionID([]byte(id))}
	escaper := strings.NewReplacer("\x00", `\0`, "\n", `\n`, "\r", `\r`, "\x1a", `\Z`, `\`, `\\`, "'", `\'`, `"`, `\"`)
	if got := scan([]byte(escaper.Replace(string(want.EmptyBlob()))), chunkBytes); !slices.Equal(got, []crypto.Header{want}) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// The false stream, whose header announces a long extra field, is still open when another layer finds the first
// ciphertext. That match must not count as one in its content.
func TestMatchBesideAnOpenStreamHidesNoOther(t *testing.T) {
	blob, _ := newGenerator(13).blob()
	falseStream := slices.Concat([]byte("\x1f\x8b\x08\x04\x00\x00\x00\x00\x00\x03\xff\xff"), blob)
	value := slices.Concat([]byte(standard(falseStream)), blob)
	if got := scan(value, 1); len(got) != 2 {
		t.Errorf("got %d ciphertexts, want 2", len(got))
	}
}
