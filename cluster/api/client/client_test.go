package client

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/crypto"
)

const testSecret = "secretOfTheClientTest"

func newClient(t *testing.T, change func(*Config), endpoints ...string) *Client {
	t.Helper()
	cfg := Config{Endpoints: endpoints, AccessKeyID: "ak", Secret: crypto.Secret(testSecret), Timeout: 10 * time.Second}
	if change != nil {
		change(&cfg)
	}
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// fakeNode is a test server that counts its requests and records their nonces.
type fakeNode struct {
	*httptest.Server
	requests atomic.Int32
	nonces   chan string
}

func newFakeNode(t *testing.T, handler http.HandlerFunc) *fakeNode {
	t.Helper()
	n := &fakeNode{nonces: make(chan string, 100)}
	n.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n.requests.Add(1)
		n.nonces <- r.Header.Get("x-acs-signature-nonce")
		handler(w, r)
	}))
	t.Cleanup(n.Close)
	return n
}

func respondWith(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Meridian-Region", "r1")
		w.Header().Set("X-Meridian-Node", "n1")
		w.Header().Set("X-Meridian-Index", "42")
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

// abortConnection is a handler that closes the connection without responding.
func abortConnection(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

// deadEndpoint returns an endpoint on which nothing listens. An open connection occupies its port, so that no other
// test can start to listen there.
func deadEndpoint(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	conn, err := dialer.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return "http://" + conn.LocalAddr().String()
}

const (
	okBody          = `{"KeyId":"k","RequestId":"11111111-2222-4333-8444-555555555555"}`
	unavailableBody = `{"Code":"ServiceUnavailableTemporary","Message":"no leader","RequestId":"r-503"}`
	nonceLimitBody  = `{"Code":"Rejected.Throttling","Message":"x","Details":{"Reason":"NonceLimit"}}`
	notFoundBody    = `{"Code":"Forbidden.KeyNotFound","Message":"There is no key x.","Recommend":"look","HostId":"h","RequestId":"r-404"}`
)

func TestCall(t *testing.T) {
	n := newFakeNode(t, respondWith(200, okBody))
	c := newClient(t, nil, n.URL)
	var out struct{ KeyId string }
	resp, err := c.Call(t.Context(), "Encrypt", map[string]string{"KeyId": "k"}, &out)
	if err != nil || out.KeyId != "k" || resp.RequestID != "11111111-2222-4333-8444-555555555555" || resp.Region != "r1" || resp.Node != "n1" || resp.Index != 42 || resp.Endpoint != n.URL {
		t.Errorf("Encrypt returned %+v %+v %v; "+
			`want KeyId = "k", RequestID = "11111111-2222-4333-8444-555555555555", Region = "r1", Node = "n1", `+
			"Index = 42, Endpoint = %v and no error", resp, out, err, n.URL)
	}
}

// TestFailover says what becomes of a call for every way that the first endpoint can fail.
func TestFailover(t *testing.T) {
	for _, tc := range []struct {
		name     string
		first    http.HandlerFunc // nil: refuses connections
		action   string
		wantNext bool
	}{
		{"dead, crypto", nil, "Encrypt", true},
		{"dead, read", nil, "ListKeys", true},
		{"dead, write", nil, "CreateKey", true},
		{"503, crypto", respondWith(503, unavailableBody), "Decrypt", true},
		{"503, write", respondWith(503, unavailableBody), "CreateKey", true},
		{"nonce limit, crypto", respondWith(429, nonceLimitBody), "Decrypt", true},
		{"nonce limit, write", respondWith(429, nonceLimitBody), "CreateKey", true},
		{"rate limit, crypto", respondWith(429, `{"Code":"Rejected.Throttling","Message":"x"}`), "Decrypt", false},
		{"breaks, crypto", abortConnection, "GenerateDataKey", true},
		{"breaks, read", abortConnection, "DescribeKey", true},
		{"breaks, write", abortConnection, "CreateKey", false},
		{"breaks, request of a linked region", abortConnection, "SyncKeys", true},
		{"404, read", respondWith(404, notFoundBody), "DescribeKey", false},
		{"500, read", respondWith(500, `{"Code":"InternalFailure","Message":"x"}`), "DescribeKey", false},
		{"no JSON, read", respondWith(200, "<html>"), "DescribeKey", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			second := newFakeNode(t, respondWith(200, okBody))
			endpoints := []string{deadEndpoint(t), second.URL}
			var first *fakeNode
			if tc.first != nil {
				first = newFakeNode(t, tc.first)
				endpoints[0] = first.URL
			}
			c := newClient(t, nil, endpoints...)
			resp, err := c.Call(t.Context(), tc.action, nil, nil)
			if call := second.requests.Load(); (call == 1) != tc.wantNext || (err == nil) != tc.wantNext {
				t.Fatalf("second endpoint asked %d times, %v", call, err)
			}
			if first != nil && first.requests.Load() != 1 {
				t.Errorf("first endpoint asked %d times", first.requests.Load())
			}
			if !tc.wantNext {
				if unknown := errors.Is(err, ErrOutcomeUnknown); unknown != (tc.action == "CreateKey") {
					t.Errorf("%s returned %v; want ErrOutcomeUnknown only for CreateKey", tc.action, err)
				}
				return
			}
			if resp.Endpoint != second.URL {
				t.Errorf("answered by %s; want %s", resp.Endpoint, second.URL)
			}
			if first != nil && <-first.nonces == <-second.nonces {
				t.Error("both requests had one nonce")
			}
			// The next call begins with the endpoint that answered.
			if _, err := c.Call(t.Context(), tc.action, nil, nil); err != nil || second.requests.Load() != 2 || first != nil && first.requests.Load() != 1 {
				t.Errorf("second call: %v; want second.requests.Load() = 2, either first = nil or "+
					"first.requests.Load() = 1 and no error", err)
			}
		})
	}
}

func TestNoEndpointLeft(t *testing.T) {
	n := newFakeNode(t, respondWith(503, unavailableBody))
	c := newClient(t, nil, deadEndpoint(t), n.URL)
	_, err := c.Call(t.Context(), "ListKeys", nil, nil)
	var answer *Error
	if !errors.As(err, &answer) || answer.Code != "ServiceUnavailableTemporary" || answer.Status != 503 || !strings.Contains(err.Error(), "refused") {
		t.Errorf("ListKeys returned %v; "+
			`want an error of type %T, answer.Code = "ServiceUnavailableTemporary", answer.Status = 503 and an `+
			`error that contains "refused"`, err, answer)
	}
}

// Only an outage sends a call to another region.
func TestNonceLimitIsNoOutage(t *testing.T) {
	full := newFakeNode(t, respondWith(429, nonceLimitBody))
	dead := deadEndpoint(t)
	for _, endpoints := range [][]string{{full.URL}, {full.URL, dead}, {dead, full.URL}} {
		_, err := newClient(t, nil, endpoints...).Call(t.Context(), "Decrypt", nil, nil)
		apiErr, ok := errors.AsType[*Error](err)
		if !ok || apiErr.Details.Reason != ReasonNonceLimit || errors.Is(err, ErrUnreachable) {
			t.Errorf("%v: got %v, want the reason NonceLimit without ErrUnreachable", endpoints, err)
		}
	}
}

func TestErrorAnswer(t *testing.T) {
	n := newFakeNode(t, respondWith(404, notFoundBody))
	_, err := newClient(t, nil, n.URL).Call(t.Context(), "DescribeKey", nil, nil)
	var answer *Error
	if !errors.As(err, &answer) {
		t.Fatalf("Call returned %v; want an error of type %T", err, answer)
	}
	want := Error{Code: "Forbidden.KeyNotFound", Message: "There is no key x.", Recommend: "look", RequestID: "r-404", HostID: "h", Status: 404, Endpoint: n.URL}
	if *answer != want {
		t.Errorf("%+v, want %+v", *answer, want)
	}
	n = newFakeNode(t, respondWith(502, "bad gateway"))
	if _, err := newClient(t, nil, n.URL).Call(t.Context(), "DescribeKey", nil, nil); !errors.As(err, &answer) || answer.Status != 502 {
		t.Errorf("Call returned %v; want an error of type %T and answer.Status = 502", err, answer)
	}
}

func TestSignatureRefusalCarriesBothTexts(t *testing.T) {
	n := newFakeNode(t, respondWith(400, `{"Code":"SignatureDoesNotMatch","Message":"Wrong. server string to sign is:POST&secret-plaintext"}`))
	_, err := newClient(t, func(c *Config) { c.Signature = V1 }, n.URL).Call(t.Context(), "Encrypt", map[string]string{"Plaintext": "x"}, nil)
	var answer *Error
	if !errors.As(err, &answer) {
		t.Fatalf("Call returned %v; want an error of type %T", err, answer)
	}
	if text, ok := answer.ServerText(); !ok || text != "POST&secret-plaintext" {
		t.Errorf(`server text %q; want ok = true and text = "POST&secret-plaintext"`, text)
	}
	if !strings.HasPrefix(answer.Signed, "POST&%2F&AccessKeyId%3Dak") || strings.Contains(err.Error(), "secret-plaintext") {
		t.Errorf("answer.Signed, err = %q, %v; "+
			`want Signed to start with "POST&%%2F&AccessKeyId%%3Dak" and the error not to contain "secret-plaintext"`,
			answer.Signed, err)
	}
}

func TestCanceledCallIsNotRepeated(t *testing.T) {
	second := newFakeNode(t, respondWith(200, okBody))
	ctx, cancel := context.WithCancel(t.Context())
	first := newFakeNode(t, func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-r.Context().Done()
	})
	if _, err := newClient(t, nil, first.URL, second.URL).Call(ctx, "ListKeys", nil, nil); !errors.Is(err, context.Canceled) || second.requests.Load() != 0 {
		t.Errorf("%v, second asked %d times; want context.Canceled and 0", err, second.requests.Load())
	}
}

