package node_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/node/settings"
	"meridian/crypto"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// The time limits within which a region must be available again.
const (
	majorityWrites = 30 * time.Second // from the start of a fault until a healthy majority accepts writes
	allRecover     = 15 * time.Second // from the end of a fault until every node reads and writes
)

// largeText makes a write larger than a packet.
var largeText = strings.Repeat("x", 2*clustertest.MaxPacket)

// liveRegion is a simulated region with the default timeouts and one key.
type liveRegion struct {
	*clustertest.Cluster
	t         *testing.T
	key       crypto.KeyID
	leader    int // the index of the node that led when the test began
	followers []int
}

func newLiveRegion(t *testing.T, nodes int, changes ...func(i int, c *node.Config)) *liveRegion {
	t.Helper()
	configure := func(i int, c *node.Config) {
		c.Timing = settings.Timing{}
		for _, change := range changes {
			change(i, c)
		}
	}
	r := &liveRegion{t: t, Cluster: clustertest.New(t, clustertest.Options{Nodes: nodes, Configure: configure})}
	var err error
	r.key, err = clustertest.CreateKey(t.Context(), r.Node(0), regionName)
	must.OK(t, err)
	r.leader = r.Leader()
	for i := range nodes {
		if i != r.leader {
			r.followers = append(r.followers, i)
		}
	}
	return r
}

func (r *liveRegion) write(ctx context.Context, i int, text string) error {
	return clustertest.ResultError(r.Node(i).Propose(ctx, clustertest.Describe(r.key, text)))
}

func (r *liveRegion) read(ctx context.Context, i int) error {
	_, err := stateOf(ctx, r.Cluster, i, r.key)
	return err
}

// repeat calls f ten times a second until stop is called, which returns the errors of f.
func (r *liveRegion) repeat(f func(context.Context) error) (stop func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	var errs []error
	var running sync.WaitGroup
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			if err := f(ctx); ctx.Err() == nil {
				errs = append(errs, err)
			}
		}
	})
	stop = func() error {
		cancel()
		running.Wait()
		return errors.Join(errs...)
	}
	r.t.Cleanup(func() { _ = stop() })
	return stop
}

