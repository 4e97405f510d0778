package simulation

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/cluster/join"
	"meridian/cluster/roster"
	"meridian/store"
	"meridian/store/storetest/memdir"
)

func TestRegionOfOneIsJoinedByAHostThatRebootsAndByAThird(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1 := r.nodes[0]
		n2 := r.joinAndStart(r.newHost("n2"), r.token(n1))
		r.advance(severalElections)
		r.kill(n2)
		r.restart(n1)
		r.write(n1)
		r.start(n2)
		n3 := r.joinAndStart(r.newHost("n3"), r.token(n2)) // which is no voter
		if r.advance(9 * time.Second); n1.configuration() != "n1 (n2) (n3)" {
			r.Fatalf("before two have kept up for 10 s: %s", n1.configuration())
		}
		r.awaitConfiguration(n3, "n1 n2 n3")

		// The term was opened by the only voter, who needed nobody's word.
		r.cut(n1, n2, n3)
		if n1.open.Load().ReadWith(r.Context(), cluster.ReadOptions{Linearizable: true}, func(*store.View) error { return nil }) == nil {
			r.Error("a leader that is cut off proves that it leads")
		}
		r.write(n2)
	})
}

func TestFirstNodeGoesBackToWhenItWasTheOnlyVoter(t *testing.T) {
	t.Parallel()
	endsForGood := func(r *region, n *node) {
		r.await("it ends", func() bool {
			return errors.Is(n.exitError(), cluster.ErrOutgrown) || errors.Is(n.exitError(), cluster.ErrForked)
		})
		r.forget(n)
	}
	t.Run("a non-voter tells it", func(t *testing.T) {
		simulate(t, byInit, func(r *region) {
			n1 := r.nodes[0]
			n2 := r.joinAndStart(r.newHost("n2"), r.token(n1))
			alone, n3 := r.save(n1), r.grow(n1, "n3")[0]
			r.assign(n1, n2, roster.Voter)
			r.awaitConfiguration(n2, "n1 n2 n3")
			r.write(n2)
			r.restore(n1, alone)
			r.cut(n2, n3)
			r.advance(3 * time.Second)
			r.start(n1)
			r.advance(3 * time.Second)
			endsForGood(r, n1)
		})
	})
	for _, writes := range []int{0, 30} { // with which its log covers the joins
		t.Run(fmt.Sprint("it knows nobody and writes ", writes), func(t *testing.T) {
			simulate(t, byInit, func(r *region) {
				alone := r.save(r.nodes[0])
				n1, n2, n3 := r.grownToThree()
				r.restore(n1, alone)
				r.write(n2)
				r.cut(n1, n2, n3)
				r.start(n1)
				r.awaitService(n1)
				for range writes {
					r.write(n1)
				}
				r.keys = r.keys[:1] // the others are lost
				r.unblock(n1, n2, n3)
				if time.Sleep(5 * time.Second); writes > 0 || n1.exitError() != nil { // else the leader was first, and it has caught up
					endsForGood(r, n1)
				}
			})
		})
	}
}

func TestJoinerGetsASnapshot(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1 := r.nodes[0]
		n1.configure = func(c *cluster.Config) { c.Timing.TrailingLogs = 1 }
		r.restart(n1)
		r.write(n1)
		r.stop(n1)
		r.start(n1)
		if r.grow(n1, "n2"); !strings.Contains(r.log(), "Installed remote snapshot") {
			r.Error("the joiner got no snapshot")
		}
	})
}

