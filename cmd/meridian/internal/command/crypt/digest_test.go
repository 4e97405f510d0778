package crypt

import (
	"bytes"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/crypto"
)

// A digest file may hold one digest and a file name, as sha256sum prints them. A list of digests is rejected, because a
// signature would cover only part of it. In the inputs, ONE and TWO stand for two digests in hex.
func TestDigestFileHoldsOneDigest(t *testing.T) {
	want := sha256.Sum256([]byte("a"))
	other := sha256.Sum256([]byte("b"))
	fill := strings.NewReplacer("ONE", hex.EncodeToString(want[:]), "TWO", hex.EncodeToString(other[:])).Replace
	for _, text := range []string{
		"ONE  a b\n", "\nONE *a\r\n\r\n", "ONE\ta", "ONE  a\x00", `\ONE  a\\b`, "ONE  TWO\n", "ONE  caf\xe9\n",
		"ONE  blobs/sha256/TWO", fill("ONE")[:32] + "\n" + fill("ONE")[32:],
	} {
		if got, err := parseSums([]byte(fill(text))); err != nil || !bytes.Equal(got, want[:]) {
			t.Errorf("%q: got %x, %v; want the digest", text, got, err)
		}
	}
	for _, text := range []string{
		"ONE  a\nTWO  b\n", "ONE  a\rTWO  b", "ONE  a\x00TWO  b\x00", "ONE\nTWO\n", "ONE\nTWO  b", "ONE a TWO b",
		"ONE  a,TWO  b", "ONE  aTWO  b", `ONE  a\nTWO  b`,
		"ONE TWO", "ONE  a\n\nother text", "SHA256 (a) = ONE\nSHA256 (b) = TWO\n",
	} {
		_, err := parseSums([]byte(fill(text)))
		wantUsageError(t, fmt.Sprintf("%q", text), err, "more than one line or digest")
	}
}

// A SHA-384 digest is broken into two lines after 32 bytes, so its first line looks like a whole SHA-256 digest. The file
// must still be read as one digest, and not as a list.
func TestLongDigestMayBeWrappedAtTheLengthOfAShortOne(t *testing.T) {
	want := sha512.Sum384(nil)
	text := fmt.Sprintf("%x\n%x\n", want[:32], want[32:])
	if got, err := parseSums([]byte(text)); err != nil || !bytes.Equal(got, want[:]) {
		t.Errorf("got %x, %v; want the digest", got, err)
	}
}

func TestDigestFileMayBeAPipe(t *testing.T) {
	setUpMessage(t)
	text := fmt.Sprintf("%x  -\n", sha256.Sum256(nil))
	stdin, _ := newPipe(t, text)
	_, path := newPipe(t, text)
	for _, name := range []string{"-", path} {
		if err := runWithStdin("sign alias/a --digest-file "+name, stdin); err != nil {
			t.Errorf("--digest-file %s: %v", name, err)
		}
	}
}

func FuzzParseDigestFile(f *testing.F) {
	f.Add(fmt.Appendf(nil, "%x  a\n", sha256.Sum256(nil)))
	f.Fuzz(func(t *testing.T, data []byte) {
		if digest, err := parseSums(data); err == nil && !slices.Contains(crypto.DigestLengths(), len(digest)) {
			t.Errorf("%q: got a digest of %d bytes", data, len(digest))
		}
	})
}

// A digest is accepted in hex, as raw bytes, or as sha256sum prints it. A wrong length or conflicting flags are
// usage errors.
func TestExplicitDigest(t *testing.T) {
	digest := []byte("\x00\xff thirty-two bytes of a digest.\n")[:crypto.DigestBytes]
	text := hex.EncodeToString(digest)
	write := func(data string) string {
		path := filepath.Join(t.TempDir(), "digest")
		if err := os.WriteFile(path, []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for name, f := range map[string]messageFlags{
		"hex":            {digest: text},
		"upper-case hex": {digest: strings.ToUpper(text)},
		"raw bytes":      {digestFile: write(string(digest))},
		"hex in a file":  {digestFile: write(text)},
		"with a newline": {digestFile: write(text + "\n")},
		"from sha256sum": {digestFile: write(text + "  app.tar.gz\n")},
	} {
		if got, err := f.explicitDigest(nil); err != nil || string(got) != string(digest) {
			t.Errorf("%s: explicitDigest() returned %x, %v; want %q and no error", name, got, err, string(digest))
		}
	}
	for name, f := range map[string]messageFlags{
		"too short":      {digest: text[2:]},
		"too long":       {digest: text + "00"},
		"an odd length":  {digest: text[1:]},
		"not hex":        {digest: "g" + text[1:]},
		"too few bytes":  {digestFile: write(string(digest[1:]))},
		"too many bytes": {digestFile: write(string(digest) + "\x00")},
		"an empty file":  {digestFile: write("")},
		"a missing file": {digestFile: "none"},
		"both flags":     {digest: text, digestFile: write(text)},
		"also a message": {in: "x", digest: text},
	} {
		if got, err := f.explicitDigest(nil); clierr.ExitCode(err) != clierr.ExitUsage {
			t.Errorf("%s: explicitDigest() returned %x, %v; want a usage error", name, got, err)
		}
	}
}

// parseSums parses the content of a --digest-file.
func parseSums(data []byte) ([]byte, error) {
	return (&messageFlags{digestFile: "sums"}).parseDigestFile(data)
}
