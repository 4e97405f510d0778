package simulation

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store/storetest/tier"
)

// These tests roll a node's disk back, as restoring a VM snapshot does. The node then forgets votes and log entries,
// which Raft does not tolerate. Its peers can detect the rollback, because they remember each start (or "run") of the
// node's process. In these tests, the "witness" is the only node that still has a write which the rolled-back node has
// forgotten.

// earlierRun returns a copy of a node's disk, and restarts the node. Its peers then remember a start that the copy
// lacks, so they can detect a rollback to the copy.
func (r *region) earlierRun(n *simNode) string {
	r.kill(n)
	saved := r.save(n)
	r.start(n)
	r.awaitService(r.nodes...)
	return saved
}

// forgetAWrite makes an acknowledged write that only one of three nodes keeps, and leaves all nodes stopped. It returns
// the node that has the write ("witness"), the node that was down during the write ("away"), and the node that has lost
// the write in a disk rollback ("old").
func (r *region) forgetAWrite() (witness, away, old *simNode) {
	witness, away, old = r.leaderAndFollowers()
	saved := r.earlierRun(old)
	r.kill(away)
	r.write(witness)
	r.kill(witness)
	r.restore(old, saved)
	return witness, away, old
}

func (r *region) checkRollbackReported(n *simNode) {
	r.Helper()
	r.awaitService(n)
	if !strings.Contains(r.log(), n.address+" this node's disk was rolled back") {
		r.Errorf("%s did not log that its disk was rolled back", n.id)
	}
}

// Only one node (the variable witness) still has an acknowledged write. The second node was down during the write, and
// the third node's disk was rolled back. Those two start first. Although they are a majority, they must not serve until
// the node with the write starts.
func TestWitnessStartsLast(t *testing.T) {
	simulate(t, 3, func(r *region) {
		witness, away, old := r.forgetAWrite()
		r.start(away, old)
		r.advance(severalElections)
		r.awaitNotReady(old, protocol.NotReadyOldDisk, "Start "+witness.id+" at "+witness.address+" (connection refused)")
		r.start(witness)
		r.checkRollbackReported(old)
	})
}

// After a disk rollback, only one node, the witness, still has an acknowledged write. All nodes start, but the witness
// is partitioned from the other two. No node may serve until the partition heals.
func TestPartitionedWitnessBlocksService(t *testing.T) {
	simulate(t, 3, func(r *region) {
		witness, away, old := r.forgetAWrite()
		r.cut(witness, away, old)
		r.start(witness, away, old)
		r.advance(severalElections)
		r.awaitNotReady(witness, protocol.NotReadyWaiting, "too few voters respond")
	})
}

// After a disk rollback, only one node ("witness") still has an acknowledged write. That node responds to the start-up
// handshake, but dies before it can be elected. The other two nodes must not elect a leader that lacks the write, even
// after the rolled-back node restarts. r.advance fails the test if a node serves without the write.
func TestWitnessRespondsAndDies(t *testing.T) {
	simulate(t, 3, func(r *region) {
		witness, away, old := r.forgetAWrite()
		r.start(away, old)
		r.await("the node that was down is admitted", away.isAdmitted)
		r.start(witness)
		r.await("the rolled-back node is admitted", old.isAdmitted)
		r.kill(witness)
		r.advance(severalElections)
		r.awaitNotReady(old, protocol.NotReadyOldDisk, "Start "+witness.id)
		// The node learns of its rollback from its peers only at its first start afterwards. So it must remember the
		// rollback itself when it restarts again.
		r.restart(old)
		r.advance(severalElections)
	})
}

