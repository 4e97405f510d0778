package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/node/settings"
	"meridian/store"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// newMixedRegion returns a region with one node for each heartbeat timeout. The first node leads.
func newMixedRegion(t *testing.T, heartbeats ...time.Duration) *liveRegion {
	t.Helper()
	r := newLiveRegion(t, len(heartbeats), func(i int, c *node.Config) { c.Timing.Heartbeat = heartbeats[i] })
	r.makeFirstNodeLead()
	return r
}

// makeFirstNodeLead transfers leadership to node 0, and waits until every node serves under it.
func (r *liveRegion) makeFirstNodeLead() {
	r.t.Helper()
	if leader := r.Leader(); leader != 0 {
		must.OK(r.t, r.Node(leader).TransferTo(r.t.Context(), r.Node(0)))
	}
	r.leader = 0
	for i := range r.followers {
		r.followers[i] = i + 1
	}
	r.wantService(allRecover, "small", r.all()...)
	time.Sleep(settings.CommonLease) // Wait until the read leases that the former leader granted have expired.
}

// readWithin reads on each of the nodes. It returns an error if a read fails, or if all together exceed the time limit.
func (r *liveRegion) readWithin(ctx context.Context, limit time.Duration, nodes ...int) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for _, i := range nodes {
		if err := r.read(ctx, i); err != nil {
			return fmt.Errorf("node %d does not read within %v: %w", i, limit, err)
		}
	}
	return nil
}

// A lease lasts four heartbeat timeouts, but at most 2 s, unless Timing.Lease sets its length explicitly.
func TestLeaseLengthFollowsTheTiming(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		timing settings.Timing
		want   time.Duration
	}{
		"just below the default":   {settings.Timing{Heartbeat: 499 * ms}, 1996 * ms},
		"just above the default":   {settings.Timing{Heartbeat: 501 * ms}, 2000 * ms},
		"a long heartbeat timeout": {settings.Timing{Heartbeat: 10_000 * ms}, 2000 * ms},
		"rare renewals":            {settings.Timing{Heartbeat: 2000 * ms, LeaseRenewal: 1000 * ms}, 2000 * ms},
		"a program's own lease":    {settings.Timing{Heartbeat: 1000 * ms, Lease: 4000 * ms}, 4000 * ms},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := newLiveRegion(t, 1, func(_ int, cfg *node.Config) { cfg.Timing = c.timing })
			if got := r.Node(0).Status().Lease; got != c.want {
				t.Errorf("status reports a lease of %v, want %v", got, c.want)
			}
		})
	}
}

// Validate must reject an explicit Timing.Lease that could expire during an election, because it is too short for the
// heartbeat timeout or is renewed too rarely.
func TestProgramsOwnLeaseMustOutlastAnElection(t *testing.T) {
	for name, timing := range map[string]settings.Timing{
		"a short lease": {Heartbeat: time.Second, Lease: 3 * time.Second},
		"rare renewals": {Lease: settings.CommonLease, LeaseRenewal: 251 * time.Millisecond},
	} {
		c := node.Config{Timing: timing}
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "expire during an election") {
			t.Errorf("%s: Validate returned %v, want it to reject the lease", name, err)
		}
	}
}

// Before version 0.8.0, a lease lasted four heartbeat timeouts, here 8 s. A leader with such a lease is cut off during
// an upgrade. Its successor must not acknowledge a write until that leader has stopped serving reads.
func TestNewLeaderWaitsForTheLongLeaseOfAnOlderVersion(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newLiveRegion(t, 3, func(i int, c *node.Config) {
			c.Timing.Heartbeat = 2 * time.Second
			if i == 0 {
				c.Timing.Lease = 8 * time.Second
			}
		})
		r.makeFirstNodeLead()
		r.Cut(0)
		must.OK(t, clustertest.ProposeWithRetry(within(t, time.Minute), r.Node(1), clustertest.Disable(r.key)))
		if err := r.read(t.Context(), 0); !errors.Is(err, node.ErrUnavailable) {
			t.Errorf("after the disable, a read on the former leader returned %v, want ErrUnavailable", err)
		}
	})
}

// The API counts rejected reads by the type of their error, whether or not they wait for a lease.
func TestReadWithoutALeaseFailsWithNoLeaseError(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newLiveRegion(t, 3)
		r.Cut(r.followers[0])
		time.Sleep(2 * settings.CommonLease)
		for _, o := range []node.ReadOptions{{}, {AtOnce: true}} {
			err := r.Node(r.followers[0]).ReadWith(t.Context(), o, func(*store.View) error { return nil })
			if !errors.As(err, new(nodeerr.NoLeaseError)) {
				t.Errorf("a read with %+v returned %v, want a NoLeaseError", o, err)
			}
		}
	})
}

