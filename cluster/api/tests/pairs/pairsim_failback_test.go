package pairs_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/replicate"
)

// wantFailback runs the failback check, which says whether a load balancer may move traffic back from the partner to
// this region. If text is empty, the check must pass. Otherwise it must fail with an error that contains text.
func (r *simRegion) wantFailback(text string) {
	t := r.w.t
	t.Helper()
	err := r.Server.CheckFailback(t.Context())
	if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
		t.Errorf("a failback to %s gets %v; want the reason %q", r.ID, err, text)
	}
}

// A load balancer may move traffic back to a region (a failback) only if that region has a recent status report from
// its partner. The report must not list any revocation, such as a disabled key, that has yet to reach the region.
func TestFailbackWaitsForThePartnersRevocations(t *testing.T) {
	s := newPairScene(t, 0)
	s.settle()
	s.b.wantFailback("")

	// The partner's last status report counts as recent for exactly ten seconds.
	s.advance(10 * time.Second)
	s.a.wantFailback("")
	s.advance(time.Millisecond)
	s.a.wantFailback("not reported recently")

	// While the regions cannot reach each other, region b disables a key and region a restarts. Region a must fail the
	// failback check, because it gets no status report from its partner.
	s.setCut(true)
	wantPending(t, s.b.disableKey(s.key), s.a.ID+"; revocation")
	s.a.restart(api.Limits{})
	s.a.stepPair()
	s.a.wantFailback("not reported recently")

	// The regions can reach each other again. The status report from region b says that a revocation is pending, so
	// region a still fails the failback check. It passes once the disable itself has arrived.
	s.setCut(false)
	s.a.stepPair()
	s.a.wantFailback("revocation is pending")
	s.settle()
	s.a.wantFailback("")
}

// Region b has created a key that has not reached region a. A pending revocation would at once forbid a load balancer
// to move traffic back to region a (a failback). Other pending changes, such as this one, forbid it only once they are
// too old. So region a must pass the failback check after 5 s, and fail it after 11 s.
func TestFailbackWaitsForAnOldBacklog(t *testing.T) {
	s := newPairScene(t, 0)
	s.setCut(true)
	s.b.createKey(false)
	s.setCut(false)
	s.advance(replicate.CheckInterval)
	s.a.stepPair()
	s.a.wantFailback("")
	s.advance(replicate.CheckInterval + time.Second)
	s.a.wantFailback("on their way")
}

// A load balancer may move traffic back to a region (a failback) only if the region passes a check. A region must fail
// that check once it has handed the management of its keys over to its partner. Both regions must fail it once one has
// declared the other lost, and taken over.
func TestNoFailbackAfterAHandoverOrATakeover(t *testing.T) {
	s := newPairScene(t, 0)

	// Region a hands the management of its keys and users over to region b.
	s.a.startHandover()
	s.b.requireHomeOfAll()
	s.a.wantFailback("handed over")
	s.b.wantFailback("")

	// Region b begins to hand the keys back to region a, but cancels that. Both checks must give the same results as
	// before.
	s.b.startHandover()
	s.succeeds(s.b.cancelHandover())
	s.b.requireHomeOfAll()
	s.a.wantFailback("handed over")
	s.b.wantFailback("")

	// Region a declares region b lost, and takes over. That suspends the pairing, so neither region passes the failback
	// check.
	s.a.takeOver()
	s.settle()
	s.a.wantFailback("not in an active pair")
	s.b.wantFailback("not in an active pair")
}

// Region b declares region a lost, and takes over the management of all keys. Region a then returns to the pair. Until
// region b has handed the keys back, region a must fail the check that lets a load balancer send traffic back to it.
// Restarting region a, or creating a key there, does not change that.
func TestNoFailbackToARejoinedRegionBeforeAHandover(t *testing.T) {
	s := newPairScene(t, 0)
	s.b.takeOver()
	s.b.rejoin()
	s.requireReady()
	s.a.wantFailback("has taken over")
	s.b.wantFailback("")

	// Region b has reported its takeover to region a, but an older release would send no such report. Restart region a
	// so that it forgets the report. It must still fail the failback check.
	s.a.restart(api.Limits{})
	s.settle()
	s.a.wantFailback("has taken over")

	s.a.createKey(false)
	s.requireReady()
	s.a.wantFailback("has taken over")

	s.b.startHandover()
	s.a.requireHomeOfAll()
	s.a.wantFailback("")
}

