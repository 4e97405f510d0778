package api

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store/storetest/tier"
)

// keptConn is a client that keeps its connection for as long as the node allows.
type keptConn struct {
	t          *testing.T
	signer     *harness
	address    string
	transport  *http.Transport
	handshakes atomic.Int64
}

// serveTLS serves the harness's node over HTTP/1 or HTTP/2, and returns a function that connects a new client.
func (h *harness) serveTLS(t *testing.T, version int) (connect func(signer *harness) *keptConn) {
	server := httptest.NewUnstartedServer(nil)
	server.Config = h.server.HTTPServer()
	server.Listener = h.server.Listener(server.Listener, nil)
	server.EnableHTTP2 = version == 2
	server.StartTLS()
	t.Cleanup(server.Close)
	return func(signer *harness) *keptConn {
		transport := server.Client().Transport.(*http.Transport).Clone()
		t.Cleanup(transport.CloseIdleConnections)
		c := &keptConn{t: t, signer: signer, address: server.Listener.Addr().String(), transport: transport}
		c.call("DescribeRegions", nil)
		return c
	}
}

func forHTTPVersions(t *testing.T, test func(t *testing.T, version int)) {
	for _, version := range []int{1, 2} {
		t.Run(fmt.Sprint("HTTP", version), func(t *testing.T) { test(t, version) })
	}
}

func (c *keptConn) send(r *http.Request) reply {
	c.t.Helper()
	trace := &httptrace.ClientTrace{TLSHandshakeDone: func(tls.ConnectionState, error) { c.handshakes.Add(1) }}
	r = r.WithContext(httptrace.WithClientTrace(c.t.Context(), trace))
	r.URL.Scheme = "https"
	r.URL.Host = c.address
	response, err := c.transport.RoundTrip(r)
	if err != nil {
		c.t.Error(err)
		return reply{}
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		c.t.Error(err)
	}
	return reply{status: response.StatusCode, raw: string(body)}
}

func (c *keptConn) call(action string, p params) reply {
	c.t.Helper()
	return c.send(c.signer.request(requestStyle{method: http.MethodGet}, action, p))
}

// isEndedBy makes a call that must get the given HTTP status, and reports whether the next call needs a new connection.
func (c *keptConn) isEndedBy(status int, action string, p params) bool {
	c.t.Helper()
	if got := c.call(action, p); got.status != status {
		c.t.Errorf("%s: got %s, want status %d", action, got.raw, status)
	}
	before := c.handshakes.Load()
	c.call("DescribeRegions", nil)
	return c.handshakes.Load() > before
}

// wantEnd makes a call that must get the given HTTP status. The first argument says whether the node must then close
// the connection.
func (c *keptConn) wantEnd(want bool, status int, action string, p params) {
	c.t.Helper()
	if got := c.isEndedBy(status, action, p); got != want {
		c.t.Errorf("%s with status %d ends the connection: %t, want %t", action, status, got, want)
	}
}

// newFailingNode returns a node that is ready while it has a lease and is not sealed.
func newFailingNode(t *testing.T) *harness {
	h := newHarness(t, Limits{})
	return h.onNewNode(t, func(cfg *Config) { cfg.IsReady = func() bool { return !h.noLease && !h.sealed } })
}

// A node that is not ready closes its connections, so that a load balancer can move the clients to another node. The
// first argument of wantEnd says whether the connection must be closed after the call.
func TestOnlyAnUnreadyNodeEndsConnections(t *testing.T) {
	forHTTPVersions(t, func(t *testing.T, version int) {
		h := newFailingNode(t)
		c := h.serveTLS(t, version)(h)
		// A ready node keeps the connection, even after these errors.
		h.proposeErr = node.ErrDiskFull
		c.wantEnd(false, 503, "CreateKey", nil)
		h.proposeErr = node.ErrThrottled
		c.wantEnd(false, 429, "CreateKey", nil)
		h.readErr = node.ErrBehind
		c.wantEnd(false, 503, "ListKeys", nil)
		h.readErr = nil

		// A node is not ready without a lease, while it is sealed, or while it shuts down.
		h.noLease = true
		c.wantEnd(true, 503, "ListKeys", nil)
		h.noLease = false
		c.wantEnd(false, 200, "ListKeys", nil)
		h.sealed = true
		h.clock.advance(readyInterval)
		c.wantEnd(true, 200, "ListKeys", nil)
		h.sealed = false
		c.wantEnd(false, 200, "ListKeys", nil)
		h.server.Drain()
		c.wantEnd(true, 200, "ListKeys", nil)
	})
}

