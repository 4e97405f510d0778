package rowfile

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"

	"meridian/crypto/blobtext"
)

// blobTexts are the encodings in which databases and programs store ciphertexts.
var blobTexts = map[string]func(blob []byte) string{
	"standard":   base64.StdEncoding.EncodeToString,
	"line end":   func(b []byte) string { return base64.StdEncoding.EncodeToString(b) + "\n" },
	"no padding": base64.RawStdEncoding.EncodeToString,
	"URL":        base64.URLEncoding.EncodeToString,
	"in lines": func(b []byte) string {
		lines := slices.Collect(slices.Chunk(base64.StdEncoding.AppendEncode(nil, b), 76))
		return string(bytes.Join(lines, []byte("\n")))
	},
	"PostgreSQL": func(b []byte) string { return `\x` + hex.EncodeToString(b) },
	"MySQL":      func(b []byte) string { return "0x" + strings.ToUpper(hex.EncodeToString(b)) },
}

// In every file format, the new ciphertext is written in the same encoding as the old one.
func TestRowsKeepTheFormOfTheirBlob(t *testing.T) {
	old, moved := []byte(strings.Repeat("\xfb\xff old", 11)), []byte(strings.Repeat("\xff\xfb new", 11))
	for form, write := range blobTexts {
		text, err := json.Marshal(write(old))
		if err != nil {
			t.Fatal(err)
		}
		for format, input := range map[string]string{
			"JSON lines": `{"ciphertext":` + string(text) + "}\n",
			"CSV":        "id,ciphertext\n1,\"" + write(old) + "\"\n",
			"semicolons": "id;ciphertext\n1;\"" + write(old) + "\"\n",
			"TSV":        "id\tciphertext\n1\t\"" + write(old) + "\"\n",
		} {
			rows, err := DetectFormat(strings.NewReader(input), DefaultColumns)
			if err != nil {
				t.Fatalf("%s, %s: %v", form, format, err)
			}
			row, err := rows.Next()
			if err != nil || row.Err != nil || string(row.Blob) != string(old) {
				t.Fatalf("%s, %s: Next returned %+v, %v; want Blob = %q and no error",
					form, format, row, err, string(old))
			}
			var out []byte
			if head, ok := rows.(HeaderFormat); ok {
				out = head.Header()
			}
			out = rows.AppendRow(out, row, &Outcome{Status: Moved, Blob: moved, From: "a/b/c"})
			want, err := json.Marshal(write(moved))
			if err != nil {
				t.Fatal(err)
			}
			if quoted := `"` + write(moved) + `"`; !strings.Contains(string(out), string(want)) &&
				!strings.Contains(string(out), quoted) {
				t.Errorf("%s, %s: the new one comes out as %q", form, format, out)
			}
			again, err := DetectFormat(strings.NewReader(string(out)), DefaultColumns)
			if err != nil {
				t.Fatal(err)
			}
			if row, err := again.Next(); err != nil || string(row.Blob) != string(moved) {
				t.Errorf("%s, %s: %q is read as %+v, %v; want Blob = %q and no error",
					form, format, out, row, err, string(moved))
			}
			if _, err := again.Next(); err != io.EOF {
				t.Errorf("%s, %s: got %v after the only row; want io.EOF", form, format, err)
			}
		}
	}
}

// Base64 is rejected if it has stray trailing bits, misplaced padding or irregular lines. So is incomplete hex.
func TestMalformedEncodingsAreRejected(t *testing.T) {
	for _, text := range []string{"AAB=", "AB==", "AP==", "AA\r\n\r\nAA", "\n\n\n\n", "A", "AAA==", "AA=", "AA=A", "AA==AAAA", "====", "AA AA", `\x1`} {
		var row Row
		row.ReadBlob(new(blobtext.Column), []byte(text))
		if row.Err == nil || row.Err.Code != CodeNoBlob || row.Blob != nil {
			t.Errorf("%q decodes to %q, %v; want no ciphertext and CodeNoBlob", text, row.Blob, row.Err)
		}
	}
}