// The leader's short heartbeat timeout makes it grant read leases of only 200 ms, while the followers are configured
// for much longer ones. The followers must still renew their leases often enough that no read finds a node without one.
func TestFollowersRenewInTimeForAShortLease(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newMixedRegion(t, 50*time.Millisecond, time.Second, time.Second)
		for range 100 {
			for _, i := range r.all() {
				withoutWaiting := node.ReadOptions{AtOnce: true}
				must.OK(t, r.Node(i).ReadWith(t.Context(), withoutWaiting, func(*store.View) error { return nil }))
			}
			time.Sleep(7 * time.Millisecond)
		}
	})
}

// The followers' heartbeat timeout is a quarter of the leader's. A follower must not become a candidate during 20
// seconds under that healthy leader.
func TestFollowersWithAShortTimeoutKeepTheirLeader(t *testing.T) {
	tier.Slow(t)
	clustertest.Simulate(t, func(t *testing.T) {
		r := newMixedRegion(t, time.Second, 250*time.Millisecond, 250*time.Millisecond)
		for range 2000 {
			if role := r.Node(1).Status().Role; role != "follower" {
				t.Fatalf("although the leader is healthy, a node has the role %s, want follower", role)
			}
			time.Sleep(10 * time.Millisecond)
		}
	})
}

// On the slow nodes, each disk transaction takes 1.2 s, which is over half a read lease. Under constant writes, every
// node must still serve reads within 200 ms, even slow followers that never catch up with a fast leader.
func TestFollowersReadUnderWritesOnSlowDisks(t *testing.T) {
	tier.Slow(t)
	const writers = 8
	for name, c := range map[string]struct {
		nodes int
		slow  []int
	}{
		"all nodes":                 {3, []int{0, 1, 2}},
		"both followers":            {3, []int{1, 2}},
		"the leader and a follower": {3, []int{0, 1}},
		"three followers of four":   {5, []int{1, 2, 3}},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := newMixedRegion(t, slices.Repeat([]time.Duration{2 * time.Second}, c.nodes)...)
			r.slowSyncs(600*time.Millisecond, c.slow...)
			for range writers {
				r.repeat(func(ctx context.Context) error { return r.write(ctx, r.leader, "small") })
				time.Sleep(370 * time.Millisecond)
			}
			for range 200 {
				must.OK(t, r.readWithin(t.Context(), 200*time.Millisecond, r.all()...))
				time.Sleep(100 * time.Millisecond)
			}
		})
	}
}

// medianWriteTime starts ten writes a second on the leader. It returns their median duration, without those of the
// first nine seconds, in which a slow follower may hold a lease from this leader or an earlier one.
func (r *liveRegion) medianWriteTime() time.Duration {
	const warmUp, measured = 90, 40
	took := make([]time.Duration, warmUp+measured)
	var writers sync.WaitGroup
	for i := range took {
		writers.Go(func() {
			began := time.Now()
			if err := r.write(r.t.Context(), r.leader, "small"); err != nil {
				r.t.Errorf("write %d failed: %v", i, err)
			}
			took[i] = time.Since(began)
		})
		time.Sleep(100 * time.Millisecond)
	}
	writers.Wait()
	slices.Sort(took[warmUp:])
	return took[warmUp+measured/2]
}

// Steady writes must not wait for a minority of followers with slow disks, whatever the heartbeat timeout.
func TestSlowMinorityDoesNotDelayWrites(t *testing.T) {
	tier.Slow(t)
	for name, c := range map[string]struct {
		heartbeat time.Duration
		nodes     int
		slow      []int
	}{
		"one of three at 1s": {time.Second, 3, []int{1}},
		"one of three at 2s": {2 * time.Second, 3, []int{1}},
		"two of five at 1s":  {time.Second, 5, []int{1, 2}},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := newMixedRegion(t, slices.Repeat([]time.Duration{c.heartbeat}, c.nodes)...)
			r.slowSyncs(300*time.Millisecond, c.slow...)
			if got, limit := r.medianWriteTime(), 100*time.Millisecond; got >= limit {
				t.Errorf("the median write takes %v, want less than %v", got, limit)
			}
		})
	}
}
