package simulation

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/membership/join"
	"meridian/cluster/membership/roster"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storetest/memdir"
)

// A second node joins a region of one. It stays a non-voter, so the first node can still write while it is down. After a
// third has joined, both become voters, but only once they have kept up with the log for ten seconds.
func TestRegionOfOneIsJoinedByAHostThatRebootsAndByAThird(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1 := r.nodes[0]
		n2 := r.joinAndStart(r.newHost("n2"), r.token(n1))
		r.advance(severalElections)
		r.kill(n2)
		r.restart(n1)
		r.write(n1)
		r.start(n2)
		n3 := r.joinAndStart(r.newHost("n3"), r.token(n2)) // A non-voter can issue tokens too.
		r.advance(9 * time.Second)
		if got := n1.configuration(); got != "n1 (n2) (n3)" {
			r.Fatalf("after 9 s, the configuration is %s; want n2 and n3 still non-voters", got)
		}
		r.awaitConfiguration(n3, "n1 n2 n3")

		// n1 began its term as the only voter. From now on it needs a quorum to confirm that it still leads.
		r.cut(n1, n2, n3)
		linearizable := node.ReadOptions{Linearizable: true}
		if n1.open.Load().ReadWith(r.Context(), linearizable, func(*store.View) error { return nil }) == nil {
			r.Error("a linearizable read succeeded on the isolated leader")
		}
		r.write(n2)
	})
}

// The first node's disk is rolled back to when it was the only voter, so it can elect itself. It must exit once it
// learns that the region has grown.
func TestFirstNodeGoesBackToWhenItWasTheOnlyVoter(t *testing.T) {
	t.Parallel()
	awaitExit := func(r *region, n *simNode) {
		r.await("it ends", func() bool {
			return errors.Is(n.exitError(), node.ErrOutgrown) || errors.Is(n.exitError(), node.ErrForked)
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
			awaitExit(r, n1)
		})
	})
	for _, writes := range []int{0, 30} { // With 30 writes, n1's log grows past the index at which n2 and n3 joined.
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
				// Stop checking the keys that n1 has created in isolation, because they are expected to be lost.
				r.keys = r.keys[:1]
				r.unblock(n1, n2, n3)
				time.Sleep(5 * time.Second)
				// If n1 has made no writes in isolation, it does not have to exit. It may have heard from the real
				// leader first, and caught up.
				if writes > 0 || n1.exitError() != nil {
					awaitExit(r, n1)
				}
			})
		})
	}
}

// The first node compacts its log when it stops, so a node that joins afterwards needs a snapshot.
func TestJoinerGetsASnapshot(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1 := r.nodes[0]
		n1.configure = func(c *node.Config) { c.Timing.TrailingLogs = 1 }
		r.restart(n1)
		r.write(n1)
		r.stop(n1)
		r.start(n1)
		r.grow(n1, "n2")
		if !strings.Contains(r.log(), "Installed remote snapshot") {
			r.Error("the joiner got no snapshot")
		}
	})
}

func TestInvalidJoinsAreRejectedWithTheirReason(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2 := r.nodes[0], r.newHost("n2")
		token := r.token(n1)
		wantRejected := func(n *simNode, token join.Token, words string, edits ...func(*join.Request)) {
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
			wantRejected(n2, token, words, edit)
		}

		// Altered tokens are rejected, and so is a join while the network is blocked in either direction.
		guessed, foreign := token, token
		guessed.Secret[0]++
		foreign.Authority[0]++
		wantRejected(n2, guessed, "unknown token")
		wantRejected(n2, foreign, "belongs to a different region")
		r.block(n1, n2)
		wantRejected(n2, token, "n1 cannot reach this host at n2:1")
		r.block(n2, n1)
		wantRejected(n2, token, "cannot reach the member at n1:1")
		r.unblock(n1, n2)

		// The rejected attempts have not used up the token.
		r.joinAndStart(n2, token, func(q *join.Request) { q.Time = q.Time.Add(5 * time.Minute) })
		wantRejected(r.newHost("n3"), token, "used up by n2")

		// A node that has been a member cannot rejoin with the same token, nor start with an empty disk.
		r.advance(time.Second)
		r.kill(n2)
		wantRejected(n2, token, "has already used the token")
		wiped := r.copyOf(n2)
		wiped.dir = memdir.New(r.T)
		r.start(wiped)
		if !errors.Is(wiped.exitError(), node.ErrNoLog) {
			r.Errorf("a node without its disk: %v; want node.ErrNoLog", wiped.exitError())
		}
	})
}

