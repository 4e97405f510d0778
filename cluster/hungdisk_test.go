package cluster_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"meridian/cluster"
	"meridian/cluster/clustertest"
	"meridian/crypto"
	"meridian/store"
)

// hungLeader is a leader whose disk hangs under a write.
type hungLeader struct {
	follower int
	release  func()
	ended    chan error // of the write
}

// hangLeader stalls the leader's disk, starts a write, and returns when the leader has passed that write to Raft.
func hangLeader(t *testing.T, r *clustertest.Cluster, write func(leader, follower *cluster.Node) error) hungLeader {
	t.Helper()
	leader := r.Node(r.Leader())
	follower := r.Follower()
	waitFor(t, func() bool { return leader.Pending() == 0 && leader.Waiting() == 0 })
	h := hungLeader{follower: follower, release: leader.HangDisk(), ended: make(chan error, 1)}
	go func() { h.ended <- write(leader, r.Node(follower)) }()
	waitFor(t, func() bool { return leader.Pending() > 0 && leader.Waiting() > 0 })
	return h
}

// While the leader's disk hangs and Raft takes nothing more, each write ends with
// its caller, not with the calls before it, and only what never started is said
// to have failed.
func TestWritesOnAHungDiskEndWithTheirCallers(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const callers = 200 // more than Raft's queue holds
		r := clustertest.New(t, clustertest.Options{Nodes: 1, Configure: func(_ int, c *cluster.Config) {
			c.Timing.Hold = 5 * time.Minute
		}})
		n := r.Node(0)
		waitFor(t, func() bool { return n.Pending() == 0 }) // else all writes wait behind one of the region's own
		resume := n.HangDisk()
		defer resume()
		var ended sync.WaitGroup
		keys, errs := make([]crypto.KeyID, callers), make([]error, callers)
		write := func(ctx context.Context, i int) {
			ended.Go(func() { keys[i], errs[i] = clustertest.CreateKey(ctx, n, regionName) })
		}
		first, leave := context.WithCancel(t.Context())
		defer leave()
		before := n.LastStamp()
		write(first, 0)
		waitFor(t, func() bool { return n.LastStamp() > before }) // Raft has the first write.
		for i := 1; i < callers; i++ {
			ctx, cancel := context.WithCancel(t.Context())
			if i%2 == 0 {
				ctx, cancel = context.WithTimeout(ctx, 300*time.Millisecond)
			}
			defer cancel()
			time.AfterFunc(300*time.Millisecond, cancel) // a client that goes away has no deadline
			write(ctx, i)
		}
		leave()
		all := make(chan struct{})
		go func() { ended.Wait(); close(all) }()
		select {
		case <-all:
		case <-time.After(time.Minute):
			t.Fatal("writes do not end with their callers")
		}
		resume()
		ctx := within(t, time.Minute)
		if _, err := clustertest.CreateKey(ctx, n, regionName); err != nil { // after all that Raft had taken
			t.Fatal(err)
		}
		doubts := 0
		for i, err := range errs {
			_, there := stateOf(ctx, r, 0, keys[i])
			switch {
			case errors.Is(err, cluster.ErrOutcomeUnknown):
				doubts++
			case !errors.Is(err, cluster.ErrUnavailable):
				t.Errorf("write %d: CreateKey returned %v; want cluster.ErrUnavailable", i, err)
			case !errors.Is(there, store.ErrKeyNotFound):
				t.Errorf("write %d: it failed with %v, but took effect: %v", i, err, there)
			}
		}
		if doubts == 0 || doubts == callers {
			t.Errorf("%d of %d writes have no known outcome: the disk hung too late, or too early", doubts, callers)
		}
	})
}
