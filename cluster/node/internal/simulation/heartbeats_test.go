package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"meridian/cluster/node/settings"
	"meridian/store/storetest/tier"
)

// heartbeats are the heartbeat timeouts from which these tests choose for each node.
var heartbeats = []time.Duration{300 * time.Millisecond, 500 * time.Millisecond, time.Second, 2 * time.Second}

// mixHeartbeats makes each start of a node draw its own heartbeat timeout, and restarts the nodes one by one.
func (r *region) mixHeartbeats(seed uint64) {
	r.heartbeatSource = rand.New(rand.NewPCG(seed, 1))
	for _, n := range r.nodes {
		r.restart(n)
		r.awaitService(n)
	}
}

// changeHeartbeat restarts nodes with another heartbeat timeout, one by one.
func (r *region) changeHeartbeat(heartbeat time.Duration, nodes ...*simNode) {
	for _, n := range nodes {
		r.stop(n)
		n.heartbeat = heartbeat
		r.start(n)
		r.awaitService(r.nodes...)
	}
}

// The leader's heartbeat timeout, and so the length of its read leases, differs from that of its followers. The leader
// is cut off. Its successor must not acknowledge a write until the old leader's lease has expired. r.advance checks
// that: it fails the test if the old leader serves a read that misses the write.
func TestLeaderWithAnotherHeartbeatIsCutOff(t *testing.T) {
	t.Parallel()
	type mix struct{ leader, others time.Duration }
	var mixes []mix // The first entry has the largest difference between the two timeouts.
	for _, leader := range slices.Backward(heartbeats) {
		for _, others := range heartbeats {
			mixes = append(mixes, mix{leader, others})
		}
	}
	for _, m := range mixes[:tier.Size(1, len(mixes))] {
		t.Run(fmt.Sprint(m.leader, " beside ", m.others), func(t *testing.T) {
			simulate(t, 3, func(r *region) {
				leader := r.nodes[0]
				others := r.nodes[1:]
				r.changeHeartbeat(m.leader, leader)
				r.changeHeartbeat(m.others, others...)
				// Try three times, because a slow election can hide that the new leader does not wait long enough.
				for range 3 {
					r.await(leader.id+" leads", func() bool {
						_, err := leader.members().TransferLeader(r.Context(), leader.id, false)
						return err == nil || leader.status().Role == "leader"
					})
					r.advance(3 * time.Second)
					r.cut(leader, others...)
					r.write(others[0])
					r.advance(time.Second)
					r.healAndCheck()
				}
			})
		})
	}
}

// After a loss of quorum, one node is turned into a new one-node region, as by "meridian recover". With its short
// heartbeat timeout, its own read leases would last 200 ms, but the cut-off leader still holds a lease of 2 s. The
// recovery must wait until that longer lease has expired.
func TestRecoverWaitsForTheLeaseOfAnotherHeartbeat(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, dead, survivor := r.leaderAndFollowers()
		r.kill(dead)
		r.cut(survivor, leader)
		survivor.heartbeat = 50 * time.Millisecond
		began := time.Now()
		r.must(r.tryRecover(survivor, leader, dead))
		if took := time.Since(began); took < settings.CommonLease {
			r.Errorf("the recovery ended after %v, before the lost leader's lease", took)
		}
		r.continueWith(survivor)
	})
}

// The leader and one follower store a write while the other follower is down. The leader's disk is then rolled back,
// undetected, so only the first follower has the write. That follower must win the next election, although its longer
// heartbeat timeout makes it campaign last. r.advance fails the test if any node serves without the write.
func TestNewestLogLeadsDespiteALongerHeartbeat(t *testing.T) {
	simulate(t, 3, func(r *region) {
		old, away, witness := r.leaderAndFollowers()
		saved := r.save(old)
		r.kill(away)
		r.write(old)
		r.kill(witness)
		r.restore(old, saved)
		old.heartbeat = 100 * time.Millisecond
		away.heartbeat = 100 * time.Millisecond
		witness.heartbeat = 2 * time.Second
		r.start(witness, old, away)
		r.advance(5 * time.Second)
	})
}
