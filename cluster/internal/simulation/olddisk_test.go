package simulation

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/store/storetest/tier"
)

// earlierRun returns a node's disk from before a run that all others have noted.
func (r *region) earlierRun(n *node) string {
	r.kill(n)
	saved := r.save(n)
	r.start(n)
	r.awaitService(r.nodes...)
	return saved
}

// forgetAWrite leaves all nodes down, after a write that only the witness still has: one node was away, the other's disk has gone
// back.
func (r *region) forgetAWrite() (witness, away, old *node) {
	witness, away, old = r.leaderAndFollowers()
	saved := r.earlierRun(old)
	r.kill(away)
	r.write(witness)
	r.kill(witness)
	r.restore(old, saved)
	return witness, away, old
}

func (r *region) checkRollbackReported(n *node) {
	r.Helper()
	r.awaitService(n)
	if !strings.Contains(r.log(), n.address+" this node's disk was rolled back") {
		r.Errorf("%s does not say that its disk had gone back", n.id)
	}
}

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

func TestWitnessAnswersLate(t *testing.T) {
	simulate(t, 3, func(r *region) {
		witness, away, old := r.forgetAWrite()
		r.cut(witness, away, old)
		r.start(witness, away, old)
		r.advance(severalElections)
		r.awaitNotReady(witness, protocol.NotReadyWaiting, "too few voters respond")
	})
}

// The node that was away campaigns already when all have answered, and the witness goes before it can.
func TestWitnessAnswersAndGoes(t *testing.T) {
	simulate(t, 3, func(r *region) {
		witness, away, old := r.forgetAWrite()
		r.start(away, old)
		r.await("the node that was away goes on", away.isAdmitted)
		r.start(witness)
		r.await("the old disk is let in", old.isAdmitted)
		r.kill(witness)
		r.advance(severalElections)
		r.awaitNotReady(old, protocol.NotReadyOldDisk, "Start "+witness.id)
		r.restart(old) // nobody remembers a run that it lacks now
		r.advance(severalElections)
	})
}

// The operator gives the witness up, and it turns up after all: started again, or from behind a partition.
func TestRestoredGoesOnWithoutTheWitness(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*region, *node){
		"stopped": (*region).stop,
		"cut off": func(r *region, n *node) { r.cut(n, r.nodes...) },
	} {
		for _, later := range []int{1, 16} { // writes: fewer than are lost, and more
			if !tier.Full() && (name == "stopped") != (later == 16) {
				continue // The other two combinations cover both kinds of loss and both numbers of writes.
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
					old.configure = func(c *cluster.Config) { c.Restored = true }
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

func (r *region) awaitForkExit(n *node) {
	if r.unblock(n, r.nodes...); !n.isAdmitted() {
		r.start(n)
	}
	r.advance(2 * time.Second)
	r.await("the witness ends", func() bool { return errors.Is(n.exitError(), cluster.ErrForked) })
	r.loseState(n) // as it advises
}

// The leader has not noticed yet that it has no majority when the old disk comes back.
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

// The leader takes no renewal of a lease from a run with a lower number than one before.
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

func TestGoingBackWithinOneRunIsNamed(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, follower, _ := r.leaderAndFollowers()
		for _, old := range []*node{follower, leader} {
			saved := r.save(old)
			r.write(leader)
			r.advance(time.Second)
			r.restore(old, saved)
			r.start(old)
			r.checkRollbackReported(old)
		}
	})
}

// Nobody can know. But all answer, so the newest log leads, however long its node takes to heal.
func TestLeaderGoesBackWithinOneRun(t *testing.T) {
	simulate(t, 3, func(r *region) {
		old, away, witness := r.leaderAndFollowers()
		saved := r.save(old)
		r.kill(away)
		r.write(old)
		r.kill(witness)
		r.restore(old, saved)
		witness.configure = func(c *cluster.Config) {
			listening := c.Listening
			c.Listening = func(n *cluster.Node) { listening(n); time.Sleep(2 * severalElections) }
		}
		r.start(r.nodes...)
		r.advance(2*severalElections - time.Second)
		r.awaitNotReady(old, protocol.NotReadyWaiting, witness.id+" has the newest log")
	})
}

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
		clear(r.leaders) // a term that all have forgotten is free
	})
}

// forgetATerm leaves a node down that has forgotten a term which it led. Its voter runs, and so does a node that is one term behind
// and cut off from the voter.
func (r *region) forgetATerm() (voter, behind, old *node) {
	first, behind, second := r.leaderAndFollowers()
	saved := map[*node]string{first: r.save(first), second: r.save(second)}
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

func TestNoSecondVoteInAForgottenTerm(t *testing.T) {
	simulate(t, 3, func(r *region) {
		voter, behind, old := r.forgetATerm()
		r.start(old)
		r.await("all voters let it in", old.isAdmitted)
		r.kill(voter)
		r.block(old, behind) // so that the other one is the candidate
		r.leader(behind)
	})
}

func TestForgottenTermIsNotUsedAgain(t *testing.T) {
	simulate(t, 3, func(r *region) {
		voter, behind, old := r.forgetATerm()
		r.kill(voter)
		r.start(old)
		r.write(behind)
	})
}

var seeds = flag.Uint64("simulation.seeds", 1, "how many random schedules are run")

// One disk after another goes back to an earlier run, at some point among restarts, cuts and writes.
func TestRandomSchedules(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and shorter tests reach the same concurrent code")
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
			_ = r.tryWrite(other, 3*time.Second) // counts only if it is acknowledged
		}
		r.advance(time.Duration(random.IntN(3)) * time.Second)
	}
}
