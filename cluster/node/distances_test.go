package node_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/node/settings"
	"meridian/store"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// newFarNodeRegion returns a region whose last node is far from a close majority.
func newFarNodeRegion(t *testing.T, roundTrip time.Duration, changes ...func(int, *node.Config)) *sitesRegion {
	t.Helper()
	return newSitesRegion(t, "AAB", map[string]time.Duration{"AB": roundTrip}, changes...)
}

// farNode is the index of that node.
const farNode = 2

// readAtOnce fails unless a node can serve a read without any wait.
func (r *liveRegion) readAtOnce(ctx context.Context, i int) error {
	return r.Node(i).ReadWith(ctx, node.ReadOptions{AtOnce: true}, func(*store.View) error { return nil })
}

// timedWrites collects the durations of writes.
type timedWrites struct {
	mu   sync.Mutex
	took []time.Duration
}

// startWrites starts callers that each write through node 0, pause for 100 ms, and write again.
func (r *liveRegion) startWrites(callers int, text string) *timedWrites {
	w := new(timedWrites)
	for range callers {
		stop := r.repeat(func(ctx context.Context) error {
			began := time.Now()
			err := r.write(ctx, 0, text)
			w.mu.Lock()
			defer w.mu.Unlock()
			w.took = append(w.took, time.Since(began))
			return err
		})
		r.t.Cleanup(func() { must.OK(r.t, stop()) })
		time.Sleep(100 * time.Millisecond / time.Duration(callers))
	}
	return w
}

// longestDuring waits for a period, and returns the longest of the writes that have ended in it.
func (w *timedWrites) longestDuring(t *testing.T, period time.Duration) time.Duration {
	t.Helper()
	w.mu.Lock()
	w.took = nil
	w.mu.Unlock()
	time.Sleep(period)
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.took) == 0 {
		t.Fatalf("no write has ended in %v", period)
	}
	t.Logf("the longest of %d writes in %v took %v", len(w.took), period, slices.Max(w.took))
	return slices.Max(w.took)
}

// Under steady writes, no read on the far node waits, and a write takes two round trips. After a stall of its disk, the
// node regains its lease while the writes continue.
func TestFarNodeKeepsAndRegainsItsLeaseDuringWrites(t *testing.T) {
	for _, ms := range []time.Duration{250, 10, 24, 40, 170}[:tier.Size(1, 5)] {
		roundTrip := ms * time.Millisecond
		runSimulated(t, fmt.Sprint(roundTrip), func(t *testing.T) {
			r := newFarNodeRegion(t, roundTrip)
			writes := r.startWrites(4, "small")
			stopReads := r.repeat(func(ctx context.Context) error { return r.readAtOnce(ctx, farNode) })
			limit := 2*roundTrip + 20*clustertest.Latency
			if got := writes.longestDuring(t, 4*time.Second); got > limit {
				t.Errorf("a write took %v, want at most %v", got, limit)
			}
			must.OK(t, stopReads())

			repair := r.slowSyncs(forever, farNode)
			limit = settings.CommonLease + 500*time.Millisecond + 3*roundTrip
			if got := writes.longestDuring(t, 4*time.Second); got > limit {
				t.Errorf("a write waited %v for the stuck node, want at most %v", got, limit)
			}
			if got := writes.longestDuring(t, time.Second); got > 20*clustertest.Latency {
				t.Errorf("a later write took %v, want no wait for the stuck node", got)
			}
			if r.readAtOnce(t.Context(), farNode) == nil {
				t.Error("the stuck node still serves")
			}

			repair()
			time.Sleep(2 * time.Second)
			must.OK(t, r.readAtOnce(t.Context(), farNode))
		})
	}
}

// Commits are far too, and a new leader starts without a record of any follower's pace.
func TestSitesServeDuringWritesAndATransfer(t *testing.T) {
	tier.Slow(t)
	for sites, roundTrips := range map[string]map[string]time.Duration{"ABC": farthestSites, "AABBC": worldSites} {
		runSimulated(t, sites, func(t *testing.T) {
			r := newSitesRegion(t, sites, roundTrips)
			r.startWrites(4, "small")
			var stops []func() error
			for i := range sites {
				stops = append(stops, r.repeat(func(ctx context.Context) error { return r.read(ctx, i) }))
			}
			time.Sleep(4 * time.Second)
			r.lead(1)
			time.Sleep(6 * time.Second)
			r.wantLeader(1, 1)
			for _, stop := range stops {
				must.OK(t, stop())
			}
		})
	}
}

