package census

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"testing/fstest"

	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/table"
	"meridian/crypto/blobtext"
)

func TestAddValueCountsMatchesAndArchives(t *testing.T) {
	tink := readEnvelope(t, "tink-envelope.bin")
	name := func() table.RowName { return table.RowName{Whole: "7", Short: "7"} }
	var c Census
	add := func(column string, value []byte, want int64) {
		if got, err := c.AddValue(t.Context(), column, value, name); got != want || err != nil {
			t.Errorf("%q: got %d blobs and %v, want %d", value, got, err, want)
		}
	}
	prose := bytes.Repeat([]byte("PAR1 has mustard"), 50)
	add("b", slices.Concat([]byte("\x00"), tink), 1)
	add("a", gzipped(bytes.Repeat(tink, 9)), 9)
	add("c", slices.Concat([]byte("\x1f\x8b\x08\xff"), prose), 0)
	add("d", slices.Concat([]byte("SQLite format 3\x00"), prose), 0)
	skippableFrame := binary.LittleEndian.AppendUint32([]byte("\x50\x2a\x4d\x18"), uint32(len(tink)))
	add("e", slices.Concat(skippableFrame, tink), 1)
	c.Finish()
	got := fmt.Sprint(c.Rows, c.Unknown, c.Kinds.Archives.Names, c.Counts[0].Rows.Names, c.Regions)
	if want := "4 1 [d: 7] [a: 7] [{cn-local-1 11}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if n := testing.AllocsPerRun(10, func() { add("c", prose, 0) }); n != 0 {
		t.Errorf("a value without a match takes %v allocations, want 0", n)
	}
}

// The rule is the same for a file and for a small value of a table.
func TestBinaryValueIsEvidenceOnlyInAKnownFormat(t *testing.T) {
	tink := readEnvelope(t, "tink-envelope.bin")
	sdk := readEnvelope(t, "sdk-two-keys.bin")
	keyset := readEnvelope(t, "tink-keyset.bin")
	text := []byte("key: " + base64.StdEncoding.EncodeToString(tink) + "\n")
	utf16 := []byte("\xff\xfe")
	for _, c := range text {
		utf16 = append(utf16, c, 0)
	}
	for name, c := range map[string]struct {
		value   []byte
		unknown int64
	}{
		"Tink":             {tink, 0},
		"Tink with prefix": {slices.Concat([]byte("\x01abcd"), tink), 0},
		"keyset":           {keyset, 0},
		"SDK 2":            {sdk, 0},
		"SDK 1":            {slices.Concat([]byte("\x01\x80\x03\x78"), sdk[19:]), 0},
		"age":              {readEnvelope(t, "meridian.age"), 0},
		"UTF-16":           {utf16, 0},
		"keyset and more":  {slices.Concat(keyset, []byte("more")), 1},
		"cut SDK header":   {sdk[:400], 1},
		"wrong length":     {slices.Concat([]byte{0, 0, 1}, tink[3:]), 1},
		"two raw blobs":    {bytes.Repeat(tink[4:124], 2), 1},
		"binary at last":   {slices.Concat(text, bytes.Repeat([]byte("!"), 1<<20), []byte{0}), 1},
	} {
		var row rowfile.Row
		row.ReadBinaryBlob(new(blobtext.Column), c.value)
		var table Census
		table.begin("", nil)
		if err := table.countRow(t.Context(), &row); err != nil {
			t.Fatal(err)
		}
		for _, got := range []*Census{&table, censusOf(t, fstest.MapFS{"f": {Data: c.value}}, false)} {
			if got.blobs == 0 || got.Unknown != c.unknown || got.Kinds.Archives.Count != c.unknown || got.Unreadable != 0 {
				t.Errorf("%s: got %d blobs and %+v, want matches and %d archives", name, got.blobs, got.Kinds, c.unknown)
			}
		}
	}
}

func TestEachEncodingCountsOnceInAValueAndInAFile(t *testing.T) {
	tink := readEnvelope(t, "tink-envelope.bin")
	for _, e := range migratetest.Encodings {
		value := e.Encode(tink)
		var c Census
		got, err := c.AddValue(t.Context(), "c", value, func() table.RowName { return table.RowName{} })
		if got != 1 || c.Unknown != 0 || err != nil {
			t.Errorf("%s: a value has %d blobs, %d unknown and error %v, want 1 blob", e.Name, got, c.Unknown, err)
		}
		if file := censusOf(t, fstest.MapFS{"f": {Data: value}}, false); file.blobs != 1 {
			t.Errorf("%s: a file has %d blobs, want 1", e.Name, file.blobs)
		}
	}
}

// The data is within a larger value, so the scanner decompresses it, and the census must ask for the outcome.
func TestCompressedDataThatIsNotSearchedToItsEndIsUnknown(t *testing.T) {
	content := slices.Concat(readEnvelope(t, "tink-envelope.bin"), bytes.Repeat([]byte{0xff}, 2*rowfile.ExpansionAllowance))
	corrupt := gzipped(content[:9999])
	corrupt[len(corrupt)-5] ^= 1 // in the checksum
	for name, packed := range map[string][]byte{"too large": gzipped(content), "corrupt": corrupt} {
		value := base64.StdEncoding.AppendEncode(nil, packed)
		var column Census
		if _, err := column.AddValue(t.Context(), "c", value, func() table.RowName { return table.RowName{} }); err != nil {
			t.Fatal(err)
		}
		for _, got := range []*Census{&column, censusOf(t, fstest.MapFS{"f": {Data: value}}, false)} {
			if got.blobs != 1 || got.Unknown != 1 || got.Kinds.Archives.Count != 1 {
				t.Errorf("%s: got %d blobs and %+v, want 1 blob and 1 archive", name, got.blobs, got.Kinds)
			}
		}
	}
}
