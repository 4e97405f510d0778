package blobtext

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"meridian/crypto/fuzztest"
)

var draw = rand.New(rand.NewPCG(17, 0))

// random is a blob of so many bytes.
func random(n int) []byte {
	blob := make([]byte, n)
	for i := range blob {
		blob[i] = byte(draw.Uint32())
	}
	return blob
}

// inLines breaks a text as databases and openssl do.
func inLines(text string, width int, end string) string {
	var lines []string
	for ; len(text) > width; text = text[width:] {
		lines = append(lines, text[:width])
	}
	return strings.Join(append(lines, text), end)
}

// telling is a blob whose Base64 shows its alphabet and its padding.
func telling() []byte { return append([]byte{0xfb, 0xef, 0xbe}, random(97)...) }

// forms are the ways to write a blob, by who writes it so.
var forms = map[string]func(blob []byte) string{
	"standard":                     base64.StdEncoding.EncodeToString,
	"without padding":              base64.RawStdEncoding.EncodeToString,
	"URL":                          base64.URLEncoding.EncodeToString,
	"echo":                         func(b []byte) string { return base64.StdEncoding.EncodeToString(b) + "\n" },
	"blanks around":                func(b []byte) string { return "  " + base64.StdEncoding.EncodeToString(b) + " \r\n" },
	"jq without -r":                func(b []byte) string { return `"` + base64.StdEncoding.EncodeToString(b) + "\"\n" },
	"encode(), TO_BASE64()":        func(b []byte) string { return inLines(base64.StdEncoding.EncodeToString(b), 76, "\n") },
	"openssl base64":               func(b []byte) string { return inLines(base64.StdEncoding.EncodeToString(b), 64, "\n") + "\n" },
	"PowerShell":                   func(b []byte) string { return inLines(base64.StdEncoding.EncodeToString(b), 76, "\r\n") + "\r\n" },
	"TO_BASE64() of mysql --batch": func(b []byte) string { return inLines(base64.StdEncoding.EncodeToString(b), 76, `\n`) },
	"bytea of PostgreSQL":          func(b []byte) string { return `\x` + hex.EncodeToString(b) },
	"bytea of COPY":                func(b []byte) string { return `\\x` + hex.EncodeToString(b) },
	"MySQL, SQL Server":            func(b []byte) string { return "0x" + strings.ToUpper(hex.EncodeToString(b)) },
	"SQLite":                       func(b []byte) string { return "X'" + strings.ToUpper(hex.EncodeToString(b)) + "'" },
	"HEX()":                        func(b []byte) string { return strings.ToUpper(hex.EncodeToString(b)) },
	"xxd -p":                       func(b []byte) string { return inLines(hex.EncodeToString(b), 60, "\n") + "\n" },
}

// formNames has them in one order, so that each gets the same blobs in every run.
var formNames = slices.Sorted(maps.Keys(forms))

// TestForms reads blobs of many lengths in every form, and writes another one as it was written.
func TestForms(t *testing.T) {
	for _, name := range formNames {
		write := forms[name]
		for n := 100; n < 300; n++ { // several lines, where there are lines
			blob, other := random(n), random(n+draw.IntN(7))
			text := []byte(write(blob))
			got, form, err := Parse(text, make([]byte, MaxDecodedLen(len(text))))
			if err != nil || !bytes.Equal(got, blob) {
				t.Fatalf("%s: Parse returned %q: %v; want %x and no error", name, text, err, blob)
			}
			if name == "URL" && !strings.ContainsAny(string(text), "-_") || name == "without padding" && n%3 == 0 {
				continue // nobody can tell
			}
			if again := string(form.Append([]byte("x"), other)); again != "x"+write(other) {
				t.Fatalf("%s: another one is written as %q, want %q", name, again[1:], write(other))
			}
		}
	}
}

// TestNoForm refuses texts that hold no ciphertext.
func TestNoForm(t *testing.T) {
	for _, text := range []string{
		"", " ", "\n", "=", "====", `""`, `"`, "A", "AAAAA", "AAAA=", "AAA*", "AA==AAAA", "AA=A", "AB==", "A-A/", "AAAA\nAAAAAAAA", "AAAA\n\nAAAA", "AAAA AAAA",
		`\x`, `\x1`, `\xzz`, "0x", "X'", "X''", "X'12", "vault:v1:", "vault:v:AAAA", "hello, world", strings.Repeat("0g", 40) + "*",
	} {
		if blob, _, err := Parse([]byte(text), make([]byte, MaxDecodedLen(len(text)))); !errors.Is(err, ErrForm) {
			t.Errorf("%q is %x, %v; want ErrForm", text, blob, err)
		}
	}
}

