package node_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
)

// A node that has lost its state and its snapshots fetches the state from a peer, even while there is no leader.
func TestLostStateIsFetchedFromAPeerWithoutALeader(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newDamagedCluster(t, clustertest.Options{})
		for i := range r.Len() {
			r.Kill(i)
		}
		remove(t, append(r.snapshots(0), r.path(0, "state.db"))...)
		if err := r.Start(1); err != nil { // Node 2 stays down.
			t.Fatal(err)
		}
		if err := r.Start(0); err != nil {
			t.Fatal(err)
		}
		ctx := within(t, healLimit)
		for r.complete(ctx, 0) != nil {
			if ctx.Err() != nil {
				t.Fatalf("the first node is still incomplete: %v; want it to have every key",
					r.complete(context.Background(), 0))
			}
			time.Sleep(5 * time.Millisecond)
		}
		if got := r.metric(0, "meridian_state_rebuilds_total", "peer"); got != 1 {
			t.Errorf("rebuilt from a peer: %v; want 1", got)
		}
		r.write(3)
	})
}

// A node has lost its state, and all its peers are down. It is not ready, and reports that it is waiting for them.
func TestNodeWithoutAStateWaitsForItsPeers(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var phase atomic.Pointer[string]
		r := newDamagedCluster(t, clustertest.Options{Configure: func(i int, c *node.Config) {
			if i == 0 {
				c.Phase = func(text string) { phase.Store(&text) }
			}
		}})
		for i := range r.Len() {
			r.Kill(i)
		}
		remove(t, append(r.snapshots(0), r.path(0, "state.db"))...)
		started := make(chan error, 1)
		go func() { started <- r.Start(0) }()
		for limit := time.Now().Add(20 * time.Second); ; time.Sleep(time.Millisecond) {
			isWaiting := r.metric(0, "meridian_state_seeding", "") == 1 &&
				r.metric(0, "meridian_node_ready", "") == 0 &&
				r.metric(0, "meridian_node_refuses", "starting") == 1
			if isWaiting {
				break
			}
			if time.Now().After(limit) {
				t.Fatal("the node's metrics do not show that it waits for a state")
			}
		}
		waitFor(t, func() bool {
			return *phase.Load() == "rebuilding: waiting for the state from n2 (connection refused), n3 (connection refused)"
		})
		for i := range 2 {
			if err := r.Start(i + 1); err != nil {
				t.Fatal(err)
			}
		}
		if err := <-started; err != nil {
			t.Fatal(err)
		}
		r.run(0)
		if text := *phase.Load(); text != "" {
			t.Errorf("after the state has arrived, the phase is %q; want none", text)
		}
	})
}

// A region's only node has no peer from which to fetch the state.
func TestOnlyNodeFailsToStartWithoutStateAndSnapshots(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newDamagedCluster(t, clustertest.Options{Nodes: 1})
		r.Kill(0)
		remove(t, append(r.snapshots(0), r.path(0, "state.db"))...)
		if err := r.Start(0); !errors.Is(err, node.ErrLogGap) {
			t.Fatalf("Start returned %v; want node.ErrLogGap", err)
		}
	})
}
