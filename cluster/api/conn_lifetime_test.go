package api_test

import (
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node"
	"meridian/store/storetest/tier"
)

// newFailingNode returns a node that is ready while it has a lease and is not sealed.
func newFailingNode(t *testing.T) *apitest.Harness {
	h := apitest.NewHarness(t, api.Limits{})
	return h.OnNewNode(t, func(cfg *api.Config) { cfg.IsReady = func() bool { return !h.NoLease && !h.Sealed } })
}

// A node that is not ready closes its connections, so that a load balancer can move the clients to another node. The
// first argument of WantEnd says whether the connection must be closed after the call.
func TestOnlyAnUnreadyNodeEndsConnections(t *testing.T) {
	apitest.ForHTTPVersions(t, func(t *testing.T, version int) {
		h := newFailingNode(t)
		c := h.ServeTLS(t, version)(h)
		// A ready node keeps the connection, even after these errors.
		h.ProposeErr = node.ErrDiskFull
		c.WantEnd(false, 503, "CreateKey", nil)
		h.ProposeErr = node.ErrThrottled
		c.WantEnd(false, 429, "CreateKey", nil)
		h.ReadErr = node.ErrBehind
		c.WantEnd(false, 503, "ListKeys", nil)
		h.ReadErr = nil

		// A node is not ready without a lease, while it is sealed, or while it shuts down.
		h.NoLease = true
		c.WantEnd(true, 503, "ListKeys", nil)
		h.NoLease = false
		c.WantEnd(false, 200, "ListKeys", nil)
		h.Sealed = true
		h.Clock.Advance(api.ReadyInterval)
		c.WantEnd(true, 200, "ListKeys", nil)
		h.Sealed = false
		c.WantEnd(false, 200, "ListKeys", nil)
		h.Server.Drain()
		c.WantEnd(true, 200, "ListKeys", nil)
	})
}

// Fifty clients keep calling a node that is not ready, and always reconnect to it. A connection that was opened before
// the outage must be closed at its first HTTP 503. Later connections must stay open for longer and longer, so that the
// outage causes no flood of TLS handshakes.
func TestOutageOfAllNodesCausesFewHandshakes(t *testing.T) {
	tier.Slow(t)
	apitest.ForHTTPVersions(t, func(t *testing.T, version int) {
		const clients, seconds, callsPerSecond = 50, 20, 4
		h := newFailingNode(t)
		connect := h.ServeTLS(t, version)
		var fleet []*apitest.KeptConn
		for range clients {
			fleet = append(fleet, connect(h))
		}
		h.NoLease = true
		for round := range seconds * callsPerSecond {
			h.Clock.Advance(time.Second / callsPerSecond)
			for _, c := range fleet {
				if got := c.Call("ListKeys", nil); got.Status != 503 {
					t.Fatalf("got %s, want status 503", got.Raw)
				}
				if round == 1 && c.Handshakes.Load() != 2 {
					t.Fatal("a connection from before the outage has outlasted its first 503")
				}
			}
		}
		var total int64
		for _, c := range fleet {
			total += c.Handshakes.Load()
		}
		// Each client connects four times: before the outage, and about 0, 2.5 and 8 seconds into the outage.
		if limit := int64(4*clients + api.ReconnectBurst + seconds*api.ReconnectRate); total > limit {
			t.Errorf("%d calls took %d handshakes, want at most %d", clients*seconds*callsPerSecond, total, limit)
		}
	})
}

// A connection is still open at 80% of its maximum age, and is closed by 120%. If the setting for that age is 0, the
// maximum is ten minutes and applies only to HTTP/1. A negative setting turns the limit off.
func TestConnectionsEndAtTheirMaximumAge(t *testing.T) {
	apitest.ForHTTPVersions(t, func(t *testing.T, version int) {
		for _, tc := range []struct {
			setting, age time.Duration
			ends         bool
		}{
			{0, 10 * time.Minute, version == 1},
			{time.Minute, time.Minute, true},
			{-1, time.Hour, false},
		} {
			h := apitest.NewHarness(t, api.Limits{ConnectionAge: tc.setting})
			c := h.ServeTLS(t, version)(h)
			h.Clock.Advance(tc.age * 8 / 10)
			c.WantEnd(false, 200, "ListKeys", nil)
			h.Clock.Advance(tc.age * 4 / 10)
			c.WantEnd(tc.ends, 200, "ListKeys", nil)
			c.WantEnd(false, 200, "ListKeys", nil)
		}
	})
}

// A connection's maximum age is ten minutes by default. It varies by 20% either way, so that clients do not all
// reconnect together.
func TestMaximumAgesAreSpread(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	minutes := map[int]int{}
	for range 1000 {
		minutes[int(h.Server.NewConnectionAge().Minutes())]++
	}
	if len(minutes) != 4 || minutes[8] == 0 || minutes[11] == 0 {
		t.Errorf("the connections end in the minutes %v, want 8 to 11", minutes)
	}
}