func TestTLS(t *testing.T) {
	server := httptest.NewTLSServer(respondWith(200, okBody))
	defer server.Close()
	if _, err := newClient(t, nil, server.URL).Call(t.Context(), "ListKeys", nil, nil); err == nil {
		t.Error("an unknown CA was trusted")
	}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if _, err := newClient(t, func(c *Config) { c.CA = ca }, server.URL).Call(t.Context(), "ListKeys", nil, nil); err != nil {
		t.Error(err)
	}
}

// TestProxyThatRefuses asks a proxy that lets nobody through: the error says who has refused.
func TestProxyThatRefuses(t *testing.T) {
	proxy := httptest.NewServer(respondWith(http.StatusProxyAuthRequired, ""))
	defer proxy.Close()
	at, err := url.Parse(proxy.URL)
	if err != nil {
		t.Fatal(err)
	}
	at.User = url.UserPassword("somebody", "geheim")
	c := newClient(t, nil, "https://kms.example.invalid:9410")
	c.http.Transport.(*http.Transport).Proxy = http.ProxyURL(at)
	_, err = c.Call(t.Context(), "ListKeys", nil, nil)
	if err == nil || !strings.Contains(err.Error(), "proxy http://somebody:xxxxx@"+at.Host) || !strings.Contains(err.Error(), "407") || strings.Contains(err.Error(), "geheim") {
		t.Errorf(`ListKeys returned %v; want an error that contains %q and "407" and not to contain "geheim"`,
			err, "proxy http://somebody:xxxxx@"+at.Host)
	}
}

