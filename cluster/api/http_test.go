package api_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// The request line and headers may have 64 KiB together. A larger request gets 431. Within the limit, the request is
// parsed, and gets 400 because it is unsigned.
func TestRequestHeadersAreLimitedTo64KiB(t *testing.T) {
	addr := apitest.Listen(t, newBareServer(t, bareServerNow, []string{faceHost}))
	for size, want := range map[int]int{
		9 << 10:                http.StatusBadRequest,
		api.MaxHeaderBytes:     http.StatusBadRequest,
		api.MaxHeaderBytes + 1: http.StatusRequestHeaderFieldsTooLarge,
	} {
		head := "GET /?a=%s HTTP/1.1\r\nHost: x\r\n\r\n"
		// Pad the query so that the request has exactly size bytes. The 2 is the length of "%s".
		status, err := apitest.Ask(t, apitest.Dial(t, addr), fmt.Sprintf(head, strings.Repeat("x", size-len(head)+2)))
		if err != nil || status != want {
			t.Errorf("headers of %d bytes: got status %d and error %v; want status %d", size, status, err, want)
		}
	}
}

func TestHTTPServerLimits(t *testing.T) {
	server := newBareServer(t, bareServerNow, nil).HTTPServer()
	for _, timeout := range []struct {
		name      string
		got, want time.Duration
	}{
		{"ReadHeaderTimeout", server.ReadHeaderTimeout, 5 * time.Second},
		{"ReadTimeout", server.ReadTimeout, 15 * time.Second},
		{"IdleTimeout", server.IdleTimeout, 107 * time.Second},
	} {
		if timeout.got != timeout.want {
			t.Errorf("%s is %v, want %v", timeout.name, timeout.got, timeout.want)
		}
	}
	if got := server.HTTP2.MaxConcurrentStreams; got != 100 {
		t.Errorf("MaxConcurrentStreams is %d, want 100", got)
	}
}

// Signatures cover the Host header, which HTTP/2 replaces with the pseudo-header :authority. The valid POST requests
// among the signature test vectors must still pass the signature check over HTTP/2.
func TestSignatureVectorsAreAcceptedOverHTTP2(t *testing.T) {
	var node atomic.Pointer[api.Server]
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { node.Load().ServeHTTP(w, r) }))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	for _, v := range readVectors(t) {
		if v.Verdict != "accept" || v.Method != http.MethodPost {
			continue
		}
		node.Store(newBareServer(t, v.Now, []string{"kms.example.test"}, access.RootKey{ID: v.KeyID, Secret: crypto.Secret(v.KeySecret)}))
		r, err := http.NewRequest(v.Method, server.URL+v.Target, strings.NewReader(v.Body))
		if err != nil {
			t.Fatal(err)
		}
		for _, h := range v.Headers {
			if h[0] == "Host" {
				r.Host = h[1]
			} else {
				r.Header.Set(h[0], h[1])
			}
		}
		response, err := server.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if response.ProtoMajor != 2 || strings.Contains(string(body), "Signature") {
			t.Errorf("%s: got %s over %s; want HTTP/2 and no signature error", v.ID, body, response.Proto)
		}
	}
}

