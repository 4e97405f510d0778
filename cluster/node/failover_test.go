package node_test

import (
	"fmt"
	"testing"
	"time"

	"meridian/cluster/node/clustertest"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// The leader dies. Node 1 has a heartbeat timeout of 300 ms, and so keeps asking for votes. Node 2 has a timeout of 2
// s, so Raft's randomized timer fires there only after 2 to 6 s. Node 2 must grant its vote as soon as 2 s have passed,
// without waiting for that timer. So its term must be unchanged after 1.7 s, and must have risen after 2.7 s.
func TestElectionDoesNotWaitForTheVotersTimer(t *testing.T) {
	for round := range tier.Size(2, 20) {
		runSimulated(t, fmt.Sprint(round), func(t *testing.T) {
			r := newMixedRegion(t, 500*time.Millisecond, 300*time.Millisecond, 2*time.Second)
			const voter = 2
			term := r.term(voter)
			r.Kill(r.leader)
			time.Sleep(1700 * time.Millisecond)
			if r.term(voter) != term {
				t.Error("an election began before the voter's heartbeat timeout had passed")
			}
			time.Sleep(time.Second)
			if r.term(voter) == term {
				t.Error("no election began within 700 ms after the voter's heartbeat timeout")
			}
		})
	}
}

// The leader dies. With a heartbeat timeout of 2 s, the followers' read leases expire during the election. The new
// leader must grant new leases immediately: within 50 ms after it is ready to lead, both remaining nodes must serve
// reads.
func TestReadsResumeAsSoonAsTheTermOpens(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newMixedRegion(t, 2*time.Second, 2*time.Second, 2*time.Second)
		r.slowSyncs(10*time.Millisecond, r.followers...)
		r.Kill(r.leader)
		_, err := r.Node(r.Leader()).AwaitLeaderTerm(within(t, time.Minute))
		must.OK(t, err)
		must.OK(t, r.readWithin(t.Context(), 50*time.Millisecond, r.followers...))
	})
}

// A node that knows that its disk is slow should rarely become the leader, even though its short timeout makes it
// campaign first. It can still win if its vote request arrives just as the other follower's election timer fires, so
// the test allows some wins.
func TestNodeThatAbstainsGetsNoEarlyVote(t *testing.T) {
	tier.Slow(t)
	clustertest.Simulate(t, func(t *testing.T) {
		const abstaining = 1
		const elections = 8
		r := newMixedRegion(t, 2*time.Second, 150*time.Millisecond, 2*time.Second)
		r.Node(abstaining).SetCannotLead("its disk is slow")
		wins := 0
		for range elections {
			r.Kill(r.leader)
			if r.Leader() == abstaining {
				wins++
			}
			must.OK(t, r.Start(r.leader))
			r.wantService(allRecover, "small", r.all()...)
			r.makeFirstNodeLead()
		}
		if wins >= elections*3/4 {
			t.Errorf("the node that abstains won %d of %d elections, want fewer than 3 in 4", wins, elections)
		}
	})
}

// A follower with a short heartbeat timeout has a fault for two seconds, and then recovers. It must cause no election,
// neither during the fault nor afterwards.
func TestFaultyFollowerDoesNotDeposeAHealthyLeader(t *testing.T) {
	tier.Slow(t)
	const faulty = 1
	for name, inject := range map[string]func(r *liveRegion) (repair func()){
		"it is cut off": func(r *liveRegion) func() {
			r.Cut(faulty)
			return func() { r.Reconnect(faulty) }
		},
		"it can only call the others": func(r *liveRegion) func() {
			r.BlockInbound(faulty)
			return func() { r.Reconnect(faulty) }
		},
		"it can only call the others, and the voter's disk is slow": func(r *liveRegion) func() {
			repairDisk := r.slowSyncs(600*time.Millisecond, 2)
			r.BlockInbound(faulty)
			return func() {
				r.Reconnect(faulty)
				// The disk stays slow for the first writes. Until it is repaired, that voter alone may lose its lease.
				time.AfterFunc(10*time.Second, repairDisk)
			}
		},
		"its disk is slow": func(r *liveRegion) func() {
			repair := r.slowSyncs(2*time.Second, faulty)
			r.wantService(majorityWrites, "small", r.leader)
			return repair
		},
		"it restarts": func(r *liveRegion) func() {
			r.Kill(faulty)
			return func() { must.OK(r.t, r.Start(faulty)) }
		},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := newMixedRegion(t, 2*time.Second, 300*time.Millisecond, 500*time.Millisecond)
			term := r.term(r.leader)
			repair := inject(r)
			time.Sleep(2 * time.Second)
			repair()
			// Make no write yet. That keeps the follower's log up to date, so that it could win an election if it
			// started one.
			time.Sleep(2 * time.Second)
			r.wantService(allRecover, "small", r.all()...)
			if got := r.term(r.leader); got != term {
				t.Errorf("the term rose from %d to %d, want no election", term, got)
			}
		})
	}
}

// A follower that considers its leader unresponsive (DisregardsLeader) would vote for another candidate. Here node 1
// has a heartbeat timeout of 150 ms, and Raft's heartbeats arrive less often than that. Node 1 must still regard the
// leader as alive, because it keeps getting renewals of its read lease from the leader.
func TestVoterDoesNotDisregardALeaderThatGrantsLeases(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newMixedRegion(t, 2*time.Second, 150*time.Millisecond, 2*time.Second)
		for range 300 {
			if r.Node(1).DisregardsLeader() {
				t.Fatal("the voter disregards a healthy leader")
			}
			time.Sleep(10 * time.Millisecond)
		}
	})
}

// A short partition makes the leader step down before its followers notice anything. Once it is reconnected, they must
// elect it again without waiting for their own heartbeat timeouts.
func TestFormerLeaderIsElectedAgainWithoutATimeout(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newMixedRegion(t, 300*time.Millisecond, 5*time.Second, 5*time.Second)
		term := r.Node(r.leader).LeaderTerm()
		r.Cut(r.leader)
		<-term.Done()
		r.Reconnect(r.leader)
		_, err := r.Node(r.leader).AwaitLeaderTerm(within(t, 2*time.Second))
		must.OK(t, err)
	})
}