// Region a is configured not to export key material, so the material of its new key cannot reach region b. For ten
// seconds, region b reports the key as merely pending. After that, it reports a problem. From then on, region b may not
// take over the management of the keys in a planned handover, and a load balancer may not move traffic back to it.
func TestMissingMaterialIsAProblemOnlyIfItLasts(t *testing.T) {
	s := newPairScene(t, 0)
	peers := s.a.Peers
	peers.ExportOff = true
	s.a.Server.SetPeers(peers)
	s.a.OK(t, "CreateKey", nil)
	s.advance(9 * time.Second)
	status := s.b.status()
	if status.IsReady() || status.MissingHere.Problems != 0 || status.MissingHere.Pending.Keys != 1 {
		t.Errorf("after 9 s, the partner lacks %+v; want one pending key", status.MissingHere)
	}
	s.b.wantFailback("")
	s.advance(2 * time.Second)
	status = s.b.status()
	if status.MissingHere.Problems != 1 || replicate.CheckHandover(status, s.b.ID) == nil {
		t.Errorf("after 11 s, the partner lacks %+v; want one problem, which prevents a handover", status.MissingHere)
	}
	s.b.wantFailback("lacks a key")
}

// connectThroughProxy serves the harness's node over TLS, and returns a client that connects as if through a load
// balancer: each connection starts with a PROXY protocol header.
func connectThroughProxy(t *testing.T, h *apitest.Harness, signer *apitest.Harness) *apitest.KeptConn {
	server := httptest.NewUnstartedServer(nil)
	server.Config = h.Server.HTTPServer()
	server.Listener = h.Server.Listener(server.Listener, []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")})
	server.StartTLS()
	t.Cleanup(server.Close)
	transport := server.Client().Transport.(*http.Transport)
	transport.DialContext = func(_ context.Context, network, address string) (net.Conn, error) {
		conn, err := net.Dial(network, address)
		if err == nil {
			_, err = io.WriteString(conn, "PROXY TCP4 192.0.2.1 192.0.2.2 1000 9410\r\n")
		}
		return conn, err
	}
	return &apitest.KeptConn{T: t, Signer: signer, Address: server.Listener.Addr().String(), Transport: transport}
}

// Region b gets changes that only region a may make. If such a change came through a load balancer, region b closes the
// connection, so that the client's retry can be routed to region a. The first argument of WantEnd says whether the
// connection must be closed.
func TestMisdirectedChangeEndsAProxiedConnection(t *testing.T) {
	s := newPairScene(t, 0)
	user := s.newAdministrator()
	proxied := connectThroughProxy(t, s.b.Harness, user)
	direct := s.b.ServeTLS(t, 1)(user)
	change := params{"KeyId": s.key.id, "Description": "text"}

	// Only region a may make these two changes. The first modifies a key that region a manages, and the second names
	// that region in RegionId.
	proxied.WantEnd(true, 409, "UpdateKeyDescription", change)
	proxied.WantEnd(true, 400, "CreateKey", params{"RegionId": s.a.ID})

	// The connection stays open after an unrelated error. A connection that bypasses the load balancer stays open even
	// after a change that only region a may make.
	proxied.WantEnd(false, 400, "UpdateKeyDescription", nil)
	direct.WantEnd(false, 409, "UpdateKeyDescription", change)

	// Once region a has been unreachable for a minute, a retry would not get there, so region b keeps even the load
	// balancer's connection open. It does not count this change as sent to the wrong region: the count stays at three.
	s.setCut(true)
	s.settle()
	proxied.WantEnd(false, 409, "UpdateKeyDescription", change)
	if got := s.b.Server.MisdirectedChanges(); got.Count != 3 || got.LastAge != time.Minute {
		t.Errorf("got %+v; want three changes, a minute ago", got)
	}
	s.advance(15 * time.Minute) // the longest pause within one series of misdirected changes
	if got := s.b.Server.MisdirectedChanges(); got.Count != 0 {
		t.Errorf("after a long pause, got %+v; want the count to be reset to 0", got)
	}
}
