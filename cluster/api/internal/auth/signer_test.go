package auth

import (
	"bytes"
	"crypto/sha256"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"unicode/utf8"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto/fuzztest"
)

// naiveEncode is a reference implementation of the signer's percent-encoding. It is net/url's encoding, except that a
// space becomes %20.
func naiveEncode(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

// encoded returns s as the signer percent-encodes it, once or twice.
func encoded(s string, twice bool) string {
	var e signer
	e.begin(nil)
	if twice {
		e.writeEscapedTwice(s)
	} else {
		e.writeEscaped(s)
	}
	e.flush()
	return string(e.text)
}

func TestEncodingOfEveryByte(t *testing.T) {
	for c := range 256 {
		s := string([]byte{byte(c)})
		if got, want := encoded(s, false), naiveEncode(s); got != want {
			t.Errorf("byte %#x: %q, want %q", c, got, want)
		}
	}
}

// The signer encodes through a fixed buffer. Escapes must be correct at every offset around that buffer's end.
func TestEncodingAcrossTheBuffer(t *testing.T) {
	size := len(signer{}.buf)
	for lead := size - 12; lead <= size+2; lead++ {
		s := strings.Repeat("a", lead) + "+/=测试" + strings.Repeat("b", size) + "+"
		if got := encoded(s, false); got != naiveEncode(s) {
			t.Fatalf("after %d plain bytes, the single encoding differs from the reference", lead)
		}
		if got := encoded(s, true); got != naiveEncode(naiveEncode(s)) {
			t.Fatalf("after %d plain bytes, the double encoding differs from the reference", lead)
		}
	}
}

func FuzzEncoding(f *testing.F) {
	fuzztest.AddSeeds(f)
	for _, seed := range []string{"", "abc", "a+b/c=", "测试~*'()", "\x00\xff%", strings.Repeat("%a", 3000)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, s string) {
		once, twice := encoded(s, false), encoded(s, true)
		if want := naiveEncode(s); once != want || twice != naiveEncode(want) {
			t.Fatalf("%q is encoded once as %q and twice as %q; want %q and %q", s, once, twice, want, naiveEncode(want))
		}
		// The signer can also stream its encoded text into a hash. That must give the hash of the same text.
		var e signer
		h := sha256.New()
		e.begin(h)
		e.writeEscapedTwice(s)
		e.flush()
		if sum := sha256.Sum256([]byte(twice)); !bytes.Equal(h.Sum(nil), sum[:]) {
			t.Fatalf("%q: the streamed hash is not that of the encoded text", s)
		}
		// The request parser must decode the encoded text back to the original string, provided that this string is
		// valid UTF-8. Otherwise it must reject the text.
		var x wire.Request
		err := x.Parse(&http.Request{Method: http.MethodGet, URL: &url.URL{RawQuery: "x=" + once}}, func(int) *wire.Error { return nil })
		// Parse always fails, since the query has no action. That particular error shows that the query was decoded.
		isParsed := err.Code == protocol.CodeMissingParameter
		if utf8.ValidString(s) != isParsed || isParsed && x.Params.Value("x") != s {
			t.Fatalf("%q came back as %q, %v", s, x.Params.Value("x"), err)
		}
	})
}

func TestSignerIsWiped(t *testing.T) {
	var e signer
	e.begin(nil)
	e.writeRaw("what was flushed")
	e.flush()
	e.writeRaw("and not")
	e.wipe()
	if e.buf != [len(e.buf)]byte{} {
		t.Errorf("the buffer still holds %.20q; want it wiped", e.buf)
	}
}