// TestFiles reads files that hold one ciphertext, in every form and under every mark, and as it is.
func TestFiles(t *testing.T) {
	inUTF16 := func(mark string, high, low int) func(string) string {
		return func(text string) string {
			out := []byte(mark)
			for _, u := range utf16.Encode([]rune(text)) {
				pair := [2]byte{}
				pair[high], pair[low] = byte(u>>8), byte(u)
				out = append(out, pair[:]...)
			}
			return string(out)
		}
	}
	marks := map[string]func(text string) string{
		"none": func(text string) string { return text }, "UTF-8": func(text string) string { return "\xef\xbb\xbf" + text },
		"UTF-16": inUTF16("\xff\xfe", 1, 0), "UTF-16, big endian": inUTF16("\xfe\xff", 0, 1),
	}
	for of, marked := range marks {
		for _, name := range formNames {
			write := forms[name]
			blob, other := telling(), random(100)
			got, form, err := ParseFile([]byte(marked(write(blob))))
			if err != nil || !bytes.Equal(got, blob) {
				t.Fatalf("%s, mark %s: ParseFile returned %v; want %x and no error", name, of, err, blob)
			}
			if again := string(form.Append(nil, other)); again != marked(write(other)) {
				t.Errorf("%s, mark %s: another one is written as %q", name, of, again)
			}
		}
	}
	for _, blob := range [][]byte{{0xff, 0xfe, 1}, {0xff, 0xfe, 0, 0xd8}, append([]byte{1}, random(50)...), append([]byte("\xef\xbb\xbf\x01"), random(50)...)} {
		got, form, err := ParseFile(blob)
		if err != nil || !bytes.Equal(got, blob) || string(form.Append(nil, []byte("x"))) != "x" {
			t.Errorf("%x: ParseFile returned %x, %v; "+
				`want %x, string(form.Append(nil, []byte("x"))) = "x" and no error`, blob, got, err, blob)
		}
	}
	for _, text := range []string{"", "\n", "\xff\xfe", "\xff\xfea\x00*\x00", "not a ciphertext\n"} {
		if blob, _, err := ParseFile([]byte(text)); !errors.Is(err, ErrForm) {
			t.Errorf("%q is %x, %v; want ErrForm", text, blob, err)
		}
	}
}

// FuzzParse holds that what is read is written as it was, but for digits of both cases.
func FuzzParse(f *testing.F) {
	fuzztest.AddSeeds(f)
	for _, name := range formNames {
		f.Add([]byte(forms[name](random(70))))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		blob, form, err := ParseFile(text)
		if err != nil || IsVault(blob) { // Vault's form is read, but never written
			return
		}
		again := form.Append(nil, blob)
		if !bytes.EqualFold(again, text) {
			t.Fatalf("%q comes out as %q", text, again)
		}
		if back, _, err := ParseFile(again); err != nil || !bytes.Equal(back, blob) {
			t.Fatalf("%q comes out as %q, which is %x, %v; want %x and no error", text, again, back, err, blob)
		}
	})
}

func TestCiphertextOfVaultStaysText(t *testing.T) {
	for text, want := range map[string]Vault{
		"vault:v12:AAAAAA==": {12, []byte("AAAAAA=="), 4},
		"vault:v0:AAAA":      {1, []byte("AAAA"), 3},
	} {
		got, ok := ParseVault([]byte(text))
		if !ok || !reflect.DeepEqual(got, want) {
			t.Errorf("%q is %+v, want %+v", text, got, want)
		}
		quoted := []byte(`"` + text + "\"\n")
		if blob, _, err := Parse(quoted, make([]byte, MaxDecodedLen(len(quoted)))); err != nil || string(blob) != text {
			t.Errorf("%q is %q, %v; want the text itself", quoted, blob, err)
		}
	}
	for _, text := range []string{"vault:v-1:AAAA", "vault:v4294967297:AAAA", "Vault:v1:AAAA", "vault:v1"} {
		if IsVault([]byte(text)) {
			t.Errorf("%q counts as a ciphertext of Vault", text)
		}
	}
}
