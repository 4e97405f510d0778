package node_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/membership/roster"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

const (
	linkRecovery = 15 * time.Second // from the loss of a link until every node serves again
	observation  = 20 * time.Second // time enough for another move
)

// wantServing checks that the nodes have a lease now.
func (r *sitesRegion) wantServing(nodes ...int) {
	r.t.Helper()
	for _, i := range nodes {
		if refuses := r.Node(i).Status().Refuses; len(refuses) > 0 {
			r.t.Fatalf("%s does not serve: %v", nodeName(i), refuses)
		}
	}
}

// wantOneMove checks that after a fault all running nodes serve in time, under one of the successors, which stays.
func (r *sitesRegion) wantOneMove(successors ...int) {
	r.t.Helper()
	time.Sleep(linkRecovery)
	r.wantServing(slices.DeleteFunc(r.all(), func(i int) bool { return r.Node(i) == nil })...)
	leader := r.Leader()
	if !slices.Contains(successors, leader) {
		r.t.Fatalf("node %d leads, want one of %v", leader, successors)
	}
	time.Sleep(observation)
	r.wantLeader(leader, 1)
}

func (r *sitesRegion) wantNoMove() {
	r.t.Helper()
	time.Sleep(observation)
	r.wantLeader(0, 0)
}

func TestLostLinkMovesTheLeaderOnce(t *testing.T) {
	tier.Slow(t)
	for name, layout := range map[string]struct {
		sites      string
		roundTrips map[string]time.Duration
	}{
		"near":                      {"ABC", nearSites},
		"250 ms":                    {"ABC", farthestSites},
		"successor near the leader": {"AAC", farthestSites},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := newSitesRegion(t, layout.sites, layout.roundTrips)
			r.setCut(0, 2, true)
			r.wantOneMove(1)
		})
	}
	for name, ends := range map[string][2]int{"only to the leader": {2, 0}, "only from the leader": {0, 2}} {
		runSimulated(t, name, func(t *testing.T) {
			r := newSitesRegion(t, "ABC", farthestSites)
			r.route(ends[0], ends[1]).setCut(true)
			r.wantOneMove(1)
		})
	}
}

func TestLostLinkAmongMoreMembers(t *testing.T) {
	tier.Slow(t)
	runSimulated(t, "between two sites of two", func(t *testing.T) {
		r := newSitesRegion(t, "AABBC", worldSites)
		for _, link := range [][2]int{{0, 2}, {0, 3}, {1, 2}, {1, 3}} {
			r.setCut(link[0], link[1], true)
		}
		r.wantOneMove(4)
	})
	runSimulated(t, "while a member is down", func(t *testing.T) {
		r := newSitesRegion(t, "AABBC", worldSites)
		r.Kill(3)
		r.Cut(3)
		r.setCut(0, 4, true)
		r.setCut(1, 4, true)
		r.wantOneMove(2)
	})
	runSimulated(t, "to a non-voter", func(t *testing.T) {
		r := newSitesRegion(t, "ABBC", worldSites)
		r.demote(3)
		r.setCut(0, 3, true)
		r.setCut(1, 3, true)
		r.wantOneMove(2)
	})
	runSimulated(t, "the nearest voter has a one-way loss", func(t *testing.T) {
		r := newSitesRegion(t, "AABBC", worldSites)
		r.setCut(0, 4, true)
		r.route(4, 1).setCut(true)
		r.wantOneMove(2, 3)
	})
}

// Only node 1 reaches both others, which all look healthy. Without it, they could elect no leader.
func TestOnlyVoterThatReachesAQuorumCannotBeRemoved(t *testing.T) {
	tier.Slow(t)
	runSimulated(t, "ABC", func(t *testing.T) {
		r := newSitesRegion(t, "ABC", nearSites)
		r.setCut(0, 2, true)
		r.wantOneMove(1)
		for _, through := range r.all() {
			m := r.Node(through).Membership()
			for change, err := range map[string]error{
				"demotion":   m.Assign(t.Context(), nodeName(1), roster.NonVoter, false),
				"removal":    m.Assign(t.Context(), nodeName(1), roster.Leaving, false),
				"revocation": m.Revoke(t.Context(), nodeName(1), false, true),
			} {
				if err == nil || !strings.Contains(err.Error(), "has lost its link") {
					t.Errorf("the %s through node %d returned %v, want a rejection that names the link", change, through, err)
				}
			}
		}
		must.OK(t, r.Node(1).Membership().Assign(t.Context(), nodeName(2), roster.NonVoter, true))
	})
}