// A host abandons its join twice: after the request, and after writing its data directory. A third attempt with the
// same token must succeed. A second host joins but never starts, and must be removed when its token expires.
func TestJoinerIsKilledAtEachStep(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2, lost := r.nodes[0], r.newHost("n2"), r.newHost("lost")
		token := r.token(n1)
		for _, written := range []bool{false, true} {
			response, err := r.requestJoin(n2, token)
			r.must(err)
			if written {
				r.must(node.PrepareJoin(n2.config(), response))
			}
			r.restart(n1)
			r.awaitService(n1)
		}
		r.joinAndStart(n2, token)
		r.restart(n2)

		// When its token expires, a joiner that has never started is removed. n2, which is merely down, stays a member.
		token = r.token(n1)
		response, err := r.requestJoin(lost, token)
		r.must(err)
		r.must(node.PrepareJoin(lost.config(), response))
		r.advance(2 * time.Second)
		r.kill(n1, n2)
		time.Sleep(roster.TokenLifetime - 10*time.Second)
		r.start(n1)
		r.advance(7 * time.Second)
		if got := n1.configuration(); got != "n1 (n2) (lost)" {
			r.Fatalf("just before the token expires, the configuration is %s; want n2 and lost as non-voters", got)
		}
		r.awaitConfiguration(n1, "n1 (n2)")
		_, err = r.requestJoin(lost, token)
		r.checkRejected(err, "the token has expired")
		r.start(lost)
		r.awaitRemoval(lost)
	})
}

// The new host n4 replaces the dead n3, which must be removed before n4 is added. Then n5 replaces the running leader
// n1. That node must stay until n5 is a voter, and then hand over leadership and exit.
func TestReplacingADeadNodeAndThenTheLeader(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2, n3 := r.grownToThree()
		r.write(n3)
		r.forget(n3)
		err := n2.members().Assign(r.Context(), n1.id, roster.Leaving, false)
		r.checkRejected(err, "1 of 2 voters would be up, and a quorum is 2: n3 does not respond")
		n4, token := r.newHost("n4"), r.token(n2)
		n4.address = n3.address
		_, err = r.requestJoin(n4, token)
		r.checkRejected(err, "pass --replace n3")
		r.joinAndStart(n4, token, replacing(n3))
		r.awaitConfiguration(n2, "n1 n2 n4")
		r.checkLastSteps("demote n3, remove n3, add n4, promote n4")

		r.joinAndStart(r.newHost("n5"), r.token(n4), replacing(n1)) // n1 is the leader.
		r.await("n1 is not ready", func() bool { return slices.Contains(n1.status().Refuses, protocol.NotReadyRemoved) })
		if err := r.tryWrite(n1, awaitTimeout); !errors.Is(err, node.ErrStopped) {
			r.Errorf("a write at a node that leaves: %v; want node.ErrStopped", err)
		}
		r.checkNoLostWrites(n1)
		r.awaitRemoval(n1)
		r.checkLastSteps("add n5, promote n5, hand over n2, demote n1, remove n1")
	})
}

// Node n3 is cut off while it is being removed, and leadership then moves to n2. The removal must wait until n3's read
// lease has expired. Otherwise n2, which knows nothing of n3, would acknowledge a write while n3 still serves stale
// reads. The call of r.advance fails the test if that happens.
func TestRemovedWhileCutOff(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2, n3 := r.grownToThree()
		r.advance(3 * time.Second) // Let all nodes get full-length read leases, and let background writes finish.
		r.beforeSteps(func(_, step string) {
			if step == "demote" {
				r.cut(n3, n1, n2)
			}
		})
		// Like every write, the Assign below returns only once the isolated node's read lease has expired.
		decided := make(chan error, 1)
		go func() { decided <- n2.members().Assign(r.Context(), n3.id, roster.Leaving, false) }()
		r.awaitConfiguration(n2, "n1 n2")
		_, err := n2.members().TransferLeader(r.Context(), n2.id, false)
		r.must(err)
		r.write(n2)
		r.advance(5 * time.Second)
		r.must(<-decided)
		term := n2.status().Term
		r.unblock(n3, n1, n2)
		r.awaitRemoval(n3)
		if n2.status().Term != term {
			r.Error("the removed node has caused an election")
		}
	})
}

