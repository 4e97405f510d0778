package key

import (
	"bytes"
	"encoding/base64"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestEveryBase64InputMayBeInLines(t *testing.T) {
	inLines := func(data []byte, width int, end string) (text string) {
		for line := range slices.Chunk(base64.StdEncoding.AppendEncode(nil, data), width) {
			text += string(line) + end
		}
		return text
	}
	tools := map[string]func([]byte) string{
		"base64":       func(data []byte) string { return inLines(data, 76, "\n") },
		"base64 -w 20": func(data []byte) string { return inLines(data, 20, "\n") },
		"openssl":      func(data []byte) string { return inLines(data, 64, "\r\n") },
		"certutil": func(data []byte) string {
			return "-----BEGIN CERTIFICATE-----\r\n" + inLines(data, 64, "\r\n") + "-----END CERTIFICATE-----\r\n"
		},
	}
	path := filepath.Join(t.TempDir(), "input")
	for _, input := range []struct {
		name string
		size int
		read func(text []byte) ([]byte, error) // the text is also in the file at path
	}{
		{"ciphertext", 200, decodeBlob},
		{"signature", 256, signatureFlag.decode},
		{"digest", 32, func([]byte) ([]byte, error) { return (&messageFlags{digestFile: path}).explicitDigest(nil) }},
		{"material", 32, func(text []byte) ([]byte, error) { return (&materialFlags{format: "base64"}).decode(text) }},
		{"wrapped material", wrappedBytes, func([]byte) ([]byte, error) { return readWrapped(path) }},
		{"import token", 200, func([]byte) ([]byte, error) {
			token, err := readToken(path)
			if err != nil {
				return nil, err
			}
			return base64.StdEncoding.DecodeString(token)
		}},
	} {
		want := bytes.Repeat([]byte{0xfb}, input.size)
		for tool, encode := range tools {
			text := []byte(encode(want))
			if err := os.WriteFile(path, text, 0o600); err != nil {
				t.Fatal(err)
			}
			if got, err := input.read(text); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s from %s: got %.8x, %v; want %.8x and no error", input.name, tool, got, err, want)
			}
		}
	}
}
