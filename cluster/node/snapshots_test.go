package node_test

import (
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/store/storetest/tier"
)

// A node installs the leader's snapshot, whose index is beyond the end of its own log. It must be able to restart.
func TestRestartAfterASnapshotBeyondTheLog(t *testing.T) {
	if testing.Short() {
		t.Skip("skipped with -short: this test is too slow under the race detector")
	}
	clustertest.Simulate(t, func(t *testing.T) {
		r := newDamagedCluster(t, clustertest.Options{Configure: shortLogs})
		i := r.Follower()
		r.Kill(i)
		r.write(80) // The leader compacts its log, so the node needs a snapshot.
		r.run(i)    // starts the node, and waits until it has caught up
		for range 2 {
			r.Kill(i)
			r.write(1)
			r.run(i)
		}
	})
}

// A follower installs a snapshot, appends the entries after it, and restarts. If its response was lost, the leader
// sends those entries again. The test does that with SendAgain. The follower must accept the entries, or the leader
// would send another snapshot.
func TestFirstEntriesAfterASnapshotCanBeResent(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var keepLog atomic.Int32 // the index of the node that takes no snapshots, or -1
		keepLog.Store(-1)
		r := newDamagedCluster(t, clustertest.Options{Configure: func(i int, c *node.Config) {
			shortLogs(i, c)
			if int32(i) == keepLog.Load() {
				c.Timing.SnapshotInterval = time.Hour
			}
		}})
		i := r.Follower()
		r.Kill(i)
		keepLog.Store(int32(i))
		r.write(80)
		r.run(i)
		r.write(1)
		r.run(i)
		r.Kill(i)
		r.run(i)
		follows := false
		for limit := time.Now().Add(10 * time.Second); !follows; time.Sleep(10 * time.Millisecond) {
			var err error
			follows, err = r.Node(r.Leader()).SendAgain(r.Node(i))
			if time.Now().After(limit) {
				t.Fatalf("the follower does not accept the entries after its snapshot again: %v", err)
			}
		}
		r.write(1)
		r.run(i)
	})
}

// A follower starts a snapshot of its own while it installs one from the leader. The two must not deadlock.
func TestLocalSnapshotDuringAnInstallDoesNotDeadlock(t *testing.T) {
	tier.Slow(t)
	clustertest.Simulate(t, func(t *testing.T) {
		var r *damagedCluster
		var meeting atomic.Int32 // the index of the node on which the snapshots overlap, or -1
		meeting.Store(-1)
		asked := make(chan error, 1)
		free := func(i int) {
			// Raft calls this hook to check the free space. Act only once, when the chosen node starts to install the
			// leader's snapshot.
			if int32(i) != meeting.Load() || !strings.Contains(string(debug.Stack()), "installSnapshot") {
				return
			}
			if !meeting.CompareAndSwap(int32(i), -1) {
				return
			}
			n := r.Node(i)
			go func() { asked <- n.TakeSnapshot() }()
			for limit := time.Now().Add(10 * time.Second); !n.SnapshotWaits(); time.Sleep(time.Millisecond) {
				if time.Now().After(limit) {
					t.Error("the node's own snapshot does not wait for Raft's main goroutine")
					return
				}
			}
		}
		r = newDamagedCluster(t, clustertest.Options{Configure: func(i int, c *node.Config) {
			shortLogs(i, c)
			c.Disk.Free = func(string) (uint64, error) {
				free(i)
				return 1 << 40, nil
			}
		}})
		i := r.Follower()
		r.Cut(i)
		r.write(80)
		meeting.Store(int32(i))
		r.Reconnect(i)
		ctx := within(t, 30*time.Second)
		select {
		case err := <-asked:
			t.Log("the node's own snapshot:", err)
		case <-ctx.Done():
			t.Fatal("the node's own snapshot did not finish")
		}
		r.run(i)
		r.write(20)
		r.run(i)
	})
}