// All nodes crash during each kind of membership change, when only the leader's log has the change. After the restart,
// the change must complete.
func TestPowerFailsAtEachStep(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1 := r.nodes[0]
		n2 := r.joinAndStart(r.newHost("n2"), r.token(n1))
		for _, change := range []struct {
			of         *simNode
			role       roster.Role
			step, want string
		}{
			{n2, roster.Voter, "promote", "n1 n2"},
			{n1, roster.NonVoter, "demote", "(n1) n2"},
			{n1, roster.Voter, "promote", "n1 n2"},
			{n2, roster.Leaving, "remove", "n1"},
		} {
			var hit atomic.Bool
			r.beforeSteps(func(_, step string) {
				if step == change.step && !hit.Swap(true) {
					r.cut(n1, n2)
				}
			})
			r.write(n1)
			r.write(n2)
			if err := n1.members().Assign(r.Context(), change.of.id, change.role, false); !errors.Is(err, node.ErrOutcomeUnknown) {
				r.must(err)
			}
			r.await(change.step, hit.Load)
			r.kill(n1, n2)
			r.unblock(n1, n2)
			r.start(n1, n2)
			r.awaitConfiguration(n1, change.want)
		}
		r.awaitRemoval(n2)
		r.checkRejected(n1.members().Assign(r.Context(), n1.id, roster.NonVoter, false), "n1 is the last voter")
	})
}

// While a node is down, two new nodes join, and both of the peers that it knows are removed. After the test's body, the
// function simulate starts that node again, and checks that it serves every write.
func TestNodeReturnsAfterAllItsPeersWereReplaced(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2, away := r.grownToThree()
		r.kill(away)
		n4 := r.grow(n1, "n4", "n5")[0]
		for _, n := range []*simNode{n2, n1} {
			r.assign(n4, n, roster.Leaving)
			r.awaitRemoval(n)
		}
		r.write(n4)
	})
}

// The only node listed in bootstrap.voters is wiped, so it bootstraps a new region with the same name. That node and
// its former peer must each report that the other belongs to a different cluster, and must stay apart.
func TestWipedFirstNodeFormsASeparateRegion(t *testing.T) {
	simulate(t, 1, func(r *region) {
		n1 := r.nodes[0]
		r.must(r.importCA(n1, r.externalCA()))
		n2 := r.joinAndStart(r.newHost("n2"), r.token(n1))
		own := r.save(n1)
		r.restore(n1, memdir.New(r.T))
		clear(r.leaders) // Forget the recorded leader of each term, because the new region's terms start again.
		r.start(n1)
		r.await("each node reports the other as foreign", func() bool {
			return slices.ContainsFunc(n1.status().Strays, foreign) && slices.ContainsFunc(n2.status().Strays, foreign)
		})
		if n2.exitError() != nil || n1.configuration() != "n1" {
			r.Errorf("n2 exited with %v, and n1 has the members %s; want n2 running and n1 alone",
				n2.exitError(), n1.configuration())
		}
		r.restore(n1, own)
	})
}

func foreign(s protocol.DuplicateNode) bool { return s.Foreign }

// The leader of four voters demotes n4, and dies when only n4 has received that log entry. So n4 has the longest log
// and considers itself a non-voter, while the others count it as a voter. The survivors must still elect a leader and
// complete the demotion.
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
		<-decided // Ignore the result of Assign, which may fail because the leader died.
	})
}

// Node n3 is cut off while n4 joins and becomes a voter, so n3 does not know n4. The leader then dies while n4 has the
// longest log. The three survivors must still elect a leader and accept a write.
func TestLeaderIsLostAfterAPromotionThatOneHasMissed(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2, n3 := r.grownToThree()
		r.cut(n1, n3)
		n4 := r.grow(n1, "n4")[0]
		r.write(n4)
		r.cut(n1, n2)
		if r.tryWrite(n1, 100*time.Millisecond) == nil || n4.status().LastLog <= n2.status().LastLog {
			r.Fatal("the set-up failed: the write must reach only the new voter")
		}
		r.kill(n1)
		r.write(n3)
	})
}
