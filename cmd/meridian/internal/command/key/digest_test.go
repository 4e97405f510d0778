package key

import (
	"bytes"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"

	"meridian/crypto"
)

func TestDigestFileHoldsOneDigest(t *testing.T) {
	want := sha256.Sum256([]byte("a"))
	other := sha256.Sum256([]byte("b"))
	fill := strings.NewReplacer("ONE", hex.EncodeToString(want[:]), "TWO", hex.EncodeToString(other[:])).Replace
	for _, text := range []string{
		"ONE  a b\n", "\nONE *a\r\n\r\n", "ONE\ta", "ONE  a\x00", `\ONE  a\\b`, "ONE  TWO\n", "ONE  caf\xe9\n",
		"ONE  blobs/sha256/TWO", fill("ONE")[:32] + "\n" + fill("ONE")[32:],
	} {
		if got, err := parseDigestFile("sums", []byte(fill(text))); err != nil || !bytes.Equal(got, want[:]) {
			t.Errorf("%q: got %x, %v; want the digest", text, got, err)
		}
	}
	for _, text := range []string{
		"ONE  a\nTWO  b\n", "ONE  a\rTWO  b", "ONE  a\x00TWO  b\x00", "ONE\nTWO\n", "ONE\nTWO  b", "ONE a TWO b",
		"ONE  a,TWO  b", "ONE  aTWO  b", `ONE  a\nTWO  b`,
		"ONE TWO", "ONE  a\n\nother text", "SHA256 (a) = ONE\nSHA256 (b) = TWO\n",
	} {
		_, err := parseDigestFile("sums", []byte(fill(text)))
		wantUsageError(t, fmt.Sprintf("%q", text), err, "more than one line or digest")
	}
}

func TestLongDigestMayBeWrappedAtTheLengthOfAShortOne(t *testing.T) {
	want := sha512.Sum384(nil)
	text := fmt.Sprintf("%x\n%x\n", want[:32], want[32:])
	if got, err := parseDigestFile("sum", []byte(text)); err != nil || !bytes.Equal(got, want[:]) {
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
		if digest, err := parseDigestFile("sums", data); err == nil && !slices.Contains(crypto.DigestLengths(), len(digest)) {
			t.Errorf("%q: got a digest of %d bytes", data, len(digest))
		}
	})
}
