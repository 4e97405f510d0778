package remote

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/crypto"
)

// Nodes are picked round-robin. A failed node is skipped for a cooldown that doubles with each failure, and is then
// probed by a single call. If all nodes have failed, they are tried in the order in which their cooldowns end.
func TestFailedNodeIsSkippedDuringItsCooldown(t *testing.T) {
	l := newNodeList(3)
	now := time.Unix(1000, 0)
	picks := func(n int) (got []int) {
		for range n {
			got = append(got, l.pick(now, make([]bool, 3)))
		}
		return got
	}
	counts := func(picked []int) (c [3]int) {
		for _, at := range picked {
			c[at]++
		}
		return c
	}
	if c := counts(picks(30)); c != [3]int{10, 10, 10} {
		t.Errorf("nodes are asked %v times; want 10 each", c)
	}
	l.markFailed(1, now, now)
	if c := counts(picks(30)); c[1] != 0 {
		t.Errorf("a node that failed is asked %d times; want 0", c[1])
	}

	l.markFailed(1, now.Add(-time.Second), now) // a call that began before the cooldown does not extend it
	// Node 1 keeps failing. It must not be picked until its cooldown ends, and then for exactly one trial call.
	cooldown := minCooldown
	for range 10 {
		now = now.Add(cooldown - time.Nanosecond)
		if c := counts(picks(10)); c[1] != 0 {
			t.Fatalf("the node was picked during its cooldown of %v", cooldown)
		}
		now = now.Add(time.Nanosecond)
		if c := counts(picks(10)); c[1] != 1 {
			t.Fatalf("the node was picked %d times after its cooldown of %v; want 1", c[1], cooldown)
		}
		l.markFailed(1, now, now)
		cooldown = min(2*cooldown, maxCooldown)
	}
	if cooldown != maxCooldown {
		t.Errorf("the last cooldown is %v, want %v", cooldown, maxCooldown)
	}
	// After the cooldown, a trial call to node 1 succeeds, so it gets a third of the calls again.
	now = now.Add(cooldown)
	picks(3)
	l.markHealthy(1)
	if c := counts(picks(30)); c != [3]int{10, 10, 10} {
		t.Errorf("after the node recovered, the nodes are picked %v times; want 10 each", c)
	}
	// All nodes fail, in the order 1, 2, 0.
	for at, after := range []time.Duration{3, 1, 2} {
		l.markFailed(at, now.Add(after), now.Add(after))
	}
	tried := make([]bool, 3)
	for _, want := range []int{1, 2, 0} {
		at := l.pick(now, tried)
		if at != want {
			t.Errorf("with all nodes in cooldown, picked %d, want %d", at, want)
		}
		tried[at] = true
	}
}

// testRegion returns a Region with nodes at the given addresses.
func testRegion(t *testing.T, timeout time.Duration, endpoints ...string) *Region {
	t.Helper()
	r, err := NewRegion("cn-a", client.Config{Endpoints: endpoints, AccessKeyID: "id", Secret: crypto.Secret(strings.Repeat("s", 32)), Timeout: timeout})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

// A node that drops connections or hangs is retried only occasionally, and the other nodes serve every call.
func TestDeadNodeCostsLittle(t *testing.T) {
	c := newFakeRegion(t, "cn-a", 2)
	var asked atomic.Int64
	gone, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := gone.Accept()
			if err != nil {
				return
			}
			asked.Add(1)
			_ = conn.Close()
		}
	}()
	defer func() { _ = gone.Close(); <-done }()
	release := make(chan struct{})
	hangs := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { asked.Add(1); <-release }))
	defer hangs.Close()
	defer close(release)
	for what, endpoint := range map[string]string{"gone": "http://" + gone.Addr().String(), "hangs": hangs.URL} {
		asked.Store(0)
		r := testRegion(t, 200*time.Millisecond, endpoint, c.servers[0].URL, c.servers[1].URL)
		started := time.Now()
		for range 400 {
			if err := r.Call(t.Context(), "DescribeKey", map[string]string{"KeyId": "alias/pay"}, nil); err != nil {
				t.Fatalf("%s: %v", what, err)
			}
		}
		probes := 2 + int64(time.Since(started)/minCooldown)
		if n := asked.Load(); n == 0 || n > 2*probes { // The HTTP client may connect twice for one call.
			t.Errorf("%s: the node was tried %d times in %v; want 1 to %d",
				what, n, time.Since(started), 2*probes)
		}
		if got := r.Traffic(); got.Calls != 400 || got.Unreached == 0 || got.Throttled != 0 || got.First != "r" {
			t.Errorf(`%s: Traffic returned %+v; want Calls = 400, Unreached != 0, Throttled = 0 and First = "r"`,
				what, got)
		}
	}
}

