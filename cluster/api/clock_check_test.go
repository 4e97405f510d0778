package api_test

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
)

// skewedNode is a node whose clock is ahead of the harness's, by which callers date their requests.
type skewedNode struct {
	*apitest.Harness
	ahead      atomic.Int64
	offset     atomic.Int64 // of the majority's time from the node's
	noMajority atomic.Bool
}

// newSkewedNode starts a node that is ahead of the callers and of the other voters. It needs a simulated clock.
func newSkewedNode(t *testing.T, h *apitest.Harness, ahead time.Duration) *skewedNode {
	n := new(skewedNode)
	n.Harness = h.OnNewNode(t, func(c *api.Config) {
		c.Now = func() time.Time { return h.Clock.Now().Add(time.Duration(n.ahead.Load())) }
		c.ClockOffset = func(context.Context) (time.Duration, bool) {
			return time.Duration(n.offset.Load()), !n.noMajority.Load()
		}
	})
	n.setClocks(ahead, -ahead)
	return n
}

// setClocks sets the node's clock and the majority's offset from it, and waits until the node has compared them.
func (n *skewedNode) setClocks(ahead, offset time.Duration) {
	n.ahead.Store(int64(ahead))
	n.offset.Store(int64(offset))
	time.Sleep(api.ClockCheckInterval)
	synctest.Wait()
}

func (n *skewedNode) wantInService(t *testing.T, want bool) {
	t.Helper()
	if err := n.Server.Ready(); (err == nil) != want {
		t.Fatalf("Ready() = %v; want in service: %v", err, want)
	}
}

func TestNodeWithAWrongClockLeavesServiceUntilItIsCorrected(t *testing.T) {
	for _, ahead := range []time.Duration{8 * time.Hour, -16 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			n := newSkewedNode(t, apitest.NewHarness(t, api.Limits{}), ahead)
			n.wantInService(t, true)
			r := n.Fails(t, protocol.CodeServiceUnavailableTemporary, "ListKeys", params{})
			r.MessageContains(t, "its clock differs by "+ahead.Abs().String())
			n.wantInService(t, false)

			// The loss of another voter does not bring the node back.
			n.noMajority.Store(true)
			n.setClocks(ahead, 0)
			n.Fails(t, protocol.CodeServiceUnavailableTemporary, "ListKeys", params{})

			n.noMajority.Store(false)
			n.setClocks(0, 0)
			n.wantInService(t, true)
			n.OK(t, "ListKeys", params{})
		})
	}
}

func TestSevenMinutesTakeANodeOutOfServiceOnlyWithAnAWSCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newSkewedNode(t, apitest.NewHarness(t, api.Limits{}), -7*time.Minute)
		n.OK(t, "ListKeys", params{})
		n.wantInService(t, true)
		n.CallAWS(t, "ListKeys", apitest.Fields{}).StatusIs(t, http.StatusServiceUnavailable)
		n.wantInService(t, false)
		n.Fails(t, protocol.CodeServiceUnavailableTemporary, "ListKeys", params{})
	})
}

// A fast clock expires a session before the node looks at the request's timestamp.
func TestSessionTakesAFastNodeOutOfService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := apitest.NewHarness(t, api.Limits{})
		session := h.NewWorkload(t, apitest.PodSubject).NewSession(t)
		n := newSkewedNode(t, h, 24*time.Hour)
		session.SigningIn(n.Harness).WantSession(t, protocol.CodeServiceUnavailableTemporary)
		n.wantInService(t, false)
	})
}

func TestUnauthenticatedCallerCannotTakeANodeOutOfService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newSkewedNode(t, apitest.NewHarness(t, api.Limits{}), 8*time.Hour)
		n.Secret = strings.Repeat("x", len(apitest.Secret))
		n.FailsAWS(t, "InvalidSignatureException", "ListKeys", apitest.Fields{})
		n.AccessKey = "unknown"
		n.Fails(t, protocol.CodeInvalidAccessKeyIdNotFound, "ListKeys", params{})
		n.wantInService(t, true)
	})
}

func TestCallerWithAWrongClockIsBlamed(t *testing.T) {
	for name, offset := range map[string]time.Duration{
		"the majority agrees with the node":    0,
		"the majority rejects the caller too":  -8*time.Hour + 15*time.Minute + time.Second,
		"the majority is on the opposite side": 8 * time.Hour,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newSkewedNode(t, apitest.NewHarness(t, api.Limits{}), 0)
				n.setClocks(8*time.Hour, offset)
				n.Fails(t, protocol.CodeInvalidTimeStampExpired, "ListKeys", params{})
				n.wantInService(t, true)
			})
		})
	}
}

// Two slow nodes would still accept a session that has just expired. Its caller's clock is right, so the node stays.
func TestOutvotedNodeStaysInService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := apitest.NewHarness(t, api.Limits{})
		session := h.NewWorkload(t, apitest.PodSubject).NewSession(t, "DurationSeconds", "900")
		h.Clock.Advance(901 * time.Second)
		n := newSkewedNode(t, h, 0)
		n.setClocks(0, -10*time.Minute)
		n.OK(t, "ListKeys", params{})
		session.SigningIn(n.Harness).WantSession(t, protocol.CodeInvalidSecurityTokenExpired)
		n.wantInService(t, true)
	})
}

// Deletions and scheduled jobs need a leader whose clock agrees with the majority. But a majority that is far ahead must
// not get the leadership until a caller has confirmed its time.
func TestLeaderWithAWrongClockTransfersTheLeadership(t *testing.T) {
	for _, tc := range []struct {
		ahead       time.Duration
		needsCaller bool
	}{
		{8 * time.Hour, false},
		{-15 * time.Minute, false},
		{-15*time.Minute - time.Second, true},
	} {
		t.Run(tc.ahead.String(), func(t *testing.T) {
			clustertest.Simulate(t, func(t *testing.T) {
				h, region, servers := apitest.RealRegion(t, 3)
				leader := slices.IndexFunc(servers, func(s *api.Server) bool {
					return s.Parts().Config.Backend.LeaderTerm() != nil
				})
				servers[leader].Close()
				cfg := *servers[leader].Parts().Config
				cfg.Metrics = nil
				cfg.Now = func() time.Time { return h.Clock.Now().Add(tc.ahead) }
				cfg.ClockOffset = func(context.Context) (time.Duration, bool) { return -tc.ahead, true }
				var err error
				if h.Server, err = api.New(cfg); err != nil {
					t.Fatal(err)
				}
				t.Cleanup(h.Server.Close)
				time.Sleep(3 * api.ClockCheckInterval)
				if leads := region.Node(leader).LeaderTerm() != nil; leads != tc.needsCaller {
					t.Fatalf("before any call, the node leads: %v, want %v", leads, tc.needsCaller)
				}
				if !tc.needsCaller {
					return
				}
				h.Fails(t, protocol.CodeServiceUnavailableTemporary, "ListKeys", params{})
				time.Sleep(3 * api.ClockCheckInterval)
				if region.Node(leader).LeaderTerm() != nil {
					t.Error("the node still leads after it has left service")
				}
			})
		})
	}
}