// Fifty clients keep calling a node that is not ready, and always reconnect to it. A connection that was opened before
// the outage must be closed at its first HTTP 503. Later connections must stay open for longer and longer, so that the
// outage causes no flood of TLS handshakes.
func TestOutageOfAllNodesCausesFewHandshakes(t *testing.T) {
	tier.Slow(t)
	forHTTPVersions(t, func(t *testing.T, version int) {
		const clients, seconds, callsPerSecond = 50, 20, 4
		h := newFailingNode(t)
		connect := h.serveTLS(t, version)
		var fleet []*keptConn
		for range clients {
			fleet = append(fleet, connect(h))
		}
		h.noLease = true
		for round := range seconds * callsPerSecond {
			h.clock.advance(time.Second / callsPerSecond)
			for _, c := range fleet {
				if got := c.call("ListKeys", nil); got.status != 503 {
					t.Fatalf("got %s, want status 503", got.raw)
				}
				if round == 1 && c.handshakes.Load() != 2 {
					t.Fatal("a connection from before the outage has outlasted its first 503")
				}
			}
		}
		var total int64
		for _, c := range fleet {
			total += c.handshakes.Load()
		}
		// Each client connects four times: before the outage, and about 0, 2.5 and 8 seconds into the outage.
		if limit := int64(4*clients + reconnectBurst + seconds*reconnectRate); total > limit {
			t.Errorf("%d calls took %d handshakes, want at most %d", clients*seconds*callsPerSecond, total, limit)
		}
	})
}

// During an outage, a node closes connections so that their clients try another node. Clients that reconnect to the
// same node must not cause a flood of TLS handshakes, so two rules keep connections open. First, a connection that was
// opened at time T of the outage is kept until time 3T, and for at least two seconds. Second, no connection is closed
// while handshakes have been queuing for a second or more. As an exception to both rules, the node may close up to
// reconnectBurst connections.
//
// Each case tries 1000 identical connections, and gives the number that must be closed. Times count from the outage's
// start.
func TestClientsThatComeBackDuringAnOutageBackOff(t *testing.T) {
	const s, all = time.Second, 1000
	began := time.Now()
	for _, tc := range []struct {
		opened, now, queueAge time.Duration
		want                  int
	}{
		{opened: 0, now: 0, want: all},
		{opened: 0, now: 0, queueAge: s, want: reconnectBurst},
		{opened: 1, now: 2 * s, want: reconnectBurst},
		{opened: 1, now: 2*s + 1, want: all},
		{opened: 5 * s, now: 15*s - 1, want: reconnectBurst},
		{opened: 5 * s, now: 15 * s, queueAge: s - 1, want: all},
		{opened: 5 * s, now: 15 * s, queueAge: s, want: reconnectBurst},
	} {
		o := newOutage(nil, began)
		origin := &connOrigin{opened: began.Add(tc.opened)}
		ended := 0
		for range all {
			if o.allowsReconnect(origin, began.Add(tc.now), protocol.HandshakeQueue{Age: tc.queueAge}) {
				ended++
			}
		}
		if ended != tc.want {
			t.Errorf("%+v: %d connections are closed, want %d", tc, ended, tc.want)
		}
	}
}

// A connection is still open at 80% of its maximum age, and is closed by 120%. If the setting for that age is 0, the
// maximum is ten minutes and applies only to HTTP/1. A negative setting turns the limit off.
func TestConnectionsEndAtTheirMaximumAge(t *testing.T) {
	forHTTPVersions(t, func(t *testing.T, version int) {
		for _, tc := range []struct {
			setting, age time.Duration
			ends         bool
		}{
			{0, 10 * time.Minute, version == 1},
			{time.Minute, time.Minute, true},
			{-1, time.Hour, false},
		} {
			h := newHarness(t, Limits{ConnectionAge: tc.setting})
			c := h.serveTLS(t, version)(h)
			h.clock.advance(tc.age * 8 / 10)
			c.wantEnd(false, 200, "ListKeys", nil)
			h.clock.advance(tc.age * 4 / 10)
			c.wantEnd(tc.ends, 200, "ListKeys", nil)
			c.wantEnd(false, 200, "ListKeys", nil)
		}
	})
}

