package raftnode

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A proposal takes three seconds, and its caller gives up after one. A transfer of leadership and a shutdown must both
// wait for the proposal, but no longer than it takes. No proposal may begin after the shutdown.
func TestAbandonedProposalStaysInFlightUntilItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(Replica)
		slow := func() raft.Future {
			time.Sleep(3 * time.Second)
			return resolvedFuture{}
		}
		started := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := r.Propose(ctx, slow); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Propose returned %v; want DeadlineExceeded", err)
		}
		if r.proposals.isEmpty() {
			t.Error("a transfer would not wait for the proposal")
		}
		r.InFlight.Close(time.Hour)
		if got := time.Since(started); got != 3*time.Second {
			t.Errorf("Close returned after %v; want 3s", got)
		}
		if !r.proposals.isEmpty() {
			t.Error("a transfer would still wait after the proposal has ended")
		}
		if err := r.Propose(t.Context(), slow); !errors.Is(err, raft.ErrRaftShutdown) {
			t.Errorf("after Close, Propose returned %v; want ErrRaftShutdown", err)
		}
	})
}