// wantService fails the test unless a write and a read succeed through each of the nodes within the time limit. The
// write sets the key's description to the given text.
func (r *liveRegion) wantService(limit time.Duration, text string, nodes ...int) {
	r.t.Helper()
	ctx := within(r.t, limit)
	for _, i := range nodes {
		for {
			err := errors.Join(r.write(ctx, i, text), r.read(ctx, i))
			if err == nil {
				break
			}
			if ctx.Err() != nil {
				r.t.Fatalf("node %d does not serve within %v: %v", i, limit, err)
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func (r *liveRegion) all() []int { return append([]int{r.leader}, r.followers...) }

func (r *liveRegion) term(i int) uint64 { return r.Node(i).Status().Term }

// leaderFaults are faults with which a leader cannot commit writes, although its heartbeats still reach the followers.
var leaderFaults = map[string]func(r *liveRegion, i int) (repair func()){
	"slow disk":  func(r *liveRegion, i int) func() { return r.Node(i).SlowDisk(6 * time.Second) },
	"slow log":   func(r *liveRegion, i int) func() { return r.Node(i).SlowCalls("raft log: append", 3*time.Second) },
	"slow state": func(r *liveRegion, i int) func() { return r.Node(i).SlowCalls("state", 3*time.Second) },
	"large packets from it are lost": func(r *liveRegion, i int) func() {
		r.DropLarge(i, clustertest.Sent)
		return func() { r.DropLarge(i, 0) }
	},
	"large packets to it are lost": func(r *liveRegion, i int) func() {
		r.DropLarge(i, clustertest.Received)
		return func() { r.DropLarge(i, 0) }
	},
}

// The leader keeps sending heartbeats, but cannot commit. It must step down without failing reads on a follower, and
// the other nodes must accept writes. It must not lead again, even by a transfer, until its fault is repaired.
func TestStalledLeaderStepsDownAndStaysDown(t *testing.T) {
	tier.Slow(t)
	for name, inject := range leaderFaults {
		runSimulated(t, name, func(t *testing.T) {
			r := newLiveRegion(t, 3)
			old := r.Node(r.leader)
			repair := inject(r, r.leader)
			defer repair()
			first := r.followers[0]
			stopWrites := r.repeat(func(ctx context.Context) error { return r.write(ctx, first, largeText) })
			stopReads := r.repeat(func(ctx context.Context) error { return r.read(ctx, r.followers[1]) })
			began := time.Now()
			waitFor(t, func() bool { return old.Status().CannotLead != "" })
			r.wantService(majorityWrites-time.Since(began), largeText, r.followers...)
			if err := stopReads(); err != nil {
				t.Errorf("reads on a follower failed during the step-down: %v", err)
			}

			// While the fault lasts, the node must not lead again.
			time.Sleep(15 * time.Second)
			successor := r.Leader()
			if successor == r.leader {
				t.Fatal("the node leads again while its fault lasts")
			}
			if err := r.Node(successor).TransferTo(t.Context(), old); err == nil {
				t.Error("the node accepted a transfer while its fault lasts")
			}
			next, err := r.Node(successor).Membership().TransferLeader(t.Context(), "", true)
			if err != nil || next == old.Status().NodeID {
				t.Errorf("a transfer to any voter would choose %q, %v; want the healthy follower", next, err)
			}
			r.wantService(settings.DefaultTiming().Hold, largeText, r.followers...)

			// Once its fault is repaired, the former leader accepts a transfer of leadership.
			_ = stopWrites() // Ignore the errors: some writes failed before the leader stepped down.
			repair()
			r.wantService(allRecover, largeText, r.all()...)
			waitFor(t, func() bool { return old.Status().CannotLead == "" })
			must.OK(t, r.Node(r.Leader()).TransferTo(t.Context(), old))
		})
	}
}

// One of five voters is down, and the leader's large packets are lost. The three healthy followers are the smallest
// possible majority, and must elect a new leader and accept large writes.
func TestStalledLeaderOfFiveStepsDownWithAVoterDown(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newLiveRegion(t, 5)
		r.Kill(r.followers[0])
		r.DropLarge(r.leader, clustertest.Sent)
		r.wantService(majorityWrites, largeText, r.followers[1:]...)
	})
}

// A leader steps down because its large packets are lost, and its successor is then killed six times. In each election
// the faulty node must vote promptly, because the quorum needs it, but it must not win. Its log is up to date, so only
// its delay in campaigning keeps it from winning.
func TestNodeThatSteppedDownVotesButCampaignsLate(t *testing.T) {
	tier.Slow(t)
	clustertest.Simulate(t, func(t *testing.T) {
		r := newLiveRegion(t, 3)
		r.DropLarge(r.leader, clustertest.Sent)
		r.wantService(majorityWrites, largeText, r.followers...)
		for range 6 {
			successor := r.Leader()
			r.Kill(successor)
			killed := time.Now()
			if r.Leader() == r.leader {
				t.Fatal("the node with the fault was elected")
			}
			if took := time.Since(killed); took > 3*time.Second {
				t.Errorf("the election took %v; want the node with the fault to vote as soon as any other", took)
			}
			must.OK(t, r.Start(successor))
			r.wantService(allRecover, "small", r.followers...)
		}
	})
}

// A leader steps down because its disk is slow. The disk is so slow that the node checks its own health a second time
// before it learns of its successor. That second check must not trigger another election.
func TestDeposedLeaderCausesNoSecondElection(t *testing.T) {
	tier.Slow(t)
	clustertest.Simulate(t, func(t *testing.T) {
		r := newLiveRegion(t, 3)
		term := r.term(r.leader)
		t.Cleanup(r.Node(r.leader).SlowDisk(20 * time.Second))
		r.wantService(majorityWrites, "small", r.followers...)
		time.Sleep(15 * time.Second)
		if got := r.term(r.followers[0]); got != term+1 {
			t.Errorf("the term rose from %d to %d; want one election", term, got)
		}
	})
}

// A stalled leader does not step down if no healthy majority could replace it. A successor could not commit its first
// entry, so reads would fail as well as writes.
func TestLeaderStaysWithoutAHealthyMajority(t *testing.T) {
	tier.Slow(t)
	slow := func(r *liveRegion, nodes ...int) {
		for _, i := range nodes {
			r.t.Cleanup(r.Node(i).SlowDisk(6 * time.Second))
		}
	}
	for name, inject := range map[string]func(r *liveRegion){
		"both followers hang": func(r *liveRegion) {
			for _, i := range r.followers {
				r.t.Cleanup(r.Node(i).HangDisk())
			}
		},
		"both followers are slow":            func(r *liveRegion) { slow(r, r.followers...) },
		"all are slow":                       func(r *liveRegion) { slow(r, r.all()...) },
		"the leader and a follower are slow": func(r *liveRegion) { slow(r, r.leader, r.followers[0]) },
		"the leader is slow and a follower is down": func(r *liveRegion) {
			slow(r, r.leader)
			r.Kill(r.followers[0])
		},
		"no large packets pass to or from one follower, and the leader is slow": func(r *liveRegion) {
			slow(r, r.leader)
			r.DropLarge(r.followers[0], clustertest.Sent|clustertest.Received)
		},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := newLiveRegion(t, 3)
			term := r.term(r.leader)
			inject(r)
			stopWrites := r.repeat(func(ctx context.Context) error { return r.write(ctx, r.leader, "small") })
			stopReads := r.repeat(func(ctx context.Context) error { return r.read(ctx, r.leader) })
			time.Sleep(25 * time.Second)
			if err := stopReads(); err != nil {
				t.Errorf("reads failed: %v", err)
			}
			// Check that the fault had an effect. Writes may only have stalled instead of failing, because a write that
			// waits for just one slow disk sync still ends before its timeout.
			leading := r.Node(r.leader).Status().Leading
			if stopWrites() == nil && (leading == nil || !leading.IsStalled()) {
				t.Error("no write failed or stalled, so the fault proves nothing")
			}
			if got := r.term(r.leader); got != term {
				t.Errorf("the term rose from %d to %d; want no election", term, got)
			}
		})
	}
}