// narrowLink limits the rate at which node 0 sends to farNode. All connections share one queue.
type narrowLink struct {
	mu      sync.Mutex
	perByte time.Duration
	free    time.Time // when the queue will be empty
}

func (l *narrowLink) setRate(bytesPerSecond time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.perByte = time.Second / bytesPerSecond
}

func (l *narrowLink) attach(i int, c *node.Config) {
	dial := c.Transport.Dial
	far := c.Voters[farNode].Address
	c.Transport.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil || i != 0 || address != far {
			return conn, err
		}
		return narrowConn{conn, l}, nil
	}
}

type narrowConn struct {
	net.Conn
	link *narrowLink
}

func (c narrowConn) Write(p []byte) (int, error) {
	l := c.link
	l.mu.Lock()
	delay := max(time.Until(l.free), 0) + time.Duration(len(p))*l.perByte
	l.free = time.Now().Add(delay)
	l.mu.Unlock()
	time.Sleep(delay)
	return c.Conn.Write(p)
}

// The callers wait for the far node, so it catches up after each write, and would keep its lease at every write's
// expense. It must lose the lease, get none while the fault lasts, and serve again afterwards.
func TestFarNodeThatDelaysEveryWriteLosesItsLease(t *testing.T) {
	tier.Slow(t)
	for name, c := range map[string]struct {
		callers int
		inject  func(*sitesRegion, *narrowLink) (repair func())
	}{
		"a slow disk": {1, func(r *sitesRegion, _ *narrowLink) func() {
			return r.slowSyncs(400*time.Millisecond, farNode)
		}},
		"a narrow link": {4, func(_ *sitesRegion, link *narrowLink) func() {
			link.setRate(20_000)
			return func() { link.setRate(1e9) }
		}},
	} {
		runSimulated(t, name, func(t *testing.T) {
			link := new(narrowLink)
			r := newFarNodeRegion(t, 170*time.Millisecond, link.attach)
			writes := r.startWrites(c.callers, largeText)
			repair := c.inject(r, link)
			if got, limit := writes.longestDuring(t, 15*time.Second), 3500*time.Millisecond; got > limit {
				t.Errorf("a write took %v, want at most %v", got, limit)
			}
			if got := writes.longestDuring(t, 10*time.Second); got > 20*clustertest.Latency {
				t.Errorf("a later write took %v, want no wait for the far node", got)
			}
			repair()
			time.Sleep(allRecover)
			must.OK(t, r.readAtOnce(t.Context(), farNode))
		})
	}
}

// The election outlasts the leases. Node 1 of the five shares the leader's site, so its renewals do not show that.
func TestReadsWaitForAFarElection(t *testing.T) {
	tier.Slow(t)
	for _, sites := range []string{"ABC", "AABBC"} {
		runSimulated(t, sites, func(t *testing.T) {
			r := newSitesRegion(t, sites, worldSites)
			var stops []func() error
			for i := 1; i < len(sites); i++ {
				stops = append(stops, r.repeat(func(ctx context.Context) error { return r.read(ctx, i) }))
			}
			r.Cut(0)
			time.Sleep(7 * time.Second)
			for _, stop := range stops {
				must.OK(t, stop())
			}
		})
	}
}

// Node 1 shares the leader's site, and is cut off. Only its first reads wait longer, and only if another member is far.
func TestWaitsOfANodeThatIsCutOff(t *testing.T) {
	timing := settings.DefaultTiming()
	for roundTrip, firstWait := range map[time.Duration]time.Duration{
		0:                      timing.LeaseWait,
		170 * time.Millisecond: timing.Hold / 2,
	} {
		runSimulated(t, fmt.Sprint(roundTrip), func(t *testing.T) {
			r := newFarNodeRegion(t, roundTrip)
			r.Cut(1)
			waitFor(t, func() bool { return r.readAtOnce(t.Context(), 1) != nil })
			expired := time.Now()
			wantFailure := func(what string, err error, since time.Time, want time.Duration) {
				t.Helper()
				took := time.Since(since)
				if !errors.Is(err, node.ErrUnavailable) || (took-want).Abs() > 20*time.Millisecond {
					t.Errorf("%s returned %v after %v, want ErrUnavailable after %v", what, err, took, want)
				}
			}
			var probing sync.WaitGroup
			probing.Go(func() { wantFailure("Ready", r.Node(1).Ready(t.Context()), expired, timing.LeaseWait) })
			wantFailure("the first read", r.read(t.Context(), 1), expired, firstWait)
			probing.Wait()
			began := time.Now()
			wantFailure("the next read", r.read(t.Context(), 1), began, timing.LeaseWait)
		})
	}
}
