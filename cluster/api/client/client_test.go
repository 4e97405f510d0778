package client

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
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

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storetest/tier"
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

func TestCallReturnsTheResponseAndItsMetadata(t *testing.T) {
	n := newFakeNode(t, respondWith(200, okBody))
	c := newClient(t, nil, n.URL)
	var out struct{ KeyId string }
	resp, err := c.Call(t.Context(), "Encrypt", map[string]string{"KeyId": "k"}, &out)
	if err != nil {
		t.Fatal(err)
	}
	if out.KeyId != "k" {
		t.Errorf("got the key id %q, want k", out.KeyId)
	}
	if want := "11111111-2222-4333-8444-555555555555"; resp.RequestID != want {
		t.Errorf("got the request id %q, want %s", resp.RequestID, want)
	}
	if resp.Region != "r1" || resp.Node != "n1" || resp.Index != 42 {
		t.Errorf("got region %q, node %q and index %d; want r1, n1 and 42", resp.Region, resp.Node, resp.Index)
	}
	if resp.Endpoint != n.URL {
		t.Errorf("got the endpoint %s, want %s", resp.Endpoint, n.URL)
	}
}

// The first of two endpoints fails in various ways. The client tries the second only if a retry is safe and can help.
func TestWhichFailuresMakeACallTryTheNextEndpoint(t *testing.T) {
	for _, tc := range []struct {
		name     string
		first    http.HandlerFunc // the handler of the first endpoint; if nil, that endpoint refuses connections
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
			if requests := second.requests.Load(); (requests == 1) != tc.wantNext || (err == nil) != tc.wantNext {
				t.Fatalf("the second endpoint got %d requests, and the error is %v; want it to serve the call: %t",
					requests, err, tc.wantNext)
			}
			if first != nil && first.requests.Load() != 1 {
				t.Errorf("the first endpoint got %d requests, want 1", first.requests.Load())
			}
			if !tc.wantNext {
				if unknown := errors.Is(err, ErrOutcomeUnknown); unknown != (tc.action == "CreateKey") {
					t.Errorf("%s returned %v; want ErrOutcomeUnknown only for CreateKey", tc.action, err)
				}
				return
			}
			if resp.Endpoint != second.URL {
				t.Errorf("the response came from %s; want %s", resp.Endpoint, second.URL)
			}
			if first != nil && <-first.nonces == <-second.nonces {
				t.Error("the retry reused the first request's nonce")
			}
			// The next call starts at the endpoint that responded.
			if _, err := c.Call(t.Context(), tc.action, nil, nil); err != nil || second.requests.Load() != 2 {
				t.Errorf("the next call returned %v, and the second endpoint has %d requests; want success and 2",
					err, second.requests.Load())
			}
			if first != nil && first.requests.Load() != 1 {
				t.Errorf("after the next call, the first endpoint has %d requests, want still 1", first.requests.Load())
			}
		})
	}
}

func TestErrorReportsEachEndpointIfAllFail(t *testing.T) {
	n := newFakeNode(t, respondWith(503, unavailableBody))
	c := newClient(t, nil, deadEndpoint(t), n.URL)
	_, err := c.Call(t.Context(), "ListKeys", nil, nil)
	apiErr, ok := errors.AsType[*Error](err)
	if !ok || apiErr.Code != "ServiceUnavailableTemporary" || apiErr.Status != 503 {
		t.Fatalf("got %v; want the second endpoint's ServiceUnavailableTemporary with status 503", err)
	}
	if !strings.Contains(err.Error(), "refused") {
		t.Errorf("got %v; want it to mention the first endpoint's refused connection", err)
	}
}

// A node whose replay cache is full throttles a call with the reason NonceLimit. The error must not match
// ErrUnreachable, even if the other node is down, because that would make the call fail over to another region.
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

