package undo

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"strings"
	"testing"

	"meridian/crypto/blobtext"
)

// A value is misencoded exactly if its encoding differs from that of the value that the run wrote.
func TestIsMisencoded(t *testing.T) {
	// Both blobs reveal the alphabet and the padding of their Base64.
	written := append([]byte{1, 0, 0, 0xfb, 0xef, 0xbe}, bytes.Repeat([]byte{0x80}, 94)...)
	later := append([]byte{1, 0, 0, 0xfb, 0xef, 0xbe}, bytes.Repeat([]byte{0x81}, 95)...)
	std := base64.StdEncoding.EncodeToString
	encodings := map[string]func([]byte) string{
		"binary":          func(b []byte) string { return string(b) },
		"Base64":          std,
		"unpadded Base64": base64.RawStdEncoding.EncodeToString,
		"URL-safe Base64": base64.URLEncoding.EncodeToString,
		"quoted Base64":   func(b []byte) string { return `"` + std(b) + `"` },
		"two lines":       func(b []byte) string { return std(b)[:76] + "\n" + std(b)[76:] },
		"hex":             hex.EncodeToString,
		"upper-case hex":  func(b []byte) string { return strings.ToUpper(hex.EncodeToString(b)) },
		"bytea":           func(b []byte) string { return `\x` + hex.EncodeToString(b) },
	}
	for own, encodeOwn := range encodings {
		for other, encodeOther := range encodings {
			got := IsMisencoded([]byte(encodeOther(later)), []byte(encodeOwn(written)), &blobtext.Column{})
			if want := own != other; got != want {
				t.Errorf("%s in place of %s: got %t, want %t", other, own, got, want)
			}
		}
	}
	for name, value := range map[string]string{"a final newline": std(later) + "\n", "Vault": "vault:v1:AAAA"} {
		if IsMisencoded([]byte(value), []byte(std(written)), &blobtext.Column{}) {
			t.Errorf("%s counts as another encoding", name)
		}
	}
}