// A connection's maximum age is ten minutes by default. It varies by 20% either way, so that clients do not all
// reconnect together.
func TestMaximumAgesAreSpread(t *testing.T) {
	h := newHarness(t, Limits{})
	minutes := map[int]int{}
	for range 1000 {
		origin := h.server.newConnOrigin()
		minutes[int(origin.expires.Sub(origin.opened).Minutes())]++
	}
	if len(minutes) != 4 || minutes[8] == 0 || minutes[11] == 0 {
		t.Errorf("the connections end in the minutes %v, want 8 to 11", minutes)
	}
}

// newAdministrator creates a user who exists in both regions of the pair, and may use and change all keys.
func (s *pairScene) newAdministrator() *harness {
	user := s.a.newUser(s.t, allow("kms:*", "*"))
	s.requireReady()
	return user
}

// A handover is a planned switch of the region that accepts a pair's changes, here from region a to region b. Region a
// then closes the connections of users who exist in both regions, so that they reconnect to region b. It keeps the
// connections of its own root user. The first argument of wantEnd says whether the connection must be closed after the
// call.
func TestConnectionsFollowAHandover(t *testing.T) {
	forHTTPVersions(t, func(t *testing.T, version int) {
		s := newPairScene(t, 0)
		spare := params{"KeyId": s.a.newKey(t)}
		user := s.newAdministrator()
		connect := s.a.serveTLS(t, version)
		encrypt := params{"KeyId": s.key.id, "Plaintext": b64("text")}
		var old [6]*keptConn
		for i := range old {
			old[i] = connect(user)
		}
		root := connect(s.a.harness)
		atTaker := s.b.serveTLS(t, version)(user)

		// A handover (a planned switch to the partner region) closes no connection if it is canceled.
		s.a.startHandover()
		s.succeeds(s.a.cancelHandover())
		s.requireHandoverEnds()
		old[0].wantEnd(false, 200, "CreateKey", nil)

		// Once the handover to region b has started, region a closes each connection that the user opened earlier, after
		// the next call on that connection.
		s.a.startHandover()
		old[0].wantEnd(true, 200, "Encrypt", encrypt)
		old[0].wantEnd(false, 200, "Encrypt", encrypt)
		old[1].wantEnd(true, 200, "DisableKey", spare)
		old[2].wantEnd(true, 503, "CreateKey", nil)
		s.b.requireHomeOfAll()
		old[0].wantEnd(true, 503, "CreateKey", nil) // This client reconnected during the handover, and is disconnected again.
		old[3].wantEnd(true, 503, "CreateKey", nil)
		old[4].wantEnd(true, 503, "UpdateKeyDescription", params{"KeyId": s.key.id, "Description": "text"})
		root.wantEnd(false, 200, "CreateKey", nil)
		atTaker.wantEnd(false, 200, "CreateKey", nil)
		if got := old[3].call("CreateKey", nil); !strings.Contains(got.raw, `"HandedOverTo":"`+s.b.id) {
			t.Errorf("a new connection to the former home gets %s, want a key and the new home", got.raw)
		}

		// After a handover back to region a, the roles are reversed. The user's connection to region b is closed, and an
		// old connection to region a stays open.
		s.b.startHandover()
		s.a.requireHomeOfAll()
		old[5].wantEnd(false, 200, "CreateKey", nil)
		atTaker.wantEnd(true, 503, "CreateKey", nil)
	})
}

// While two paired regions cannot reach each other, region b declares region a lost (a takeover). Once region a has
// learned that, it must reject a user who exists in both regions. It must also close the connection, so that the client
// can reconnect to region b.
func TestLostRegionEndsTheConnectionsOfPairedUsers(t *testing.T) {
	s := newPairScene(t, 0)
	c := s.a.serveTLS(t, 1)(s.newAdministrator())
	s.setCut(true)
	s.b.takeOver()
	s.setCut(false)
	s.a.status()
	c.wantEnd(true, 503, "ListKeys", nil)
}