func TestErrorResponseBecomesAnError(t *testing.T) {
	n := newFakeNode(t, respondWith(404, notFoundBody))
	_, err := newClient(t, nil, n.URL).Call(t.Context(), "DescribeKey", nil, nil)
	var apiErr *Error
	if !errors.As(err, &apiErr) {
		t.Fatalf("Call returned %v; want an error of type %T", err, apiErr)
	}
	want := Error{
		Code:      "Forbidden.KeyNotFound",
		Message:   "There is no key x.",
		Recommend: "look",
		RequestID: "r-404",
		HostID:    "h",
		Status:    404,
		Endpoint:  n.URL,
	}
	if *apiErr != want {
		t.Errorf("got %+v, want %+v", *apiErr, want)
	}
	n = newFakeNode(t, respondWith(502, "bad gateway"))
	_, err = newClient(t, nil, n.URL).Call(t.Context(), "DescribeKey", nil, nil)
	if !errors.As(err, &apiErr) || apiErr.Status != 502 {
		t.Errorf("for a proxy's error page: got %v; want an *Error with status 502", err)
	}
}

// After SignatureDoesNotMatch, the error offers both the client's and the server's string-to-sign, for comparison.
// These contain the request's parameters, which may be secret, so they must not be part of the error's message.
func TestSignatureErrorCarriesBothStringsToSign(t *testing.T) {
	n := newFakeNode(t, respondWith(400, `{"Code":"SignatureDoesNotMatch","Message":"Wrong. server string to sign is:POST&secret-plaintext"}`))
	_, err := newClient(t, func(c *Config) { c.Signature = V1 }, n.URL).Call(t.Context(), "Encrypt",
		map[string]string{"Plaintext": "x"}, nil)
	var apiErr *Error
	if !errors.As(err, &apiErr) {
		t.Fatalf("Call returned %v; want an error of type %T", err, apiErr)
	}
	if text, ok := apiErr.ServerText(); !ok || text != "POST&secret-plaintext" {
		t.Errorf(`the server's string to sign is %q, %t; want "POST&secret-plaintext", true`, text, ok)
	}
	if want := "POST&%2F&AccessKeyId%3Dak"; !strings.HasPrefix(apiErr.Signed, want) {
		t.Errorf("the client's string to sign is %q; want it to start with %q", apiErr.Signed, want)
	}
	if strings.Contains(err.Error(), "secret-plaintext") {
		t.Errorf("the error's message reveals the string to sign: %v", err)
	}
}

func TestCanceledCallIsNotRepeated(t *testing.T) {
	second := newFakeNode(t, respondWith(200, okBody))
	ctx, cancel := context.WithCancel(t.Context())
	first := newFakeNode(t, func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-r.Context().Done()
	})
	_, err := newClient(t, nil, first.URL, second.URL).Call(ctx, "ListKeys", nil, nil)
	if !errors.Is(err, context.Canceled) || second.requests.Load() != 0 {
		t.Errorf("got %v and %d requests at the second endpoint; want context.Canceled and 0", err, second.requests.Load())
	}
}

func TestServerCertificateIsTrustedOnlyWithItsCA(t *testing.T) {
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

func TestProxyRejectionNamesTheProxyWithoutItsPassword(t *testing.T) {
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
	for _, want := range []string{"proxy http://somebody:xxxxx@" + at.Host, "407"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v; want an error that contains %q", err, want)
		}
	}
	if strings.Contains(err.Error(), "geheim") {
		t.Errorf("the error reveals the proxy's password: %v", err)
	}
}

func TestConfigReportsEveryMistake(t *testing.T) {
	_, err := New(Config{
		Endpoints: []string{"kms.test", "https://kms.test/x", "ftp://kms.test", "https://u:p@kms.test"},
		CA:        []byte("no"),
		Signature: 9,
	})
	for _, want := range []string{`"kms.test"`, "kms.test/x", "ftp", "u:xxxxx", "access key id", "secret", "CA", "scheme 9"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is not reported: %v", want, err)
		}
	}
	if text := fmt.Sprintf("%+v", Config{Secret: crypto.Secret(testSecret)}); strings.Contains(text, testSecret) {
		t.Errorf("a configuration prints its secret: %s", text)
	}
}

