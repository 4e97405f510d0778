package node_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/node/clustertest"
	"meridian/cluster/node/settings"
)

// wantSameLeader checks that the node that led when the test began still leads, and accepts a write.
func (r *liveRegion) wantSameLeader() {
	r.t.Helper()
	r.wantService(time.Second, "small", r.leader)
	if got := r.Leader(); got != r.leader {
		r.t.Errorf("node %d leads; want node %d", got, r.leader)
	}
}

func TestFollowerCannotTransferLeadership(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newLiveRegion(t, 3)
		err := r.Node(r.followers[0]).TransferTo(t.Context(), r.Node(r.followers[1]))
		if !errors.Is(err, raft.ErrNotLeader) {
			t.Errorf("the transfer ended with %v; want raft.ErrNotLeader", err)
		}
		r.wantSameLeader()
	})
}

// The target agrees to start an election, but its disk then hangs while it stores the new term. Writes pause during a
// transfer, so the leader must give up and accept writes again.
func TestTransferFailsIfTheTargetCannotStartItsElection(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newLiveRegion(t, 3)
		target := r.Node(r.followers[0])
		release := target.SlowCalls("raft log: set", forever)
		defer release()

		err := r.Node(r.leader).TransferTo(t.Context(), target)
		const want = "has not requested this node's vote"
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the transfer ended with %v; want an error with %q", err, want)
		}
		r.wantSameLeader()
	})
}

// A leader whose disk stays nearly full tries to transfer leadership. While both followers decline, it must stay the
// leader and keep trying.
func TestLeaderWithAFullDiskStaysUntilAFollowerCanLead(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var low disks
		r := newLiveRegion(t, 3, low.configure)
		for _, i := range r.followers {
			r.Node(i).SetCannotLead("its disk is slow")
		}
		low[r.leader].Store(true)
		// The leader acts only after two measurements in a row show a nearly full disk.
		r.Node(r.leader).LookAtDisk()
		r.Node(r.leader).LookAtDisk()

		time.Sleep(3 * settings.DefaultTiming().Jobs) // The leader tries once in each interval of its background jobs.
		if got := r.Leader(); got != r.leader {
			t.Fatalf("node %d leads although it has declined; want node %d", got, r.leader)
		}

		successor := r.followers[1]
		r.Node(successor).SetCannotLead("")
		waitFor(t, func() bool { return r.Leader() == successor })
	})
}