// After a disk rollback, only one node, the witness, still has some writes, and it is stopped or cut off. The operator
// sets Config.Restored, so that the other two nodes continue without those writes. When the witness returns after all,
// it must detect that the histories have forked, and exit.
func TestAbandonedWitnessExitsWhenItReturns(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*region, *simNode){
		"stopped": (*region).stop,
		"cut off": func(r *region, n *simNode) { r.cut(n, r.nodes...) },
	} {
		// The two remaining nodes make this many new writes: first fewer than were lost, then more.
		for _, later := range []int{1, 16} {
			if !tier.Full() && (name == "stopped") != (later == 16) {
				// Unless the full test suite is requested, run only two of the four combinations. They still cover both
				// ways to lose the node, and both numbers of writes.
				continue
			}
			t.Run(fmt.Sprint(name, later), func(t *testing.T) {
				simulate(t, 3, func(r *region) {
					witness, away, old := r.leaderAndFollowers()
					saved := r.earlierRun(old)
					r.kill(away)
					r.writeSome(witness)
					r.restore(old, saved)
					lose(r, witness)
					r.keys = nil
					old.configure = func(c *node.Config) { c.Restored = true }
					r.start(away, old)
					for range later {
						r.write(old)
					}
					r.awaitForkExit(witness)
				})
			})
		}
	}
}

// awaitForkExit reconnects or restarts a node, waits until it exits with ErrForked, and then deletes its state.
func (r *region) awaitForkExit(n *simNode) {
	r.unblock(n, r.nodes...)
	if !n.isAdmitted() {
		r.start(n)
	}
	r.advance(2 * time.Second)
	r.await("the witness ends", func() bool { return errors.Is(n.exitError(), node.ErrForked) })
	r.loseState(n) // as the error message advises
}

// A follower's disk is rolled back to before a write. The other follower is cut off, and also lacks the write. The
// rolled-back follower restarts before the leader notices that it has lost its majority. The leader's approval alone
// must not readmit that follower. Otherwise, once the leader dies, the two followers would serve without the write, and
// r.advance would fail the test.
func TestLeaderNeedsAMajorityWithoutTheNewcomer(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, away, old := r.leaderAndFollowers()
		saved := r.earlierRun(old)
		r.cut(away, leader, old)
		r.write(leader)
		r.restore(old, saved)
		r.block(leader, old)
		r.start(old)
		r.kill(leader)
		r.unblock(away, old)
		r.advance(severalElections)
	})
}

// A node counts its starts, and sends that number with each lease renewal. The leader ignores a renewal with a lower
// number than it has seen before. So a node whose disk was rolled back must raise its number, or it would never get a
// lease. It must serve again without an election.
func TestOldDiskCatchesUpUnderALeader(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, _, old := r.leaderAndFollowers()
		saved := r.earlierRun(old)
		r.restart(old)
		r.write(old)
		r.restore(old, saved)
		r.start(old)
		r.checkRollbackReported(old)
		if now, _, _ := r.leaderAndFollowers(); now != leader {
			r.Errorf("%s has lost the lead", leader.id)
		}
	})
}

// A node's disk is copied, a write is made, and the disk is rolled back to the copy. The node has not restarted between
// the copy and the write. It must log the rollback and serve again, whether it was a follower or the leader.
func TestRollbackWithinOneRunIsReported(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, follower, _ := r.leaderAndFollowers()
		for _, old := range []*simNode{follower, leader} {
			saved := r.save(old)
			r.write(leader)
			r.advance(time.Second)
			r.restore(old, saved)
			r.start(old)
			r.checkRollbackReported(old)
		}
	})
}

// The leader's disk is rolled back to a copy taken since its last start, so no peer can detect the rollback. Only one
// node (the variable witness) still has the last write. All nodes restart, and the witness responds to handshakes, but
// is slow to start Raft. The other nodes must wait for it, because it has the newest log.
func TestLeaderGoesBackWithinOneRun(t *testing.T) {
	simulate(t, 3, func(r *region) {
		old, away, witness := r.leaderAndFollowers()
		saved := r.save(old)
		r.kill(away)
		r.write(old)
		r.kill(witness)
		r.restore(old, saved)
		witness.configure = func(c *node.Config) {
			listening := c.Listening
			c.Listening = func(n *node.Node) { listening(n); time.Sleep(2 * severalElections) }
		}
		r.start(r.nodes...)
		r.advance(2*severalElections - time.Second)
		r.awaitNotReady(old, protocol.NotReadyWaiting, witness.id+" has the newest log")
	})
}

