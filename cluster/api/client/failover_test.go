package client

import (
	"context"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/protocol"
)

const (
	decryptedBody = `{"KeyId":"k","Plaintext":"aGk="}`
	deniedBody    = `{"Code":"Forbidden.NoPermission","Message":"denied"}`
)

// hang is a handler that never responds.
func hang(_ http.ResponseWriter, r *http.Request) {
	// The server notices a closed connection only once the handler has read the body.
	_, _ = io.Copy(io.Discard, r.Body)
	<-r.Context().Done()
}

// breakBody returns a handler that sends a status and then only part of the body.
func breakBody(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "100")
		w.WriteHeader(status)
	}
}

// switchable is a handler that a test can replace.
type switchable struct{ handler atomic.Value }

func (s *switchable) set(h http.HandlerFunc) { s.handler.Store(h) }

func (s *switchable) serve(w http.ResponseWriter, r *http.Request) {
	s.handler.Load().(http.HandlerFunc)(w, r)
}

// newFailoverClient returns a client that can fail over between two regions. It takes the second region's endpoint,
// followed by the endpoints of the first region. The client's clock stands still until the test calls the returned
// function.
func newFailoverClient(t *testing.T, second string, first ...string) (c *Client, advance func(time.Duration)) {
	failover := newClient(t, func(cfg *Config) {
		cfg.AccessKeyID = "second-ak"
		cfg.Timeout = time.Hour
	}, second)
	c = newClient(t, func(cfg *Config) {
		cfg.Failover = failover
		cfg.Timeout = time.Hour
		cfg.MinIndex = 7
	}, first...)
	var elapsed atomic.Int64
	c.outage.now = func() time.Time { return time.Unix(1, elapsed.Load()) }
	return c, func(d time.Duration) { elapsed.Add(int64(d)) }
}

// wantServedBy calls Decrypt, and requires a successful response from the given node.
func wantServedBy(t *testing.T, c *Client, node *fakeNode) {
	t.Helper()
	resp, err := c.Decrypt(t.Context(), DecryptRequest{CiphertextBlob: []byte("blob")})
	if err != nil || resp.Endpoint != node.URL || string(resp.Plaintext) != "hi" {
		t.Fatalf("got %+v, %v; want the plaintext from %s", resp, err, node.URL)
	}
}

// Each case lists the endpoints of the first region. Decrypt goes to the second region only if all of them are down or
// unavailable. It does not fail over after any other response, or after a TLS error, which points to a wrong
// configuration.
func TestOnlyAnOutageOfEveryEndpointFailsOver(t *testing.T) {
	node := func(h http.HandlerFunc) string { return newFakeNode(t, h).URL }
	untrusted := httptest.NewUnstartedServer(respondWith(200, decryptedBody))
	untrusted.Config.ErrorLog = log.New(io.Discard, "", 0)
	untrusted.StartTLS()
	defer untrusted.Close()
	unavailable := node(respondWith(503, unavailableBody))
	denied := node(respondWith(403, deniedBody))
	gateway := node(respondWith(502, "<html>"))
	for _, tc := range []struct {
		name      string
		first     []string
		failsOver bool
	}{
		{"refused", []string{deadEndpoint(t)}, true},
		{"refused, 503 and broken", []string{deadEndpoint(t), unavailable, node(abortConnection)}, true},
		{"load balancers without nodes", []string{gateway, node(respondWith(504, ""))}, true},
		{"killed during the response", []string{node(breakBody(200))}, true},
		{"denied", []string{denied}, false},
		{"denied by the last node", []string{unavailable, gateway, denied}, false},
		{"killed during a denial", []string{node(breakBody(403)), unavailable}, false},
		{"disabled", []string{node(respondWith(409, `{"Code":"Rejected.Disabled"}`))}, false},
		{"no such key", []string{node(respondWith(404, notFoundBody))}, false},
		{"throttled", []string{node(respondWith(429, `{"Code":"Rejected.Throttling"}`))}, false},
		{"bad signature", []string{node(respondWith(400, `{"Code":"SignatureDoesNotMatch"}`))}, false},
		{"internal error", []string{node(respondWith(500, `{"Code":"InternalFailure"}`))}, false},
		{"not JSON", []string{node(respondWith(200, "<html>"))}, false},
		{"bad certificate", []string{untrusted.URL}, false},
		{"503 and a bad certificate", []string{unavailable, untrusted.URL}, false},
		{"no TLS", []string{strings.Replace(denied, "http:", "https:", 1)}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			second := newFakeNode(t, respondWith(200, decryptedBody))
			c, _ := newFailoverClient(t, second.URL, tc.first...)
			if tc.failsOver {
				wantServedBy(t, c, second)
				return
			}
			for range 2 {
				_, err := c.Call(t.Context(), protocol.ActionDecrypt, nil, nil)
				if err == nil || errors.Is(err, ErrUnreachable) || second.requests.Load() != 0 {
					t.Fatalf("got %v and %d requests in the second region; want any error but ErrUnreachable and 0",
						err, second.requests.Load())
				}
			}
		})
	}
}

