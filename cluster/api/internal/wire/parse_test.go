package wire

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"unicode/utf8"

	"meridian/cluster/protocol"
	"meridian/crypto/fuzztest"
)

// parseQuery returns the parameters of a GET request with this query string.
func parseQuery(query string) (map[string]string, *Error) {
	x := new(Request)
	r := &http.Request{Method: http.MethodGet, URL: &url.URL{Path: "/", RawQuery: query}, Header: http.Header{}}
	if err := x.parse(r); err != nil {
		return nil, err
	}
	got := make(map[string]string)
	for _, p := range x.Params {
		got[strings.Clone(p.Name)] = strings.Clone(p.Value)
	}
	return got, nil
}

func TestQueryIsDecodedOrRejectedAsMalformed(t *testing.T) {
	for query, want := range map[string]string{
		"":                    "map[]",
		"&&&":                 "map[]",
		"a=1&b=2":             "map[a:1 b:2]",
		"a":                   "map[a:]",
		"=1":                  "map[:1]",
		"a=b=c":               "map[a:b=c]",
		"a=1;b=2":             "map[a:1;b=2]",
		"a=x+y%20z":           "map[a:x y z]",
		"a=%2B%2b":            "map[a:++]",
		"a=100%2525%2B":       "map[a:100%25+]",
		"%61%3D=%E6%B5%8B":    "map[a=:测]",
		"a=%00":               "map[a:\x00]",
		"A=1&a=2":             "map[A:1 a:2]",
		"Tag.1=x&Tag.10=y":    "map[Tag.1:x Tag.10:y]",
		"a=12345678%419+1234": "map[a:12345678A9 1234]",
	} {
		got, err := parseQuery(query)
		if err != nil || fmt.Sprint(got) != want {
			t.Errorf("%q: got %v, %v; want %s", query, got, err, want)
		}
	}

	// Broken escapes, invalid UTF-8 and repeated names are rejected.
	for _, query := range []string{"a=%", "a=%4", "a=%4x", "a=%x4", "%zz=1", "a=%ff", "a=\xff", "\xc3=1", "a=1&a=1", "a&a=", "a=1&%61=2"} {
		got, err := parseQuery(query)
		if err == nil || err.Code != protocol.CodeParseRequestParameterException || err.Status != http.StatusBadRequest {
			t.Errorf("%q: got %v, %v; want a parse error with status 400", query, got, err)
		}
	}
}

// naiveDecode is a simple reference implementation of parameter decoding.
func naiveDecode(query string) (map[string]string, bool) {
	params := make(map[string]string)
	unescape := func(s string) (string, bool) {
		var out []byte
		for i := 0; i < len(s); i++ {
			switch s[i] {
			case '+':
				out = append(out, ' ')
			case '%':
				if i+2 >= len(s) {
					return "", false
				}
				var b byte
				n, err := fmt.Sscanf(s[i+1:i+3], "%02x", &b)
				if n != 1 || err != nil || strings.Trim(s[i+1:i+3], "0123456789abcdefABCDEF") != "" {
					return "", false
				}
				out = append(out, b)
				i += 2
			default:
				out = append(out, s[i])
			}
		}
		return string(out), utf8.Valid(out)
	}
	for pair := range strings.SplitSeq(query, "&") {
		if pair == "" {
			continue
		}
		name, value, _ := strings.Cut(pair, "=")
		n, ok1 := unescape(name)
		v, ok2 := unescape(value)
		if _, twice := params[n]; !ok1 || !ok2 || twice || len(params) == MaxParams {
			return nil, false
		}
		params[n] = v
	}
	return params, true
}

func FuzzDecoding(f *testing.F) {
	fuzztest.AddSeeds(f)
	for _, seed := range []string{"a=1&b=2", "a=%2B+%E6%B5%8B;x", "a&&=b", "a=%4", "a=1&a=2", "%F0%9F%94%91=%f0%9f%94%91"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, query string) {
		want, ok := naiveDecode(query)
		got, err := parseQuery(query)
		if ok != (err == nil) {
			t.Fatalf("decoding %q returned %v; want it to agree with the naive decoder, for which ok = %v",
				query, err, ok)
		}
		if ok && fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("%q was decoded as %v; want %v, as the naive decoder has it", query, got, want)
		}
	})
}

func TestNumberOfParametersIsLimited(t *testing.T) {
	pairs := func(n int) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, "p%d=%d&", i, i)
		}
		return b.String()
	}
	if got, err := parseQuery(pairs(MaxParams)); err != nil || len(got) != MaxParams {
		t.Errorf("%d parameters: got %d and the error %v; want all of them", MaxParams, len(got), err)
	}
	if _, err := parseQuery(pairs(MaxParams + 1)); err == nil || err.Code != protocol.CodeParseRequestParameterException {
		t.Errorf("%d parameters: got %v; want ParseRequestParameterException",
			MaxParams+1, err)
	}
}