// Requests from a browser or a health checker get the API's JSON errors. They never get one of net/http's own error
// pages, or a redirect, which a signed request cannot follow.
func TestUnknownPathsAndMethodsGetAPIErrors(t *testing.T) {
	addr := apitest.Listen(t, newBareServer(t, bareServerNow, []string{faceHost}))
	for request, want := range map[string]string{
		"GET /console":     protocol.CodeInvalidActionNotFound,
		"GET //":           protocol.CodeInvalidActionNotFound,
		"GET /x/../":       protocol.CodeInvalidActionNotFound,
		"POST /index.html": protocol.CodeInvalidActionNotFound,
		"PUT /":            protocol.CodeUnsupportedHTTPMethod,
		"DELETE /x":        protocol.CodeUnsupportedHTTPMethod,
		"OPTIONS *":        protocol.CodeUnsupportedHTTPMethod,
		"CONNECT h:1":      protocol.CodeUnsupportedHTTPMethod,
	} {
		c := apitest.Dial(t, addr)
		if _, err := io.WriteString(c, request+" HTTP/1.1\r\nHost: "+faceHost+"\r\nContent-Length: 0\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		response, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatalf("%s: %v", request, err)
		}
		var body struct{ Code, RequestId, HostId string }
		err = json.NewDecoder(response.Body).Decode(&body)
		if err != nil || body.Code != want || body.RequestId == "" {
			t.Errorf("%s: got status %d, %+v and error %v; want %s with a request id", request, response.StatusCode, body, err, want)
		}
		if got := response.Header.Get("Content-Type"); got != "application/json;charset=utf-8" {
			t.Errorf("%s: the content type is %q, want JSON", request, got)
		}
	}
}

// By default, net/http itself responds to "OPTIONS *" with status 200. The server must instead reject it with 403, like
// any other unsupported method.
func TestOptionsForTheWholeServerIsRejected(t *testing.T) {
	addr := apitest.Listen(t, newBareServer(t, bareServerNow, []string{faceHost}))
	status, err := apitest.Ask(t, apitest.Dial(t, addr), "OPTIONS * HTTP/1.1\r\nHost: x\r\n\r\n")
	if err != nil || status != http.StatusForbidden {
		t.Errorf("got status %d and error %v; want status 403", status, err)
	}
}

// A client that sends its whole request before it reads must get the rejection, not a reset connection. The requests
// are larger than the kernel's socket buffers.
func TestEarlyRejectionsReachAClientThatIsStillSending(t *testing.T) {
	const form = "Content-Type: application/x-www-form-urlencoded\r\n"
	const aws = "Content-Type: application/x-amz-json-1.1\r\nX-Amz-Target: TrentService.Encrypt\r\n"
	data := strings.Repeat("x", 16<<20)
	body := fmt.Sprintf("Content-Length: %d\r\n\r\n%s", len(data), data)
	chunks := fmt.Sprintf("Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", len(data), data)
	const post = "POST / HTTP/1.1\r\nHost: " + apitest.Host + "\r\n"
	addr := apitest.Listen(t, apitest.NewHarness(t, api.Limits{}).Server)
	throttling := apitest.Listen(t, apitest.NewHarness(t, api.Limits{ConnectionsPerAddress: 1}).Server)
	if _, err := apitest.Ask(t, apitest.Dial(t, throttling), post+"\r\n"); err != nil { // takes the only connection
		t.Fatal(err)
	}
	for _, test := range []struct {
		name, addr, head, rest string
		want                   int
	}{
		{"connection limit", throttling, post + form, body, http.StatusTooManyRequests},
		{"form", addr, post + form, body, http.StatusRequestEntityTooLarge},
		{"Connection: close", addr, post + form + "Connection: close\r\n", body, http.StatusRequestEntityTooLarge},
		{"chunks", addr, post + form, chunks, http.StatusRequestEntityTooLarge},
		{"AWS API", addr, post + aws, body, http.StatusBadRequest}, // the status of ValidationException
		{"Content-Encoding", addr, post + form + "Content-Encoding: gzip\r\n", body, http.StatusBadRequest},
		{"malformed header", addr, post + "no colon\r\n", body, http.StatusBadRequest},
		{"long query", addr, "GET /?a=" + data, " HTTP/1.1\r\n\r\n", http.StatusRequestHeaderFieldsTooLarge},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel() // net/http waits half a second before it closes such a connection
			status, err := apitest.Ask(t, apitest.Dial(t, test.addr), test.head+test.rest)
			if err != nil || status != test.want {
				t.Errorf("got status %d and error %v, want status %d", status, err, test.want)
			}
		})
	}
}