func TestJoinsThatAreRefused(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2 := r.nodes[0], r.newHost("n2")
		token := r.token(n1)
		refuses := func(n *node, token join.Token, words string, edits ...func(*join.Request)) {
			r.Helper()
			_, err := r.requestJoin(n, token, edits...)
			r.checkRejected(err, words)
		}
		for words, edit := range map[string]func(*join.Request){
			"this host's clock differs by 5m1s":   func(q *join.Request) { q.Time = q.Time.Add(5*time.Minute + time.Second) },
			"this host's clock differs by -5m1s":  func(q *join.Request) { q.Time = q.Time.Add(-5*time.Minute - time.Second) },
			"the name n1 is taken":                func(q *join.Request) { q.Name = "n1" },
			"is not a valid node id":              func(q *join.Request) { q.Name = "../n2" },
			"this build supports feature level 3": func(q *join.Request) { q.Level = 3 },
			"not the root key of":                 func(q *join.Request) { q.RootKey = "another" },
			`no node "n9"`:                        func(q *join.Request) { q.Replaces = "n9" },
			`node "n1" responds at that address`:  func(q *join.Request) { q.Address = n1.address },
			"cannot issue a certificate":          func(q *join.Request) { q.Hosts = []string{"bücher"} },
			"did not respond":                     func(q *join.Request) { q.Former = strings.Repeat("x", 64<<10) },
		} {
			refuses(n2, token, words, edit)
		}
		guessed, foreign := token, token
		guessed.Secret[0]++
		foreign.Authority[0]++
		refuses(n2, guessed, "unknown token")
		refuses(n2, foreign, "belongs to a different region")
		r.block(n1, n2)
		refuses(n2, token, "n1 cannot reach this host at n2:1")
		r.block(n2, n1)
		refuses(n2, token, "cannot reach the member at n1:1")
		r.unblock(n1, n2)

		// None of that has used the token.
		r.joinAndStart(n2, token, func(q *join.Request) { q.Time = q.Time.Add(5 * time.Minute) })
		refuses(r.newHost("n3"), token, "used up by n2")

		// A node that has taken part does not come again with an empty disk.
		r.advance(time.Second)
		r.kill(n2)
		refuses(n2, token, "has already used the token")
		wiped := r.copyOf(n2)
		wiped.dir = memdir.New(r.T)
		if r.start(wiped); !errors.Is(wiped.exitError(), cluster.ErrNoLog) {
			r.Errorf("a node without its disk: %v; want cluster.ErrNoLog", wiped.exitError())
		}
	})
}

func TestJoinerIsKilledAtEachStep(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2, lost := r.nodes[0], r.newHost("n2"), r.newHost("lost")
		token := r.token(n1)
		for _, written := range []bool{false, true} {
			answer, err := r.requestJoin(n2, token)
			if r.must(err); written {
				r.must(cluster.PrepareJoin(n2.config(), answer))
			}
			r.restart(n1)
			r.awaitService(n1)
		}
		r.joinAndStart(n2, token)
		r.restart(n2)

		// One never comes back while its token lasts; another is merely off then.
		token = r.token(n1)
		answer, err := r.requestJoin(lost, token)
		r.must(err)
		r.must(cluster.PrepareJoin(lost.config(), answer))
		r.advance(2 * time.Second)
		r.kill(n1, n2)
		time.Sleep(roster.TokenLifetime - 10*time.Second)
		r.start(n1)
		if r.advance(7 * time.Second); n1.configuration() != "n1 (n2) (lost)" {
			r.Fatalf("before the token ends: %s", n1.configuration())
		}
		r.awaitConfiguration(n1, "n1 (n2)")
		_, err = r.requestJoin(lost, token)
		r.checkRejected(err, "the token has expired")
		r.start(lost)
		r.awaitRemoval(lost)
	})
}

func TestReplacements(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2, n3 := r.grownToThree()
		r.write(n3)
		r.forget(n3)
		r.checkRejected(n2.members().Assign(r.Context(), n1.id, roster.Leaving, false), "1 of 2 voters would be up, and a quorum is 2: n3 does not respond")
		n4, token := r.newHost("n4"), r.token(n2)
		n4.address = n3.address
		_, err := r.requestJoin(n4, token)
		r.checkRejected(err, "pass --replace n3")
		r.joinAndStart(n4, token, replacing(n3))
		r.awaitConfiguration(n2, "n1 n2 n4")
		r.checkLastSteps("demote n3, remove n3, add n4, promote n4")

		r.joinAndStart(r.newHost("n5"), r.token(n4), replacing(n1)) // which leads
		r.await("n1 is not ready", func() bool { return slices.Contains(n1.status().Refuses, protocol.NotReadyRemoved) })
		if err := r.tryWrite(n1, awaitTimeout); !errors.Is(err, cluster.ErrStopped) {
			r.Errorf("a write at a node that leaves: %v; want cluster.ErrStopped", err)
		}
		r.checkNoLostWrites(n1)
		r.awaitRemoval(n1)
		r.checkLastSteps("add n5, promote n5, hand over n2, demote n1, remove n1")
	})
}

