package key

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/cli"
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
		if got, err := decodeBlob(data); err != nil || !bytes.Equal(got, blob) {
			t.Errorf("%s: decodeBlob() returned %x %v; want %x and no error", name, got, err, blob)
		}
	}
	for data, want := range map[string]string{
		"geheim!":                    "character 7 is not in the Base64 alphabet",
		"AAAA====A":                  "character 5",
		"AAB=":                       "its last characters are invalid",
		"\n ":                        "only whitespace",
		`{"ciphertext_blob":"AAAA"}`: "looks like JSON",
	} {
		if _, err := decodeBlob([]byte(data)); clierr.ExitCode(err) != clierr.ExitUsage || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "geheim") {
			t.Errorf("%q: %v, want %q", data, err, want)
		}
	}
}

func TestParseContext(t *testing.T) {
	c, err := cli.ParseContext([]string{"b=x=y", "a=", "c=<&>"})
	if err != nil || len(c.Pairs()) != 3 || c.Pairs()[1].Value != "x=y" || c.Pairs()[2].Value != "<&>" {
		t.Errorf("got %v, %v; want the pairs a=, b=x=y and c=<&>", c.Pairs(), err)
	}
	for _, pairs := range [][]string{{"a"}, {"=b"}, {"a=1", "a=1"}, {"a=\xff"}} {
		if _, err := cli.ParseContext(pairs); clierr.ExitCode(err) != clierr.ExitUsage {
			t.Errorf("%q: %v", pairs, err)
		}
	}
	if text, err := cli.ContextJSON(nil); err != nil || text != "" {
		t.Errorf("no pairs: got %q, %v; want no parameter", text, err)
	}
}

// Wrapped material is a ciphertext, and HSMs and shells write it as they write others.
func TestFormsOfWrappedMaterial(t *testing.T) {
	want, path := bytes.Repeat([]byte{0xfb}, wrappedBytes), filepath.Join(t.TempDir(), "wrapped")
	text := base64.StdEncoding.EncodeToString(want)
	for _, form := range []string{string(want), text[:64] + "\n" + text[64:], "\ufeff" + text, base64.RawURLEncoding.EncodeToString(want), hex.EncodeToString(want)} {
		if err := os.WriteFile(path, []byte(form), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := readWrapped(path); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%.20q: readWrapped() returned %.10x, %v; want %.10x and no error", form, got, err, want)
		}
	}
}
