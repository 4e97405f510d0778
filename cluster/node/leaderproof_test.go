package node_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/store"
	"meridian/store/storetest/must"
)

// A leader that has just been cut off still believes that it is the leader, and its lease is still valid. A
// linearizable read must nevertheless fail, because only a quorum can confirm that no newer leader has accepted writes.
func TestReadIndexNeedsAQuorum(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) {
			c.Timing.Heartbeat, c.Timing.LeaderLease = 2*time.Second, 2*time.Second
		}})
		leader := r.Leader()
		n := r.Node(leader)
		linearizable := func(d time.Duration) error {
			return n.ReadWith(within(t, d), node.ReadOptions{Linearizable: true}, func(*store.View) error { return nil })
		}
		must.OK(t, linearizable(30*time.Second))
		r.Cut(leader)
		if err := linearizable(300 * time.Millisecond); !errors.Is(err, node.ErrUnavailable) {
			t.Errorf("a linearizable read on the isolated leader returned %v; want ErrUnavailable", err)
		}
		if role := n.Status().Role; role != "leader" {
			t.Errorf("the node became %s during the read, so the test shows nothing", role)
		}
	})
}

// A deposed leader that has not noticed its successor still reaches the other voters. Their responses have a higher
// term, and must not count as confirmations.
func TestVotersDoNotConfirmAnEarlierTerm(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newLiveRegion(t, 3)
		r.wantService(allRecover, "small", r.all()...)
		leader := r.Node(r.leader)
		term := r.term(r.leader)
		must.OK(t, leader.ConfirmTerm(within(t, time.Second), term))
		if err := leader.ConfirmTerm(within(t, time.Second), term-1); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the confirmation of an earlier term ended with %v; want a timeout", err)
		}
	})
}

// A new leader grants no leases, not even to itself, until it has applied its whole log. Otherwise a read could miss a
// write that the previous leader acknowledged.
func TestNewLeaderServesNoReadsUntilItHasAppliedItsLog(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		ctx := within(t, time.Minute)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		must.OK(t, clustertest.ResultError(r.Node(0).Propose(ctx, clustertest.Describe(key, "before"))))

		// A follower stops applying entries, misses an acknowledged write, and is then made the leader.
		successor := r.Follower()
		n := r.Node(successor)
		release := n.HangApply()
		defer release()
		must.OK(t, clustertest.ResultError(r.Node(r.Leader()).Propose(ctx, clustertest.Describe(key, "acknowledged"))))
		for n.Status().Role != "leader" {
			if leader := r.Leader(); leader != successor {
				_ = r.Node(leader).TransferTo(t.Context(), n)
			}
			if ctx.Err() != nil {
				t.Fatal("the lagging node did not become the leader")
			}
			time.Sleep(time.Millisecond)
		}

		// While the new leader lags, its reads may fail, but must not return the old description.
		for until := time.Now().Add(time.Second); time.Now().Before(until) && n.Status().Role == "leader"; {
			look, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
			text, err := descriptionOf(look, n, key)
			cancel()
			if err == nil && text != "acknowledged" {
				t.Fatalf("a new leader shows %q from before an acknowledged write", text)
			}
			time.Sleep(clustertest.Latency)
		}

		// Once it applies entries again, it must serve the acknowledged write.
		release()
		for {
			if text, err := descriptionOf(ctx, n, key); err == nil && text == "acknowledged" {
				return
			} else if ctx.Err() != nil || err == nil {
				t.Fatalf("after the node resumed applying, it read %q, %v; want the acknowledged description", text, err)
			}
			time.Sleep(clustertest.Latency)
		}
	})
}

// The caller cancels a write that the follower has already forwarded. The write may still commit, so the error must
// say that the outcome is unknown.
func TestForwardedWriteWithoutAResponseHasAnUnknownOutcome(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) {
			c.Timing.Hold = 30 * time.Second
		}})
		ctx, cancel := context.WithCancel(within(t, time.Minute))
		defer cancel()
		h := hangLeader(t, r, func(_, follower *node.Node) error {
			_, err := clustertest.CreateKey(ctx, follower, regionName)
			return err
		})
		defer h.release()
		cancel()
		if err := <-h.ended; !errors.Is(err, node.ErrOutcomeUnknown) {
			t.Errorf("the write returned %v, want ErrOutcomeUnknown", err)
		}
	})
}
