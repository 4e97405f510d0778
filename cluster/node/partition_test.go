package node_test

import (
	"errors"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/store"
	"meridian/store/storetest/must"
)

// Calls to a partitioned leader hang instead of failing. Followers must still find the next leader, and the old leader
// must not serve stale reads.
func TestCutOffLeader(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) { c.Timing.Hold = 4 * time.Second }})
		ctx := within(t, time.Minute)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		for round := range 3 {
			leader, follower := r.Leader(), r.Follower()
			command, before, after := clustertest.Disable(key), store.Enabled, store.Disabled
			if round%2 == 1 {
				command, before, after = clustertest.Enable(key), after, before
			}
			r.Cut(leader)
			started := time.Now()
			if err := clustertest.ResultError(r.Node(follower).Propose(ctx, command)); err != nil {
				t.Fatalf("write while the leader hangs: %v", err)
			}
			t.Logf("write took %v", time.Since(started).Round(time.Millisecond))
			if state, err := stateOf(ctx, r, follower, key); err != nil || state != after {
				t.Fatalf("read while the leader hangs: %v, %v; want %v and no error", state, err, after)
			}
			if state, err := stateOf(ctx, r, leader, key); !errors.Is(err, node.ErrUnavailable) {
				t.Fatalf("the isolated leader read %v, %v; want ErrUnavailable, because the key is %v and no longer %v",
					state, err, after, before)
			}
			r.Reconnect(leader)
			if state, err := stateOf(ctx, r, leader, key); err != nil || state != after {
				t.Fatalf("back on the network: %v, %v; want %v and no error", state, err, after)
			}
			r.WaitReady()
		}
	})
}

// A leader can call its followers, but receives no calls from them. It must step down, and then wait ten heartbeat
// timeouts before it campaigns, so that a reachable node wins.
func TestLeaderThatReceivesNoCallsStepsDown(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		ctx := within(t, 2*time.Minute)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		leader, follower := r.Leader(), r.Follower()
		r.BlockInbound(leader)
		waitFor(t, func() bool { return r.Node(leader).Status().Role != "leader" })
		steppedDown := time.Now()
		waitFor(t, func() bool { state, err := stateOf(ctx, r, follower, key); return err == nil && state == store.Enabled })
		must.OK(t, clustertest.ResultError(r.Node(follower).Propose(ctx, clustertest.Disable(key))))
		usual := r.Config(follower).Timing.Heartbeat
		waitFor(t, r.Node(leader).MayCampaign)
		if late := time.Since(steppedDown); late < 9*usual || late > 11*usual {
			t.Errorf("the former leader may campaign after %v, and the others after %v; want about %v",
				late, usual, 10*usual)
		}
		// Once the former leader is reachable, it can lead again. Its heartbeat timeout must then be a leader's normal
		// one, which is twice a follower's.
		r.Reconnect(leader)
		waitFor(t, func() bool {
			_ = r.Node(r.Leader()).TransferTo(t.Context(), r.Node(leader)) // fails until the node has caught up
			return r.Node(leader).Status().Role == "leader" && r.Node(leader).Timeouts() == 2*usual
		})
		must.OK(t, clustertest.ProposeWithRetry(ctx, r.Node(follower), clustertest.Enable(key)))
	})
}

// The leader dies during a forwarded write. The follower resends the command with the same id to the next leader, so
// the caller gets a definite result and the write takes effect once.
func TestForwardedWriteSurvivesTheLeadersDeath(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		ctx := within(t, time.Minute)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		for delay := range 6 {
			leader, follower := r.Leader(), r.Follower()
			node := r.Node(follower)
			done := make(chan error, 1)
			command := createAlias("alias/lost", key)
			go func() { done <- clustertest.ResultError(node.Propose(ctx, command)) }()
			// Each round kills the leader one network delay later, to cover every stage from before the forwarded call to
			// after its response.
			time.Sleep(time.Duration(delay) * clustertest.Latency)
			r.Kill(leader)
			if err := <-done; err != nil {
				t.Fatalf("the write returned %v; want success", err)
			}
			must.OK(t, clustertest.ResultError(node.Propose(ctx, deleteAlias("alias/lost"))))
			must.OK(t, r.Start(leader))
			r.WaitReady()
		}
	})
}

// A leader normally steps down if it receives no calls for ten heartbeat timeouts. Here its followers are configured to
// renew their leases only once in 30 heartbeat timeouts, so the leader must not take their silence for a fault.
func TestRareRenewalsKeepTheLeader(t *testing.T) {
	if testing.Short() {
		t.Skip("skipped with -short: this test is too slow under the race detector")
	}
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) {
			c.Timing.LeaseRenewal = 30 * c.Timing.Heartbeat
			c.Timing.Lease = 4 * c.Timing.LeaseRenewal
		}})
		must.OK(t, r.Node(r.Leader()).TransferTo(t.Context(), r.Node(r.Follower())))
		time.Sleep(time.Second)
		leader := r.Node(r.Leader())
		term := leader.Status().Term
		time.Sleep(10 * time.Second)
		if now := leader.Status().Term; now != term {
			t.Errorf("the term went from %d to %d in a healthy region", term, now)
		}
	})
}