// If every disk is rolled back, the region must still start and accept writes.
func TestAllDisksGoBack(t *testing.T) {
	simulate(t, 3, func(r *region) {
		var saved []string
		for _, n := range r.nodes {
			r.write(n)
			saved = append(saved, r.earlierRun(n))
		}
		for i, n := range r.nodes {
			r.restore(n, saved[i])
		}
		// Reset the simulation's record of each term's leader: a term that all nodes have forgotten may be used again.
		clear(r.leaders)
	})
}

// forgetATerm makes a node forget a Raft term in which it was the leader. It returns three nodes. The node "old" is
// that former leader: it is stopped, and its disk is rolled back to before the term. The node "voter" elected it, and
// still runs. The node "behind" also runs, but has missed the term and cannot reach the voter.
func (r *region) forgetATerm() (voter, behind, old *simNode) {
	first, behind, second := r.leaderAndFollowers()
	saved := map[*simNode]string{first: r.save(first), second: r.save(second)}
	r.cut(behind, first, second)
	r.cut(first, second)
	r.advance(2 * time.Second)
	r.unblock(first, second)
	old, others := r.leader(first, second)
	r.awaitService(old)
	r.restore(old, saved[old])
	r.advance(2 * time.Second)
	r.unblock(old, behind)
	return others[0], behind, old
}

// A node's disk is rolled back to before a Raft term in which the node was the leader. A peer that missed that term
// then becomes a candidate for it. The rolled-back node must not vote a second time in that term. The helper simulate
// fails the test if a term has two leaders.
func TestNoSecondVoteInAForgottenTerm(t *testing.T) {
	simulate(t, 3, func(r *region) {
		voter, behind, old := r.forgetATerm()
		r.start(old)
		r.await("the rolled-back node is admitted", old.isAdmitted)
		r.kill(voter)
		r.block(old, behind) // The rolled-back node cannot ask for votes, so only the node "behind" can win.
		r.leader(behind)
	})
}

// A node's disk is rolled back to before a Raft term in which the node was the leader. The only peer that knows of that
// term is down. The two running nodes must elect a leader without reusing the term. The helper simulate fails the test
// if a term has two leaders.
func TestForgottenTermIsNotUsedAgain(t *testing.T) {
	simulate(t, 3, func(r *region) {
		voter, behind, old := r.forgetATerm()
		r.kill(voter)
		r.start(old)
		r.write(behind)
	})
}

var seeds = flag.Uint64("simulation.seeds", 1, "how many random schedules are run")

// In each round, a random node's disk is rolled back to a copy from before one of its restarts. Random restarts,
// partitions and writes happen before and after the rollback.
func TestRandomSchedules(t *testing.T) {
	if testing.Short() {
		t.Skip("skipped with -short: this test is too slow under the race detector")
	}
	t.Parallel()
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			simulate(t, 3+2*int(seed%2), func(r *region) {
				r.mixHeartbeats(seed)
				for range 2 {
					old := r.nodes[random.IntN(len(r.nodes))]
					saved := r.earlierRun(old)
					r.shake(random)
					r.restore(old, saved)
					r.start(old)
					r.shake(random)
					r.healAndCheck()
				}
			})
		})
	}
}

// shake kills, restarts, partitions and reconnects random nodes, and tries a write after each step.
func (r *region) shake(random *rand.Rand) {
	for range 12 {
		n, other := r.nodes[random.IntN(len(r.nodes))], r.nodes[random.IntN(len(r.nodes))]
		switch random.IntN(6) {
		case 0:
			r.kill(n)
		case 1, 2:
			r.restart(n)
		case 3:
			r.cut(n, other)
		case 4:
			r.unblock(n, r.nodes...)
		}
		if other.serves() {
			_ = r.tryWrite(other, 3*time.Second) // The write may fail. Only an acknowledged one must survive.
		}
		r.advance(time.Duration(random.IntN(3)) * time.Second)
	}
}
