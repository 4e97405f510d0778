package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/base/disk"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

const forever = 1000 * time.Hour

// slowSyncs makes each disk sync of the nodes take the given time, until the returned function is called or the test
// ends.
func (r *liveRegion) slowSyncs(took time.Duration, nodes ...int) (repair func()) {
	var releases []func()
	for _, i := range nodes {
		releases = append(releases, r.Node(i).SlowSyncs(took))
	}
	repair = func() {
		for _, release := range releases {
			release()
		}
	}
	r.t.Cleanup(repair)
	return repair
}

// hasSuccessor reports whether one of the original followers has become the leader and serves reads.
func (r *liveRegion) hasSuccessor() bool {
	return slices.ContainsFunc(r.followers, func(i int) bool {
		s := r.Node(i).Status()
		return s.Role == "leader" && len(s.Refuses) == 0
	})
}

func (r *liveRegion) wantSuccessor(limit time.Duration) {
	r.t.Helper()
	began := time.Now()
	for !r.hasSuccessor() {
		if time.Since(began) > limit {
			r.t.Fatalf("no follower leads and reads after %v, in term %d", limit, r.term(r.followers[0]))
		}
		time.Sleep(100 * time.Millisecond)
	}
	r.t.Logf("a successor reads after %v", time.Since(began))
}

// Disk syncs hang on a majority of the nodes, so writes cannot commit. No read may fail on any node, and exactly the
// stalled nodes must report a disk problem.
func TestReadsSurviveStalledSyncsOnEveryNode(t *testing.T) {
	tier.Slow(t)
	for name, victims := range map[string]func(r *liveRegion) []int{
		"both followers":            func(r *liveRegion) []int { return r.followers },
		"the leader and a follower": func(r *liveRegion) []int { return r.all()[:2] },
		"all nodes":                 (*liveRegion).all,
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := newLiveRegion(t, 3)
			r.wantService(allRecover, "small", r.all()...)
			repair := r.slowSyncs(forever, victims(r)...)
			r.repeat(func(ctx context.Context) error { return r.write(ctx, r.leader, "small") })
			stopReads := r.repeat(func(ctx context.Context) error {
				return errors.Join(r.read(ctx, 0), r.read(ctx, 1), r.read(ctx, 2))
			})
			time.Sleep(time.Duration(tier.Size(25, 125)) * time.Second)
			for _, i := range r.all() {
				problem := r.Node(i).Status().Disk.Problem
				if isStalled := slices.Contains(victims(r), i); isStalled != (problem != "") {
					t.Errorf("node %d reports the problem %q; want one: %v", i, problem, isStalled)
				}
			}
			repair()
			r.wantService(allRecover, "small", r.all()...)
			must.OK(t, stopReads())
		})
	}
}

// With Disk.StallLimit set to 10 s, a node whose syncs hang must exit with ErrNoWrites soon after that time, and not
// before.
func TestExplicitStallLimitEndsTheProcess(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newLiveRegion(t, 1, func(_ int, c *node.Config) { c.Disk.StallLimit = 10 * time.Second })
		r.slowSyncs(forever, 0)
		time.Sleep(10 * time.Second)
		must.OK(t, r.Exited(0))
		time.Sleep(4 * time.Second)
		if err := r.Exited(0); !errors.Is(err, disk.ErrNoWrites) {
			t.Errorf("the node exited with %v; want ErrNoWrites", err)
		}
	})
}

// The leader's syncs hang while no client writes. A follower must still take over, even if its own disk is slow.
func TestHungLeaderOfAnIdleRegionIsReplaced(t *testing.T) {
	for _, others := range []time.Duration{0, 500 * time.Millisecond} {
		runSimulated(t, fmt.Sprint("the others sync in ", others), func(t *testing.T) {
			r := newLiveRegion(t, 3)
			r.slowSyncs(others, r.followers...)
			r.slowSyncs(forever, r.leader)
			r.wantSuccessor(majorityWrites)
		})
	}
}

// The leader is killed or shut down while some followers' syncs take up to 500 ms, which slows their votes. A successor
// must serve reads within 30 seconds.
func TestSlowDisksElectALeader(t *testing.T) {
	tier.Slow(t)
	syncTimes := []time.Duration{500, 120, 50, 100, 200, 250, 350}[:tier.Size(1, 7)]
	for _, test := range []struct {
		name                  string
		nodes, slowFollowers  int
		graceful, suddenFault bool
	}{
		{name: "a kill", nodes: 3, slowFollowers: 2},
		{name: "a shutdown", nodes: 3, slowFollowers: 2, graceful: true},
		{name: "a kill as the fault begins", nodes: 3, slowFollowers: 2, suddenFault: true},
		{name: "one fast survivor", nodes: 3, slowFollowers: 1},
		{name: "five nodes", nodes: 5, slowFollowers: 4},
		{name: "two fast survivors of four", nodes: 5, slowFollowers: 2},
	} {
		for _, ms := range syncTimes {
			runSimulated(t, fmt.Sprint(test.name, "/", ms*time.Millisecond), func(t *testing.T) {
				if testing.Short() && test.nodes > 3 {
					t.Skip("five nodes are slow, and give the race detector nothing new")
				}
				r := newLiveRegion(t, test.nodes)
				r.slowSyncs(ms*time.Millisecond, r.followers[:test.slowFollowers]...)
				if !test.suddenFault {
					stop := r.repeat(func(ctx context.Context) error { return r.write(ctx, r.leader, "small") })
					time.Sleep(3 * time.Second)
					must.OK(t, stop())
				}
				if test.graceful {
					must.OK(t, r.Stop(r.leader))
				} else {
					r.Kill(r.leader)
				}
				r.wantSuccessor(30 * time.Second)
			})
		}
	}
}

func TestLeadershipIsTransferredOnSlowDisks(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newLiveRegion(t, 3)
		r.slowSyncs(500*time.Millisecond, r.all()...)
		must.OK(t, r.write(t.Context(), r.leader, "small"))
		must.OK(t, r.Node(r.leader).TransferTo(t.Context(), r.Node(r.followers[0])))
		r.wantSuccessor(15 * time.Second)
	})
}

func TestStalledVoterDeclinesATransfer(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newLiveRegion(t, 3)
		stalled := r.Node(r.followers[0])
		r.slowSyncs(forever, r.followers[0])
		waitFor(t, func() bool { return stalled.Status().Disk.Problem != "" })
		err := r.Node(r.leader).TransferTo(t.Context(), stalled)
		if err == nil || !strings.Contains(err.Error(), "its disk is stalled") {
			t.Errorf("the transfer ended with %v; want an error that names the disk", err)
		}
		must.OK(t, r.read(t.Context(), r.followers[0]))
	})
}