func TestConfigReportsEveryMistake(t *testing.T) {
	_, err := New(Config{Endpoints: []string{"kms.test", "https://kms.test/x", "ftp://kms.test", "https://u:p@kms.test"}, CA: []byte("no"), Signature: 9})
	for _, want := range []string{`"kms.test"`, "kms.test/x", "ftp", "u:xxxxx", "access key id", "secret", "CA", "scheme 9"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is not reported: %v", want, err)
		}
	}
	if text := fmt.Sprintf("%+v", Config{Secret: crypto.Secret(testSecret)}); strings.Contains(text, testSecret) {
		t.Errorf("a configuration prints its secret: %s", text)
	}
}

// TestFIPSOnly makes clients in a process that forbids SHA-1: the scheme that needs it is an error and not a panic.
func TestFIPSOnly(t *testing.T) {
	if os.Getenv("MERIDIAN_TEST_FIPS") == "" {
		child := exec.Command(os.Args[0], "-test.run=^TestFIPSOnly$", "-test.v")
		child.Env = append(os.Environ(), "GODEBUG=fips140=only", "MERIDIAN_TEST_FIPS=1")
		if out, err := child.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS") {
			t.Fatalf("err, out = %v\n%s\nwant it to contain \"--- PASS\" and no error", err, out)
		}
		return
	}
	for _, scheme := range []Signature{V1, V1SHA256, V3} {
		c, err := New(Config{
			Endpoints: []string{"http://127.0.0.1:1"}, AccessKeyID: "ak", Secret: crypto.Secret(testSecret), Signature: scheme,
		})
		switch {
		case scheme == V1:
			if err == nil || !strings.Contains(err.Error(), "HMAC-SHA1") {
				t.Errorf("New with V1 signatures returned %v; want an error that names HMAC-SHA1", err)
			}
		case err != nil:
			t.Errorf("scheme %d: %v", scheme, err)
		default:
			c.sign(c.endpoints[0].url, &apiCall{action: "ListKeys", version: DefaultVersion})
			c.Close()
		}
	}
}

