package clitest

import (
	"bytes"
	"encoding/base64"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// WantBase64InLines fails the test unless read decodes size bytes from Base64 as common tools break it into lines. read
// gets the text, and the path of a file that holds it. name identifies the input in failures.
func WantBase64InLines(t *testing.T, name string, size int, read func(text []byte, path string) ([]byte, error)) {
	t.Helper()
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
	want := bytes.Repeat([]byte{0xfb}, size)
	for tool, encode := range tools {
		text := []byte(encode(want))
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := read(text, path); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s from %s: got %.8x, %v; want %.8x and no error", name, tool, got, err, want)
		}
	}
}