// The client's region is down, and Config.Failover names a region with replicas of its keys. Only the actions that
// decrypt or verify may go there.
func TestOnlyDecryptingAndVerifyingFailOver(t *testing.T) {
	second := newFakeNode(t, respondWith(200, okBody))
	c, _ := newFailoverClient(t, second.URL, deadEndpoint(t))
	for action, want := range map[string]bool{
		"Decrypt": true, "BatchDecrypt": true, "AsymmetricDecrypt": true, "AsymmetricVerify": true, "VerifyMac": true,
		"Encrypt": false, "ReEncrypt": false, "AsymmetricSign": false, "DescribeKey": false, "DisableKey": false,
	} {
		if _, err := c.Call(t.Context(), action, nil, nil); (err == nil) != want {
			t.Errorf("%s: got %v, want failover: %t", action, err, want)
		}
	}
	if _, err := c.VerifyMac(t.Context(), VerifyMacRequest{}); err != nil {
		t.Errorf("VerifyMac: got %v, want a failover", err)
	}
}

// A call that fails over is signed with the second region's access key. It omits the minimum Raft index that the client
// demands of its reads, which applies only to the first region. A key's ARN names the first region, so it is reduced to
// the key id or alias. A malformed ARN is sent unchanged.
func TestSecondRegionGetsItsOwnCredentialsAndNoARN(t *testing.T) {
	for keyRef, want := range map[string]string{
		"acs:kms:r1:123:key/k1":      "k1",
		"acs:kms:r1:123:alias/a/b":   "alias/a/b",
		"acs:kms:r1:123:key/alias/a": "acs:kms:r1:123:key/alias/a",
		"alias/a":                    "alias/a",
	} {
		second := newFakeNode(t, func(w http.ResponseWriter, r *http.Request) {
			if got := r.FormValue("KeyId"); got != want {
				t.Errorf("%s arrived as %s, want %s", keyRef, got, want)
			}
			if !strings.Contains(r.Header.Get("Authorization"), "=second-ak,") ||
				r.Header.Get("X-Meridian-Min-Index") != "" {
				t.Errorf("the headers are not those of the second client: %v", r.Header)
			}
			respondWith(200, okBody)(w, r)
		})
		c, _ := newFailoverClient(t, second.URL, deadEndpoint(t))
		params := map[string]string{"KeyId": keyRef}
		_, err := c.Call(t.Context(), protocol.ActionAsymmetricDecrypt, params, nil)
		if err != nil || params["KeyId"] != keyRef {
			t.Errorf("%s: got %v, and the caller's parameters are now %v", keyRef, err, params)
		}
	}
}

// nearDeadline is a context that always reports a deadline one second away but never expires, so that a slow machine
// cannot fail a test.
type nearDeadline struct{ context.Context }

func (nearDeadline) Deadline() (time.Time, bool) { return time.Now().Add(time.Second), true }

