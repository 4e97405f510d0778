package census

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"meridian/cluster/migrate/rowfile"
)

// Rows that lack the ciphertext field count as unreadable only if every row of the file lacks it.
func TestCensusOfRowsWithoutACiphertextField(t *testing.T) {
	for text, unreadable := range map[string]int64{
		`{"dek":"AAAA"}` + "\n \n" + `{"id":2}`:     2,
		`{"ciphertext":null}` + "\n" + `{"id":2}`:   0,
		`{"id":1}` + "\n" + `{"ciphertext":"AAAA"}`: 0,
	} {
		c := Census{Rows: 5} // as if an earlier file had five rows
		err := c.Add(t.Context(), rowfile.NewJSONLines(strings.NewReader(text), rowfile.DefaultColumns))
		if err != nil || c.Unreadable != unreadable {
			t.Errorf("%q: got %d unreadable rows, %v; want %d", text, c.Unreadable, err, unreadable)
		}
	}
}

func readEnvelope(t *testing.T, name string) []byte {
	content, err := os.ReadFile("../embedded/testdata/envelopes/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// Census counts the ciphertexts in a file. It must also find those inside a larger value, whatever its encoding or
// size, and even in malformed rows. In the expected totals, the field blobs counts ciphertexts, and the field envelopes
// counts the rows whose ciphertexts are inside a larger value.
func TestCensusSearchesEachValue(t *testing.T) {
	tink := readEnvelope(t, "tink-envelope.bin")
	blob := tink[4:][:binary.BigEndian.Uint32(tink)]
	armored := string(readEnvelope(t, "plugin-armored.age"))
	keyset := string(bytes.TrimSpace(readEnvelope(t, "tink-keyset.json")))
	encode := base64.StdEncoding.EncodeToString
	row := func(value string) string { return `{"ciphertext":` + strconv.Quote(value) + "}\n" }
	unpadded := base64.RawStdEncoding.EncodeToString(blob[:100])
	huge := strings.Repeat("é", 8<<20) + encode(tink)
	type totals struct{ rows, blobs, envelopes, unknown, unreadable int64 }
	plain := totals{rows: 1, blobs: 1}
	inside := totals{rows: 1, blobs: 1, envelopes: 1}
	two := totals{rows: 1, blobs: 2, envelopes: 1}
	damaged := totals{rows: 1, blobs: 1, unknown: 1, unreadable: 1}
	lines := int64(strings.Count(armored, "\n"))
	for name, c := range map[string]struct {
		text string
		want totals
	}{
		"a blob":                {row(encode(blob)), plain},
		"a long blob":           {row(encode(slices.Concat(blob, make([]byte, 4000)))), plain},
		"Base64":                {row(encode(tink)), inside},
		"hex":                   {row(hex.EncodeToString(tink)), inside},
		"Base64 after letters":  {row("v1" + unpadded), inside},
		"armor":                 {row(armored), inside},
		"armor in Base64":       {row(encode([]byte(armored))), inside},
		"armor in CSV":          {"id,ciphertext\n1,\"" + armored + "\"\n", inside},
		"an object":             {`{"ciphertext":` + keyset + "}", inside},
		"two raw blobs":         {row(encode(slices.Concat(blob, blob))), two},
		"two lines":             {row(unpadded + "\n" + unpadded), two},
		"a blob encoded twice":  {row(encode([]byte(encode(blob)))), plain},
		"two lines in Base64":   {row(encode([]byte(unpadded + "\n" + unpadded))), two},
		"a list":                {row(encode(blob) + "," + encode(blob)), two},
		"a long row":            {row(huge[15<<20:]), inside},
		"a huge row":            {row(huge) + row(encode(blob)), totals{rows: 2, blobs: 2, envelopes: 1}},
		"a huge last row":       {"id,ciphertext\n1," + huge, inside},
		"above the header":      {"1," + encode(blob) + "\nid,ciphertext\n2," + encode(blob), totals{rows: 1, blobs: 2}},
		"a syntax error":        {`{"ciphertext":"` + encode(blob), damaged},
		"another field name":    {keyset, damaged},
		"an open quote":         {"id,ciphertext\n1,\"" + armored, totals{rows: lines, blobs: 1, unknown: lines, unreadable: lines}},
		"unknown Base64":        {row("AAAA"), totals{rows: 1, unknown: 1}},
		"unknown beside a blob": {`{"ciphertext":"?","old":"` + encode(blob) + `"}`, totals{rows: 1, unknown: 1, unreadable: 1}},
	} {
		var census Census
		rows, err := rowfile.DetectFormat(strings.NewReader(c.text), rowfile.DefaultColumns)
		if err == nil {
			err = census.Add(t.Context(), rows)
		}
		census.Finish()
		got := totals{census.Rows, 0, census.Envelopes, census.Unknown, census.Unreadable}
		for _, n := range census.Counts {
			got.blobs += n.Blobs
		}
		if err != nil || got != c.want {
			t.Errorf("%s: got %+v and %v, want %+v", name, got, err, c.want)
		}
	}
}
