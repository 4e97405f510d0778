package node_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/crypto"
	"meridian/store"
)

// hungLeader is a leader whose disk hangs during a write.
type hungLeader struct {
	follower int
	release  func()
	ended    chan error // receives the write's result
}

// hangLeader stalls the leader's disk, starts a write, and returns when the leader has passed that write to Raft.
func hangLeader(t *testing.T, r *clustertest.Cluster, write func(leader, follower *node.Node) error) hungLeader {
	t.Helper()
	leader := r.Node(r.Leader())
	follower := r.Follower()
	waitFor(t, func() bool { return leader.Pending() == 0 && leader.Waiting() == 0 })
	h := hungLeader{follower: follower, release: leader.HangDisk(), ended: make(chan error, 1)}
	go func() { h.ended <- write(leader, r.Node(follower)) }()
	waitFor(t, func() bool { return leader.Pending() > 0 && leader.Waiting() > 0 })
	return h
}

// The leader's disk hangs, so Raft accepts no more writes. Each write must still return when its own context ends. It
// may report a definite failure only if it never takes effect.
func TestWritesOnAHungDiskReturnWhenTheirContextsEnd(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const callers = 200 // more than Raft's queue holds
		r := clustertest.New(t, clustertest.Options{Nodes: 1, Configure: func(_ int, c *node.Config) {
			c.Timing.Hold = 5 * time.Minute
		}})
		n := r.Node(0)
		// Wait for the node's own writes to finish. If one of them hung on the disk, none of the test's writes would
		// reach Raft.
		waitFor(t, func() bool { return n.Pending() == 0 })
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
			time.AfterFunc(300*time.Millisecond, cancel) // like a client without a deadline that disconnects
			write(ctx, i)
		}
		leave()
		all := make(chan struct{})
		go func() { ended.Wait(); close(all) }()
		select {
		case <-all:
		case <-time.After(time.Minute):
			t.Fatal("the writes did not return after their contexts ended")
		}
		resume()
		ctx := within(t, time.Minute)
		if _, err := clustertest.CreateKey(ctx, n, regionName); err != nil { // This commits after all earlier writes.
			t.Fatal(err)
		}

		// Each write must have an unknown outcome, or have failed without creating its key. Both kinds must occur.
		unknown := 0
		for i, err := range errs {
			_, readErr := stateOf(ctx, r, 0, keys[i])
			switch {
			case errors.Is(err, node.ErrOutcomeUnknown):
				unknown++
			case !errors.Is(err, node.ErrUnavailable):
				t.Errorf("write %d: CreateKey returned %v; want node.ErrUnavailable", i, err)
			case !errors.Is(readErr, store.ErrKeyNotFound):
				t.Errorf("write %d: it failed with %v, but took effect: %v", i, err, readErr)
			}
		}
		if unknown == 0 || unknown == callers {
			t.Errorf("%d of %d writes have an unknown outcome; want some, but not all", unknown, callers)
		}
	})
}
