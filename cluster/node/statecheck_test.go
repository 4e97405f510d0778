package node_test

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/store/storetest/tier"
)

// If the states of a region's only two nodes differ, no majority says which is right. Both raise an alarm and keep
// running.
func TestTwoNodesThatDifferAlarmAndKeepTheirState(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newDamagedCluster(t, clustertest.Options{Nodes: 2})
		if err := r.Stop(0); err != nil {
			t.Fatal(err)
		}
		makeDiffer(t, r.path(0, "state.db"))
		if err := r.Start(0); err != nil {
			t.Fatal(err)
		}
		alarm := func(i int) float64 { return r.metric(i, "meridian_state_differs", "") }
		for limit := time.Now().Add(time.Minute); alarm(0) == 0 || alarm(1) == 0; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(limit) {
				t.Fatal("a node has raised no alarm after a minute")
			}
		}
		// Wait until each node has compared its state with the other's three more times.
		unsettled := func(i int) float64 { return r.metric(i, comparisons, "unsettled") }
		target := [2]float64{unsettled(0) + 3, unsettled(1) + 3}
		for ; unsettled(0) < target[0] || unsettled(1) < target[1]; time.Sleep(10 * time.Millisecond) {
			if r.Exited(0) != nil || r.Exited(1) != nil {
				break
			}
		}
		for i := range 2 {
			if err := r.Exited(i); err != nil {
				t.Errorf("node %d: %v", i, err)
			}
			if aside, _ := filepath.Glob(r.path(i, "*.differing-*")); aside != nil {
				t.Errorf("node %d set aside %v; want nil", i, aside)
			}
		}

		// The operator chooses which node's state to discard, by creating the file state.differs on it. With more
		// nodes, a node writes that file itself if the majority disagrees with its state.
		if err := r.Stop(0); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(r.path(0, "state.differs"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		r.run(0)
		for limit := time.Now().Add(time.Minute); alarm(0) == 1 || alarm(1) == 1; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(limit) {
				t.Fatal("the alarm has not cleared after a minute")
			}
		}
	})
}

const comparisons = "meridian_state_comparisons_total"

// Nodes can compare the hashes of their states only at the same Raft index. Even while eight clients write constantly,
// at least three quarters of the comparisons must find such an index, and agree.
func TestStatesAreComparedUnderLoad(t *testing.T) {
	tier.Slow(t)
	clustertest.Simulate(t, func(t *testing.T) {
		r := newDamagedCluster(t, clustertest.Options{Configure: func(_ int, c *node.Config) {
			c.Timing.StateCheck = 50 * time.Millisecond
			c.Timing.SnapshotInterval = 200 * time.Millisecond
		}})
		ctx := within(t, healLimit)
		compared := func(outcome string) (n float64) {
			for i := range r.Len() {
				n += r.metric(i, comparisons, outcome)
			}
			return n
		}
		agreed, unsettled := compared("agreed"), compared("unsettled")
		want := float64(tier.Size(15, 60))
		var writers sync.WaitGroup
		for w := range 8 {
			n := r.Node(w % r.Len())
			writers.Go(func() {
				for compared("agreed")-agreed < want && ctx.Err() == nil {
					if _, err := clustertest.CreateKey(ctx, n, regionName); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		writers.Wait()
		agreed = compared("agreed") - agreed
		unsettled = compared("unsettled") - unsettled
		if agreed < want || unsettled > agreed/3 {
			t.Errorf("%v comparisons agreed and %v found no common index; want at least %v and at most %v",
				agreed, unsettled, want, agreed/3)
		}
		if n := compared("outvoted"); n != 0 {
			t.Errorf("got %v outvoted; want 0", n)
		}
	})
}
