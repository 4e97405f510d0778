package rowfile

import (
	"bytes"
	"encoding/base64"
	"strings"
	"testing"

	"meridian/crypto"
	"meridian/crypto/blobtext"
)

// blobOfSize returns a Meridian blob with a plaintext of the given size.
func blobOfSize(size int) []byte {
	const region = "cn-a"
	header := "\x01\x01\x00\x04" + region
	return []byte(header + strings.Repeat("\xfb", crypto.BlobBytes(region, size)-len(header)))
}

// A ciphertext that is encoded twice is written back with both encodings, whatever padding each needs.
func TestBlobEncodedTwiceKeepsBothLayers(t *testing.T) {
	for name, outer := range blobTexts {
		for _, lineEnd := range []string{"", "\n"} {
			write := func(blob []byte) string {
				return outer([]byte(base64.StdEncoding.EncodeToString(blob) + lineEnd))
			}
			for size := range 9 {
				old := blobOfSize(32 + size)
				moved := blobOfSize(41 + size)
				var column blobtext.Column
				var row Row
				row.ReadBlob(&column, []byte(write(old)))
				if !bytes.Equal(row.Blob, old) {
					t.Fatalf("%s: read %q and %v, want %q", name, row.Blob, row.Err, old)
				}
				before, after, isText := row.ColumnValues(&column, moved)
				if !isText || string(before) != write(old) || string(after) != write(moved) {
					t.Errorf("%s: %q becomes %q (text: %v), want the text %q", name, before, after, isText, write(moved))
				}
			}
		}
	}
}

// A file's Base64 may decode to text that is itself Base64. That text is decoded again only if it is well-formed and
// gives a Meridian ciphertext. None of these cases qualifies, so the result of the first decoding is taken as the
// ciphertext.
func TestOtherTextIsDecodedOnce(t *testing.T) {
	encode := base64.StdEncoding.EncodeToString
	text := encode(blobOfSize(32))
	for name, decoded := range map[string]string{
		"another service's Base64": encode([]byte("\x01\x02\x03 a ciphertext of another service, which is long enough")),
		"Vault's ciphertext":       "vault:v1:" + text,
		"a third layer":            encode([]byte(text)),
		"lines of several widths":  text[:8] + "\n" + text[8:],
	} {
		blob, form, err := ParseFile([]byte(encode([]byte(decoded))))
		if err != nil || string(blob) != decoded || !form.isStandard() {
			t.Errorf("%s: got %q, %+v and %v, want %q in standard Base64", name, blob, form, err, decoded)
		}
	}
}