func TestLeaderStaysIfNoVoterWouldDoBetter(t *testing.T) {
	tier.Slow(t)
	runSimulated(t, "a member is down", func(t *testing.T) {
		r := newSitesRegion(t, "ABC", worldSites)
		r.Kill(2)
		r.wantNoMove()
		must.OK(t, r.Start(2))
		r.wantNoMove()
	})
	runSimulated(t, "the link between the followers is lost", func(t *testing.T) {
		r := newSitesRegion(t, "ABC", worldSites)
		r.setCut(1, 2, true)
		r.wantNoMove()
		r.wantServing(r.all()...)
	})
	runSimulated(t, "every voter has a bad link", func(t *testing.T) {
		r := newSitesRegion(t, "AABBC", worldSites)
		for _, link := range [][2]int{{0, 4}, {1, 2}, {1, 3}} {
			r.setCut(link[0], link[1], true)
		}
		r.wantNoMove()
	})
	runSimulated(t, "a site comes and goes", func(t *testing.T) {
		r := newSitesRegion(t, "ABC", worldSites)
		for seconds := range 16 {
			r.setCut(0, 2, seconds%2 == 0)
			r.setCut(1, 2, seconds%2 == 0)
			time.Sleep(time.Duration(1+seconds/2) * time.Second)
		}
		r.wantNoMove()
	})
	runSimulated(t, "the other voter's disk is nearly full", func(t *testing.T) {
		var isLow atomic.Bool
		r := newSitesRegion(t, "ABC", nearSites, func(i int, c *node.Config) {
			c.Disk.Free = func(string) (uint64, error) {
				if i == 1 && isLow.Load() {
					return c.Disk.MinFree - 1, nil
				}
				return 1 << 40, nil
			}
		})
		isLow.Store(true)
		time.Sleep(linkRecovery)
		r.setCut(0, 2, true)
		r.wantNoMove()
	})
	runSimulated(t, "the other voter fails AskToLead", func(t *testing.T) {
		r := newSitesRegion(t, "ABC", nearSites)
		r.DropLarge(1, clustertest.Sent)
		r.setCut(0, 2, true)
		r.wantNoMove()
	})
}

func TestFlappingLinksMoveTheLeaderOnce(t *testing.T) {
	tier.Slow(t)
	runSimulated(t, "one link", func(t *testing.T) {
		r := newSitesRegion(t, "ABC", worldSites)
		for turn := range 10 {
			r.setCut(0, 2, turn%2 == 0)
			time.Sleep(linkRecovery)
		}
		r.wantLeader(1, 1)
	})
	runSimulated(t, "two links in turn", func(t *testing.T) {
		r := newSitesRegion(t, "ABC", worldSites)
		for turn := range 10 {
			r.setCut(0, 2, turn%2 == 0)
			r.setCut(1, 2, turn%2 == 1)
			time.Sleep(linkRecovery)
		}
		r.wantLeader(1, 1)

		// The first link now stays up, so the first leader is the better one again.
		time.Sleep(time.Minute)
		r.wantLeader(0, 2)
		r.wantServing(r.all()...)
	})
}

func TestStatusIsRelayedAroundALostLink(t *testing.T) {
	tier.Slow(t)
	clustertest.Simulate(t, func(t *testing.T) {
		r := newSitesRegion(t, "ABC", farthestSites)
		r.setCut(1, 2, true)
		time.Sleep(5 * time.Second)
		members, err := r.Node(1).Members(t.Context())
		must.OK(t, err)
		if m := members[2]; m.Error == "" || m.Status == nil || m.Status.Links["n2"] != protocol.LinkLost {
			t.Errorf("n2 reports %+v, want an error, and the status of n3 with its lost link", m)
		}
		if got := members[0].Status.Leading.RoundTrips["n3"]; got.Round(10*time.Millisecond) != 250*time.Millisecond {
			t.Errorf("the leader's round trip to n3 is %v, want 250ms", got)
		}
		view, err := r.Node(1).Membership().View(t.Context())
		must.OK(t, err)
		if view.Member("n3").Silent {
			t.Error("n2 regards n3 as down")
		}
	})
}

func TestFarLeaderHandsOver(t *testing.T) {
	tier.Slow(t)
	runSimulated(t, "on request, during writes", func(t *testing.T) {
		r := newSitesRegion(t, "ABC", farthestSites)
		stop := r.repeat(func(ctx context.Context) error { return r.write(ctx, 0, "text") })
		for i, next := range []int{1, 2, 0} {
			time.Sleep(5 * time.Second)
			r.lead(next)
			r.wantLeader(next, uint64(i+1))
		}
		must.OK(t, stop())
	})
	runSimulated(t, "at a graceful stop", func(t *testing.T) {
		r := newSitesRegion(t, "ABC", farthestSites)
		stop := r.repeat(func(ctx context.Context) error { return r.read(ctx, 2) })
		must.OK(t, r.Stop(0))
		if r.Node(1).Status().Role != "leader" && r.Node(2).Status().Role != "leader" {
			t.Error("no node leads after the stop")
		}
		time.Sleep(linkRecovery)
		r.wantLeader(r.Leader(), 1)
		must.OK(t, stop())
	})
}

// demote makes a node a non-voter.
func (r *sitesRegion) demote(i int) {
	r.t.Helper()
	must.OK(r.t, r.Node(0).Membership().Assign(r.t.Context(), nodeName(i), roster.NonVoter, false))
	time.Sleep(linkRecovery)
	if peer := r.Node(0).Status().Peers[i]; peer.Voter {
		r.t.Fatalf("%s still votes", peer.ID)
	}
}
