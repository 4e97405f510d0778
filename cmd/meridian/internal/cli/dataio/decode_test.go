package dataio

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/cli/clierr"
)

// A ciphertext is taken as the text that databases, editors and mail make of it,
// or as the bytes that it is; bytes never look like text.
func TestBlobOf(t *testing.T) {
	blob := append([]byte{1, 1, 0, 4}, bytes.Repeat([]byte("AAAA"), 40)...)
	text := base64.StdEncoding.EncodeToString(blob)
	for name, data := range map[string][]byte{
		"bytes": blob, "Base64": []byte(text), "with a line end": []byte(text + "\r\n"), "wrapped": []byte(text[:64] + "\n" + text[64:] + "\n"),
		"for URLs": []byte(base64.RawURLEncoding.EncodeToString(blob)), "hexadecimal": []byte(`\x` + hex.EncodeToString(blob)),
	} {
		if got, err := DecodeBlob(data); err != nil || !bytes.Equal(got, blob) {
			t.Errorf("%s: DecodeBlob() returned %x %v; want %x and no error", name, got, err, blob)
		}
	}
	for data, want := range map[string]string{
		"geheim!":                    "character 7 is not in the Base64 alphabet",
		"AAAA====A":                  "character 5",
		"AAB=":                       "its last characters are invalid",
		"\n ":                        "only whitespace",
		`{"ciphertext_blob":"AAAA"}`: "looks like JSON",
	} {
		if _, err := DecodeBlob([]byte(data)); clierr.ExitCode(err) != clierr.ExitUsage || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "geheim") {
			t.Errorf("%q: %v, want %q", data, err, want)
		}
	}
}
