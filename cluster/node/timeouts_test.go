package node_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"meridian/cluster/node/clustertest"
	"meridian/store/storetest/must"
)

// The leader doubles Raft's timeouts, so that it sends half as many heartbeats. It restores them when it steps down, so
// that it detects a failure of its successor as quickly as any follower.
func TestOnlyTheLeaderHasLongTimeouts(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		heartbeat := r.Config(0).Timing.Heartbeat
		first, second := r.Node(r.Leader()), r.Node(r.Follower())
		waitFor(t, func() bool { return first.Timeouts() == 2*heartbeat && second.Timeouts() == heartbeat })
		must.OK(t, first.TransferTo(t.Context(), second))
		waitFor(t, func() bool { return first.Timeouts() == heartbeat && second.Timeouts() == 2*heartbeat })

		// The leader now sends heartbeats half as often. It must still stay the leader of an idle region.
		term, err := second.AwaitLeaderTerm(t.Context())
		must.OK(t, err)
		time.Sleep(100 * heartbeat)
		if term.Err() != nil {
			t.Error("the leader of an idle region lost its term")
		}

		// A leader that is cut off must still step down within about one normal heartbeat timeout.
		r.Cut(r.Leader())
		cut := time.Now()
		<-term.Done()
		if took := time.Since(cut); took > heartbeat*11/10 {
			t.Errorf("a leader without a quorum stepped down after %v; want %v", took, heartbeat)
		}
		waitFor(t, func() bool { return second.Timeouts() == heartbeat })
	})
}

// A leader runs with twice the normal heartbeat timeout. Writes pause during a transfer of leadership, so a transfer to
// an unreachable node must fail within the normal timeout. Afterwards the leader must have the doubled one again.
func TestFailedTransferTakesOneHeartbeatTimeout(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		heartbeat := r.Config(0).Timing.Heartbeat
		leader, follower := r.Node(r.Leader()), r.Follower()
		key, err := clustertest.CreateKey(t.Context(), leader, regionName)
		must.OK(t, err)
		r.Cut(follower)
		must.OK(t, clustertest.ResultError(leader.Propose(t.Context(), clustertest.Disable(key))))
		start := time.Now()
		err = leader.TransferTo(t.Context(), r.Node(follower))
		if took := time.Since(start); err == nil || took > heartbeat {
			t.Errorf("a transfer to an unreachable node returned %v after %v; want an error within %v",
				err, took, heartbeat)
		}
		if got := leader.Timeouts(); got != 2*heartbeat {
			t.Errorf("afterwards the leader's timeout is %v; want %v", got, 2*heartbeat)
		}
	})
}

// AwaitLeaderTerm blocks while a node is a follower, and returns the term's context once the node becomes the leader.
func TestAwaitLeaderTerm(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		leader, follower := r.Node(r.Leader()), r.Node(r.Follower())
		if _, err := follower.AwaitLeaderTerm(within(t, time.Second)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("on a follower: %v; want context.DeadlineExceeded", err)
		}
		transferred := make(chan error, 1)
		time.AfterFunc(time.Second, func() { transferred <- leader.TransferTo(t.Context(), follower) })
		term, err := follower.AwaitLeaderTerm(within(t, time.Minute))
		must.OK(t, errors.Join(err, <-transferred))
		if term != follower.LeaderTerm() {
			t.Error("AwaitLeaderTerm and LeaderTerm return different terms")
		}
	})
}