func TestExplain(t *testing.T) {
	for signature, want := range map[Signature][]string{
		V3: {"POST / HTTP/1.1\nHost: kms.test:1\n", "authorization: ACS3-HMAC-SHA256 Credential=ak,", "\nKeyId=a%2Fb\n", "# Canonical request\nPOST\n/\n\ncontent-type:", "# String to sign\nACS3-HMAC-SHA256\n"},
		V1: {"POST / HTTP/1.1\nHost: kms.test:1\n", "&KeyId=a%2Fb&", "&Signature=", "# String to sign\nPOST&%2F&AccessKeyId%3Dak%26Action%3DEncrypt"},
	} {
		text, err := newClient(t, func(c *Config) { c.Signature = signature }, "http://kms.test:1").Explain("Encrypt", map[string]string{"KeyId": "a/b"})
		if err != nil {
			t.Fatal(err)
		}
		for _, w := range want {
			if !strings.Contains(text, w) {
				t.Errorf("%q is not in\n%s", w, text)
			}
		}
		if strings.Contains(text, testSecret) {
			t.Error("the secret is told")
		}
	}
}

// TestSignaturesAgainstVectors signs the accepted vectors anew and compares texts and signatures.
func TestSignaturesAgainstVectors(t *testing.T) {
	text, err := os.ReadFile("../testdata/signature-vectors.json")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Vectors []struct {
			ID, Scheme, Verdict, Method, Target, Body string
			KeyID                                     string `json:"access_key_id"`
			KeySecret                                 string `json:"access_key_secret"`
			Given                                     string `json:"given_signature"`
			Headers                                   [][2]string
			Server                                    struct {
				StringToSign string `json:"string_to_sign"`
				Canonical    string `json:"canonical_request"`
			}
		}
	}
	if err := json.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	checked := 0
	for _, v := range file.Vectors {
		if v.Verdict != "accept" {
			continue
		}
		checked++
		_, rawQuery, _ := strings.Cut(v.Target, "?")
		secret := []byte(v.KeySecret)
		if v.Scheme == "V1" {
			params := decodeVector(t, rawQuery+"&"+v.Body)
			newHash := hashOf(params["SignatureMethod"])
			delete(params, "Signature")
			got := string(stringToSignV1(v.Method, params))
			if signature := macBase64(newHash, append(slices.Clone(secret), '&'), got); got != v.Server.StringToSign || signature != v.Given {
				t.Errorf("%s: got %q, %s; want %q and signature = %s",
					v.ID, got, signature, v.Server.StringToSign, v.Given)
			}
			continue
		}
		headers, bodyHash := signedOfVector(t, v.Headers)
		canonical, _ := canonicalRequestV3(v.Method, string(encodeParams(decodeVector(t, rawQuery))), headers, bodyHash)
		got := stringToSignV3(canonical)
		if signature := macHex(secret, got); canonical != v.Server.Canonical || got != v.Server.StringToSign || !strings.EqualFold(signature, v.Given) {
			t.Errorf("%s: canonicalRequestV3() returned %q, %s; "+
				"want canonical = %q, v.Server.StringToSign = %v and strings.EqualFold(signature, v.Given) = true",
				v.ID, canonical, signature, v.Server.Canonical, got)
		}
	}
	if checked != 48 {
		t.Errorf("%d vectors checked, want 48", checked)
	}
}

// The headers that ask for a fresher answer are sent, and V3 signs them.
func TestFresherAnswersAreAskedFor(t *testing.T) {
	headers := make(chan http.Header, 10)
	n := newFakeNode(t, func(w http.ResponseWriter, r *http.Request) {
		headers <- r.Header
		respondWith(200, okBody)(w, r)
	})
	for _, signature := range []Signature{V3, V1} {
		c := newClient(t, func(cfg *Config) { cfg.Signature, cfg.Linearizable, cfg.MinIndex = signature, true, 42 }, n.URL)
		if _, err := c.Call(t.Context(), "DescribeKey", nil, nil); err != nil {
			t.Fatal(err)
		}
		h := <-headers
		if h.Get("X-Meridian-Consistency") != "linearizable" || h.Get("X-Meridian-Min-Index") != "42" {
			t.Errorf("signature %d: h = %v; "+
				`want h.Get("X-Meridian-Consistency") = "linearizable" and h.Get("X-Meridian-Min-Index") = "42"`,
				signature, h)
		}
		if signature == V3 && !strings.Contains(h.Get("Authorization"), "x-meridian-consistency;x-meridian-min-index") {
			t.Errorf("the consistency headers are not signed: %s; want them in the signed headers",
				h.Get("Authorization"))
		}
	}
	if _, err := newClient(t, nil, n.URL).Call(t.Context(), "DescribeKey", nil, nil); err != nil {
		t.Fatal(err)
	}
	if h := <-headers; h.Get("X-Meridian-Consistency") != "" || h.Get("X-Meridian-Min-Index") != "" {
		t.Errorf("not asked for: %v", h)
	}
}