// Calls to an unavailable region are retried until they are cancelled. A TLS misconfiguration fails without retries.
func TestOutageIsRetriedButATLSErrorIsNot(t *testing.T) {
	c := newFakeRegion(t, "cn-a", 2)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c.reject = func(_ string, call int, _ map[string]string) (int, string) {
		if call == 5 { // each of the two nodes has had two calls before this one
			cancel()
		}
		return 503, "ServiceUnavailableTemporary"
	}
	r := testRegion(t, time.Minute, c.servers[0].URL, c.servers[1].URL)
	if err := r.Call(ctx, "DescribeKey", nil, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("a region that is down: %v; want context.Canceled", err)
	}
	if got := r.Traffic(); got.Throttled < 2 {
		t.Errorf("Traffic returned %+v; want Throttled >= 2", got)
	}
	tlsNode := httptest.NewTLSServer(http.NotFoundHandler())
	defer tlsNode.Close()
	r = testRegion(t, time.Second, tlsNode.URL, strings.Replace(c.servers[0].URL, "http:", "https:", 1))
	if err := r.Call(t.Context(), "DescribeKey", nil, nil); err == nil {
		t.Error("a call succeeded, although one node has an untrusted certificate and the other has no TLS")
	}
}

func TestEveryKindOfThrottlingIsRetried(t *testing.T) {
	t.Parallel()
	for _, response := range []struct {
		status int
		code   string
	}{
		{429, "Rejected.Throttling"},
		{429, "Anything"},
		{400, "Throttling.User"},
		{503, "ServiceUnavailableTemporary"},
		{503, "Rejected.Throttling"},
	} {
		c := newFakeRegion(t, "cn-a", 1)
		c.reject = func(_ string, call int, _ map[string]string) (int, string) {
			if call == 1 {
				return response.status, response.code
			}
			return 0, ""
		}
		r := testRegion(t, time.Minute, c.servers[0].URL)
		if err := r.Call(t.Context(), "DescribeKey", map[string]string{"KeyId": "alias/pay"}, nil); err != nil {
			t.Errorf("%v: %v", response, err)
		}
		if got := r.Traffic(); got.Throttled != 1 || got.Calls != 2 {
			t.Errorf("%v: Traffic returned %+v; want Throttled = 1 and Calls = 2", response, got)
		}
	}
}

// If a call is cancelled before it can retry a temporary error, that error is not recorded as the row's failure.
func TestCancelledRetryDoesNotFailTheRow(t *testing.T) {
	t.Parallel()
	for _, response := range []struct {
		status int
		code   string
	}{{400, "Throttling.User"}, {429, "Rejected.Throttling"}, {503, "ServiceUnavailableTemporary"}, {500, "InternalFailure"}} {
		c := newFakeRegion(t, "cn-a", 1)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		c.reject = func(string, int, map[string]string) (int, string) { cancel(); return response.status, response.code }
		err := testRegion(t, time.Minute, c.servers[0].URL).Call(ctx, "DescribeKey", nil, nil)
		if rowErr, rest := SplitRowError(err); rowErr != nil || !errors.Is(rest, context.Canceled) {
			t.Errorf("%v: SplitRowError() returned %v, %v; want no row error, and context.Canceled", response, rowErr, rest)
		}
	}
}