// The next leader knows nothing of the node, and does not wait for its lease.
func TestRemovedWhileCutOff(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2, n3 := r.grownToThree()
		r.advance(3 * time.Second) // all have leases of full length, and nothing is left to write
		r.beforeSteps(func(_, step string) {
			if step == "demote" {
				r.cut(n3, n1, n2)
			}
		})
		decided := make(chan error, 1) // as every write, that waits for the node's lease
		go func() { decided <- n2.members().Assign(r.Context(), n3.id, roster.Leaving, false) }()
		r.awaitConfiguration(n2, "n1 n2")
		_, err := n2.members().TransferLeader(r.Context(), n2.id, false)
		r.must(err)
		r.write(n2)
		r.advance(5 * time.Second)
		r.must(<-decided)
		term := n2.status().Term
		r.unblock(n3, n1, n2)
		if r.awaitRemoval(n3); n2.status().Term != term {
			r.Error("the removed node has caused an election")
		}
	})
}

// Each step gets into the log of its leader alone, and then all nodes lose their power.
func TestPowerFailsAtEachStep(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1 := r.nodes[0]
		n2 := r.joinAndStart(r.newHost("n2"), r.token(n1))
		for _, change := range []struct {
			of           *node
			role         roster.Role
			step, lineup string
		}{
			{n2, roster.Voter, "promote", "n1 n2"}, {n1, roster.NonVoter, "demote", "(n1) n2"}, {n1, roster.Voter, "promote", "n1 n2"}, {n2, roster.Leaving, "remove", "n1"},
		} {
			var hit atomic.Bool
			r.beforeSteps(func(_, step string) {
				if step == change.step && !hit.Swap(true) {
					r.cut(n1, n2)
				}
			})
			r.write(n1)
			r.write(n2)
			if err := n1.members().Assign(r.Context(), change.of.id, change.role, false); !errors.Is(err, cluster.ErrOutcomeUnknown) {
				r.must(err)
			}
			r.await(change.step, hit.Load)
			r.kill(n1, n2)
			r.unblock(n1, n2)
			r.start(n1, n2)
			r.awaitConfiguration(n1, change.lineup)
		}
		r.awaitRemoval(n2)
		r.checkRejected(n1.members().Assign(r.Context(), n1.id, roster.NonVoter, false), "n1 is the last voter")
	})
}

func TestAwayWhileAllOthersWereReplaced(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2, away := r.grownToThree()
		r.kill(away)
		n4 := r.grow(n1, "n4", "n5")[0]
		for _, n := range []*node{n2, n1} {
			r.assign(n4, n, roster.Leaving)
			r.awaitRemoval(n)
		}
		r.write(n4)
	})
}

// The only voter of bootstrap.voters forms a region anew when its disk is wiped.
func TestAnotherIdentityIsNotBelieved(t *testing.T) {
	simulate(t, 1, func(r *region) {
		n1 := r.nodes[0]
		r.must(r.importCA(n1, r.externalCA()))
		n2 := r.joinAndStart(r.newHost("n2"), r.token(n1))
		own := r.save(n1)
		r.restore(n1, memdir.New(r.T))
		clear(r.leaders) // the terms of another region
		r.start(n1)
		r.await("both tell of the other", func() bool {
			return slices.ContainsFunc(n1.status().Strays, foreign) && slices.ContainsFunc(n2.status().Strays, foreign)
		})
		if n2.exitError() != nil || n1.configuration() != "n1" {
			r.Errorf("n2 ends with %v, n1 has %s", n2.exitError(), n1.configuration())
		}
		r.restore(n1, own)
	})
}

func foreign(s protocol.DuplicateNode) bool { return s.Foreign }

// Three of four are left in both schedules, and the one with the longest log is a voter to some of them only.

func TestLeaderIsLostWhileItDemotes(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2, n3 := r.grownToThree()
		n4 := r.grow(n1, "n4")[0]
		r.advance(time.Second)
		r.beforeSteps(func(leader, _ string) {
			if leader == n1.address {
				r.cut(n1, n2, n3)
			}
		})
		decided := make(chan error, 1)
		go func() { decided <- n2.members().Assign(r.Context(), n4.id, roster.NonVoter, false) }()
		r.awaitConfiguration(n1, "n1 n2 n3 (n4)")
		r.kill(n1)
		r.awaitConfiguration(n2, "n1 n2 n3 (n4)")
		<-decided // its answer may have gone with the leader
	})
}

func TestLeaderIsLostAfterAPromotionThatOneHasMissed(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2, n3 := r.grownToThree()
		r.cut(n1, n3)
		n4 := r.grow(n1, "n4")[0]
		r.write(n4)
		r.cut(n1, n2)
		if r.tryWrite(n1, 100*time.Millisecond) == nil || n4.status().LastLog <= n2.status().LastLog {
			r.Fatal("the write is not on the new voter alone")
		}
		r.kill(n1)
		r.write(n3)
	})
}
