package node_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/store"
)

// The callback of a Read panics. Its view of the state must still be released, or the shutdown would wait for it.
func TestStopAfterAPanicInARead(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Nodes: 1})
		func() {
			defer func() {
				if recover() == nil {
					t.Error("the panic was swallowed")
				}
			}()
			_ = r.Node(0).Read(within(t, 10*time.Second), func(*store.View) error { panic("in a read") })
		}()
		stopsSoon(t, r)
	})
}

// A command that is rejected before it reaches Raft must not count as in flight, or the shutdown would wait for it.
func TestStopAfterACommandThatIsTooLarge(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Nodes: 1})
		ctx := within(t, 10*time.Second)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		if err != nil {
			t.Fatal(err)
		}
		_, err = r.Node(0).Propose(ctx, clustertest.Describe(key, strings.Repeat("x", 1<<20)))
		if !errors.Is(err, node.ErrRejected) {
			t.Errorf("a command of 1 MiB: %v; want node.ErrRejected", err)
		}
		// The node's internal writes may still be in flight.
		waitFor(t, func() bool { return r.Node(0).Pending() == 0 })
		stopsSoon(t, r)
	})
}

func TestStoppedNodeDoesNotListTheMembers(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Nodes: 1})
		stopsSoon(t, r)
		if members, err := r.Node(0).Members(t.Context()); !errors.Is(err, node.ErrStopped) {
			t.Errorf("Members returned %v, %v; want node.ErrStopped", members, err)
		}
	})
}

// stopsSoon shuts down the only node with a timeout of five seconds, and fails the test if that fails or hangs.
func stopsSoon(t *testing.T, r *clustertest.Cluster) {
	t.Helper()
	done := make(chan error, 1)
	began := time.Now()
	go func() { done <- r.Node(0).Shutdown(within(t, 5*time.Second)) }()
	select {
	case err := <-done:
		if err != nil {
			t.Error(err)
		}
		t.Logf("stopped in %v", time.Since(began))
	case <-time.After(30 * time.Second):
		t.Fatal("the node does not stop")
	}
}