// TestFIPSOnly creates clients in a child process that forbids SHA-1. New must reject V1 signatures, instead of letting
// a later call panic.
func TestFIPSOnly(t *testing.T) {
	if os.Getenv("MERIDIAN_TEST_FIPS") == "" {
		child := exec.Command(os.Args[0], "-test.run=^TestFIPSOnly$", "-test.v")
		child.Env = append(os.Environ(), "GODEBUG=fips140=only", "MERIDIAN_TEST_FIPS=1")
		if out, err := child.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS") {
			t.Fatalf("the child process did not pass: %v\n%s", err, out)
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

func TestExplainShowsTheSignedRequestWithoutTheSecret(t *testing.T) {
	for signature, want := range map[Signature][]string{
		V3: {
			"POST / HTTP/1.1\nHost: kms.test:1\n", "authorization: ACS3-HMAC-SHA256 Credential=ak,", "\nKeyId=a%2Fb\n",
			"# Canonical request\nPOST\n/\n\ncontent-type:", "# String to sign\nACS3-HMAC-SHA256\n",
		},
		V1: {
			"POST / HTTP/1.1\nHost: kms.test:1\n", "&KeyId=a%2Fb&", "&Signature=",
			"# String to sign\nPOST&%2F&AccessKeyId%3Dak%26Action%3DEncrypt",
		},
	} {
		text, err := newClient(t, func(c *Config) { c.Signature = signature }, "http://kms.test:1").Explain("Encrypt",
			map[string]string{"KeyId": "a/b"})
		if err != nil {
			t.Fatal(err)
		}
		for _, w := range want {
			if !strings.Contains(text, w) {
				t.Errorf("%q is not in\n%s", w, text)
			}
		}
		if strings.Contains(text, testSecret) {
			t.Error("the explanation reveals the secret")
		}
	}
}

// For each valid test vector, the client must compute the same string-to-sign and the same signature.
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
			signature := macBase64(newHash, append(slices.Clone(secret), '&'), got)
			if got != v.Server.StringToSign || signature != v.Given {
				t.Errorf("%s: got the string %q and the signature %s; want %q and %s",
					v.ID, got, signature, v.Server.StringToSign, v.Given)
			}
			continue
		}
		headers, bodyHash := signedOfVector(t, v.Headers)
		canonical, _ := canonicalRequestV3(v.Method, string(encodeParams(decodeVector(t, rawQuery))), headers, bodyHash)
		got := stringToSignV3(canonical)
		if canonical != v.Server.Canonical {
			t.Errorf("%s: the canonical request is %q, want %q", v.ID, canonical, v.Server.Canonical)
		}
		if got != v.Server.StringToSign {
			t.Errorf("%s: the string to sign is %q, want %q", v.ID, got, v.Server.StringToSign)
		}
		if signature := macHex(secret, got); !strings.EqualFold(signature, v.Given) {
			t.Errorf("%s: the signature is %s, want %s", v.ID, signature, v.Given)
		}
	}
	if checked != 48 {
		t.Errorf("%d vectors checked, want 48", checked)
	}
}

func TestConsistencyHeadersAreSentOnlyIfConfiguredAndSignedByV3(t *testing.T) {
	headers := make(chan http.Header, 10)
	n := newFakeNode(t, func(w http.ResponseWriter, r *http.Request) {
		headers <- r.Header
		respondWith(200, okBody)(w, r)
	})
	for _, signature := range []Signature{V3, V1} {
		c := newClient(t, func(cfg *Config) {
			cfg.Signature = signature
			cfg.Linearizable = true
			cfg.MinIndex = 42
		}, n.URL)
		if _, err := c.Call(t.Context(), "DescribeKey", nil, nil); err != nil {
			t.Fatal(err)
		}
		h := <-headers
		if h.Get("X-Meridian-Consistency") != "linearizable" || h.Get("X-Meridian-Min-Index") != "42" {
			t.Errorf("signature %d: the headers are %v; want the consistency linearizable and the minimum index 42", signature, h)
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
		t.Errorf("by default the headers are %v; want no consistency headers", h)
	}
}

// The connection breaks in the middle of a response that has a plaintext. The caller gets an error and will not wipe
// the body, so the client must do that.
func TestTruncatedResponseIsWiped(t *testing.T) {
	tier.Slow(t)
	node := newFakeNode(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "100")
		_, _ = io.WriteString(w, `{"Plaintext":"c2VjcmV0"`) // If this fails, the call fails too.
	})
	resp, err := newClient(t, nil, node.URL).Call(t.Context(), protocol.ActionDecrypt, nil, nil)
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("got the error %v, want an unexpected EOF", err)
	}
	if left := bytes.Trim(resp.Body, "\x00"); len(left) > 0 {
		t.Errorf("the body still holds %q, want it wiped", left)
	}
}