// The leader's disk hangs three times for just under three seconds. No write may fail, and the leader must keep its
// term.
func TestShortStallCausesNoElection(t *testing.T) {
	tier.Slow(t)
	clustertest.Simulate(t, func(t *testing.T) {
		r := newLiveRegion(t, 3)
		term := r.term(r.leader)
		stopWrites := r.repeat(func(ctx context.Context) error { return r.write(ctx, r.leader, "small") })
		for range 3 {
			release := r.Node(r.leader).HangDisk()
			time.Sleep(2900 * time.Millisecond)
			release()
			time.Sleep(10 * time.Second)
		}
		must.OK(t, stopWrites())
		if got := r.term(r.leader); got != term {
			t.Errorf("the term rose from %d to %d; want no election", term, got)
		}
	})
}

// A restarted follower needs log entries or a snapshot, but large packets to it are lost for 12 seconds. Once they pass
// again, it must catch up and serve in time.
func TestFollowerCatchesUpOnceLargePacketsPass(t *testing.T) {
	for name, trailingLogs := range map[string]uint64{"entries": 100, "a snapshot": 1} {
		runSimulated(t, name, func(t *testing.T) {
			r := newLiveRegion(t, 3, func(_ int, c *node.Config) { c.Timing.TrailingLogs = trailingLogs })
			victim := r.followers[0]
			r.Kill(victim)
			for range 3 {
				r.wantService(majorityWrites, largeText, r.leader)
			}
			must.OK(t, r.Node(r.leader).TakeSnapshot())
			// Leadership moves away and back, so that the leader starts replicating to the follower afresh.
			must.OK(t, r.Node(r.leader).TransferTo(t.Context(), r.Node(r.followers[1])))
			r.wantService(majorityWrites, largeText, r.leader)
			must.OK(t, r.Node(r.followers[1]).TransferTo(t.Context(), r.Node(r.leader)))
			r.DropLarge(victim, clustertest.Received)
			must.OK(t, r.Start(victim))
			time.Sleep(12 * time.Second)
			r.DropLarge(victim, 0)
			r.wantService(allRecover, largeText, victim)
		})
	}
}