// Both nodes of the first region hang. Together they may use only half of the caller's deadline, so that the second
// region can still serve the call.
func TestHangingRegionLeavesTimeForTheSecond(t *testing.T) {
	second := newFakeNode(t, respondWith(200, decryptedBody))
	c, _ := newFailoverClient(t, second.URL, newFakeNode(t, hang).URL, newFakeNode(t, hang).URL)
	ctx := nearDeadline{t.Context()}
	if got := c.timeoutWithReserve(ctx); got > time.Second/4+time.Millisecond {
		t.Errorf("each of two endpoints gets %v of one second, want a quarter", got)
	}
	resp, err := c.Call(ctx, protocol.ActionDecrypt, nil, nil)
	if err != nil || resp.Endpoint != second.URL {
		t.Errorf("got %+v, %v; want a response from the second region", resp, err)
	}
}

// After a failover, calls go straight to the second region. Once in each probeInterval, one call tries the first region
// again, as a probe. When a probe succeeds, all calls return to the first region.
func TestCallsSkipAnUnreachableRegionUntilAProbeSucceeds(t *testing.T) {
	var handler switchable
	handler.set(respondWith(503, unavailableBody))
	first := newFakeNode(t, handler.serve)
	second := newFakeNode(t, respondWith(200, decryptedBody))
	c, advance := newFailoverClient(t, second.URL, first.URL)
	for probes := range int32(2) {
		wantServedBy(t, c, second)
		wantServedBy(t, c, second)
		if got := first.requests.Load(); got != probes+1 {
			t.Fatalf("the first region got %d requests, want %d", got, probes+1)
		}
		advance(probeInterval)
	}

	// One call probes the first region again, and hangs there. Other calls must not wait for it. If that call is
	// cancelled, another call must probe the first region in its place.
	arrived := make(chan struct{})
	handler.set(func(w http.ResponseWriter, r *http.Request) {
		close(arrived)
		hang(w, r)
	})
	ctx, cancel := context.WithCancel(t.Context())
	probed := make(chan error, 1)
	go func() {
		_, err := c.Call(ctx, protocol.ActionDecrypt, nil, nil)
		probed <- err
	}()
	<-arrived
	advance(probeInterval)
	wantServedBy(t, c, second)
	cancel()
	if err := <-probed; !errors.Is(err, context.Canceled) || errors.As(err, new(*FailoverError)) {
		t.Fatalf("the cancelled probe returned %v", err)
	}

	handler.set(respondWith(200, decryptedBody))
	wantServedBy(t, c, first)
	wantServedBy(t, c, first)
}

func TestErrorNamesBothRegionsIfBothFail(t *testing.T) {
	var firstHandler, secondHandler switchable
	firstHandler.set(respondWith(503, unavailableBody))
	secondHandler.set(respondWith(404, notFoundBody))
	first := newFakeNode(t, firstHandler.serve)
	second := newFakeNode(t, secondHandler.serve)
	c, _ := newFailoverClient(t, second.URL, first.URL)
	for range 2 { // the first call starts with the first region, and the next with the second
		_, err := c.Call(t.Context(), protocol.ActionDecrypt, nil, nil)
		apiErr, ok := errors.AsType[*Error](err)
		if !ok || apiErr.Status != 404 || errors.Is(err, ErrUnreachable) {
			t.Fatalf("got %v, want the second region's response", err)
		}
		for _, want := range []string{first.URL, "no leader", second.URL, "There is no key"} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%q does not contain %q", err, want)
			}
		}
	}

	secondHandler.set(abortConnection)
	if _, err := c.Call(t.Context(), protocol.ActionDecrypt, nil, nil); !errors.Is(err, ErrUnreachable) {
		t.Errorf("got %v, want ErrUnreachable", err)
	}

	// The first region is back, and the second is still down. With no working alternative, the call must try the first
	// region immediately, although the client normally avoids a failed region for probeInterval.
	firstHandler.set(respondWith(200, decryptedBody))
	wantServedBy(t, c, first)
	secondHandler.set(respondWith(200, decryptedBody))
	wantServedBy(t, c, first)
}