func TestBodyIsLimitedWithOrWithoutContentLength(t *testing.T) {
	for _, known := range []bool{true, false} {
		for size, status := range map[int]int{MaxBodyBytes: 0, MaxBodyBytes + 1: http.StatusRequestEntityTooLarge} {
			body := "a=" + strings.Repeat("x", size-2)
			r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			if !known {
				r.ContentLength = -1
			}
			x := new(Request)
			err := x.parse(r)
			got := 0
			if err != nil {
				got = err.Status
			}
			if got != status {
				t.Errorf("%d bytes, length known %v: got the error %v; want the status %d, or no error for 0", size, known, err, status)
			}
			if err == nil && x.Params.Value("a") != body[2:] {
				t.Errorf("%d bytes, length known %v: the parsed value differs from the one that was sent", size, known)
			}
		}
	}
}

func TestBodyMustBeAnUncompressedForm(t *testing.T) {
	for _, tc := range []struct {
		types []string
		body  string
		ok    bool
	}{
		{[]string{"application/x-www-form-urlencoded"}, "a=1", true},
		{[]string{"Application/X-WWW-Form-URLEncoded ; charset=GBK"}, "a=1", true},
		{[]string{"application/json"}, "", true},
		{nil, "", true},
		{nil, "a=1", false},
		{[]string{"application/json"}, "{}", false},
		{[]string{"application/x-www-form-urlencoded-not"}, "a=1", false},
		{[]string{"application/x-www-form-urlencoded", "application/x-www-form-urlencoded"}, "a=1", false},
	} {
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			r := httptest.NewRequest(method, "/", strings.NewReader(tc.body))
			r.Header["Content-Type"] = tc.types
			x := new(Request)
			if err := x.parse(r); (err == nil) != tc.ok {
				t.Errorf("%s %v %q: parsing returned %v; want accepted = %t", method, tc.types, tc.body, err, tc.ok)
			}
		}
	}
	r := httptest.NewRequest(http.MethodPost, "/", nil)
	r.Header.Set("Content-Encoding", "gzip")
	if err := new(Request).parse(r); err == nil || err.Code != protocol.CodeParseRequestParameterException {
		t.Errorf("with Content-Encoding: got %v; want ParseRequestParameterException", err)
	}
}

// The decoder scans eight bytes at a time. It must agree with net/url for an escape at any offset.
func TestEscapesAtEveryPosition(t *testing.T) {
	for size := range 28 {
		for at := range size + 1 {
			for _, part := range []string{"%41", "%41%42+%43", "+", "%", "%4", "$", "*", ",", "\u00a5", "\u00ab", "\x00"} {
				text := strings.Repeat("x", at) + part + strings.Repeat("x", size-at)
				want, err := url.QueryUnescape(text)
				x := Request{decoded: make([]byte, 0, len(text))}
				got, ok := x.unescape([]byte(text))
				if ok != (err == nil) || ok && got != want {
					t.Fatalf("%q: got %q, %t; want %q, %v", text, got, ok, want, err)
				}
				x.Wipe()
				if rest := bytes.Trim(x.decoded[:cap(x.decoded)], "\x00"); len(rest) > 0 {
					t.Fatalf("%q: Wipe left %q", text, rest)
				}
			}
		}
	}
}

// parse calls Parse on an unsigned request, and returns only errors about malformed input. It ignores the others, such
// as a missing action or signature.
func (x *Request) parse(r *http.Request) *Error {
	if err := x.Parse(r, func(int) *Error { return nil }); err != nil && err.Code == protocol.CodeParseRequestParameterException {
		return err
	}
	return nil
}

// Buffers are reused for later requests, so no plaintext may remain in them.
func TestBuffersAreWiped(t *testing.T) {
	const canary = "canary-plaintext"
	r := httptest.NewRequest(http.MethodPost, "/?Query="+canary, strings.NewReader("Form="+canary))
	r.Header.Set("Content-Type", FormType)
	var x Request
	if err := x.parse(r); err != nil {
		t.Fatal(err)
	}
	var a Response
	a.Begin(&x, "KMS")
	a.Text("Plaintext", canary)
	a.Reset()
	buffers := [][]byte{x.decoded, x.Body, a.buf}
	x.Wipe()
	a.Wipe()
	for i, b := range buffers {
		if bytes.Contains(b[:cap(b)], []byte(canary)) {
			t.Errorf("buffer %d still holds the plaintext", i)
		}
	}
}