// Established connections silently stop carrying data, while new ones work. After twice the length of a read lease,
// every node must serve reads again. It then gets the same amount of time to accept a write.
func TestDeadConnectionsAreReplaced(t *testing.T) {
	for name, victims := range map[string]func(r *liveRegion) []int{
		"of all nodes":  (*liveRegion).all,
		"of the leader": func(r *liveRegion) []int { return []int{r.leader} },
		"of a follower": func(r *liveRegion) []int { return r.followers[:1] },
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := newLiveRegion(t, 3)
			for _, i := range r.all() { // Each node leads once, so that it has pooled streams to every other node.
				if r.Leader() != i {
					must.OK(t, r.Node(r.Leader()).TransferTo(t.Context(), r.Node(i)))
				}
				r.wantService(allRecover, "small", r.all()...)
			}
			// The last node of that loop now leads.
			r.leader, r.followers[1] = r.followers[1], r.leader
			for _, i := range victims(r) {
				r.DropConnections(i)
			}
			twoLeases := 2 * settings.DefaultTiming().Lease
			time.Sleep(twoLeases)
			for _, i := range r.all() {
				if err := r.read(within(t, 100*time.Millisecond), i); err != nil {
					t.Errorf("node %d does not read after two leases: %v", i, err)
				}
			}
			r.wantService(twoLeases, "small", r.all()...)
		})
	}
}

// hashicorp/raft has a bug: a second leadership transfer to a dead node blocks forever, and the leader then rejects
// writes in all its later terms. This tests the workaround.
func TestFailedTransfersDoNotBlockTheLeader(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newLiveRegion(t, 3)
		leader := r.Node(r.leader)
		dead := r.Node(r.followers[0])
		r.Kill(r.followers[0])
		must.OK(t, r.write(t.Context(), r.leader, "the dead node lacks this"))
		for attempt := range 4 {
			if err := leader.TransferTo(within(t, 5*time.Second), dead); err == nil {
				t.Fatal("a transfer to a dead node succeeded")
			}
			r.wantService(time.Second, fmt.Sprint(attempt), r.leader, r.followers[1])
		}
		must.OK(t, leader.TransferTo(t.Context(), r.Node(r.followers[1])))
		r.wantService(allRecover, "small", r.followers[1])
		must.OK(t, r.Node(r.followers[1]).TransferTo(t.Context(), leader))
		r.wantService(allRecover, "small", r.leader)
	})
}

// The leader shuts down while one voter is unreachable. In an idle region that voter's log is as long as the others',
// so Raft alone might choose it. The leader must pick one that responds, so that no election timeout passes.
func TestShutdownTransfersToAVoterThatResponds(t *testing.T) {
	for dead := range 2 {
		runSimulated(t, fmt.Sprint(dead), func(t *testing.T) {
			r := newLiveRegion(t, 5)
			r.Cut(r.followers[dead])
			time.Sleep(time.Second)
			began := time.Now()
			must.OK(t, r.Stop(r.leader))
			r.Leader()
			if took := time.Since(began); took >= settings.DefaultTiming().Heartbeat {
				t.Errorf("the next leader was elected after %v; want no election timeout", took)
			}
		})
	}
}

// The leader and one follower can open connections, but no node can connect to them. Within ten seconds, another node
// must lead and serve reads.
func TestUnreachableLeaderOfFivePicksAReachableSuccessor(t *testing.T) {
	for neighbor := range tier.Size(1, 4) {
		runSimulated(t, fmt.Sprint(neighbor), func(t *testing.T) {
			r := newLiveRegion(t, 5)
			r.BlockInbound(r.leader)
			r.BlockInbound(r.followers[neighbor])
			r.wantSuccessor(10 * time.Second)
		})
	}
}

// The leader and one follower are in a part of the network (a site) that rejects all calls from outside. These two can
// still call each other and all other nodes. Within ten seconds, a node outside the site must lead and serve reads.
func TestLeaderOfAClosedSitePicksASuccessorOutside(t *testing.T) {
	for neighbor := range tier.Size(2, 4) {
		runSimulated(t, fmt.Sprint(neighbor), func(t *testing.T) {
			var site sync.Map
			r := newLiveRegion(t, 5, func(_ int, c *node.Config) {
				c.Transport.Admit = func(sender, _ string) error {
					_, toSite := site.Load(c.NodeID)
					_, fromSite := site.Load(sender)
					if toSite && !fromSite {
						return status.Error(codes.Unavailable, "the site is closed")
					}
					return nil
				}
			})
			site.Store(r.Node(r.leader).Status().NodeID, true)
			site.Store(r.Node(r.followers[neighbor]).Status().NodeID, true)
			r.wantSuccessor(10 * time.Second)
		})
	}
}
