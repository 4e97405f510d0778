package node_test

import (
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/store"
	"meridian/store/storetest/must"
)

// A leader that shuts down gracefully gives up its lease, so the next write need not wait for the lease to expire.
// The test uses long leases, so that such a wait would be obvious. See "Stopping" in the documentation of package lease.
func TestStoppedLeaderIsNotWaitedFor(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const lease = 20 * time.Second
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) {
			c.Timing.Lease, c.Timing.LeaseMargin, c.Timing.LeaseRenewal = lease, lease/20, 200*time.Millisecond
		}})
		ctx := within(t, 3*lease)
		for range 2 {
			leader := r.Leader()
			if err := r.Stop(leader); err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			if _, err := clustertest.CreateKey(ctx, r.Node((leader+1)%r.Len()), regionName); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(began); took > lease/2 {
				t.Errorf("a write took %v after the leader had stopped, with leases of %v; want at most %v",
					took, lease, lease/2)
			}
			if err := r.Start(leader); err != nil {
				t.Fatal(err)
			}
			r.WaitReady()
		}
	})
}

// A follower is cut off, and misses the disabling of a key. A read starts on that stale state. While it runs, the
// follower reconnects and gets a new read lease. The new lease must not make the stale result valid: the read must run
// again, and see the key disabled.
func TestNewLeaseDoesNotCoverAnOldView(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		ctx := within(t, time.Minute)
		id, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		away := r.Follower()
		r.Cut(away)
		must.OK(t, clustertest.ProposeWithRetry(ctx, r.Node((away+1)%r.Len()), clustertest.Disable(id)))

		var seen []store.KeyState
		must.OK(t, r.Node(away).Read(ctx, func(v *store.View) error {
			r.Reconnect(away)
			waitFor(t, func() bool { return r.Node(away).Ready(ctx) == nil })
			key, err := v.Key(id)
			if err != nil {
				return err
			}
			seen = append(seen, key.State)
			return nil
		}))
		if seen[0] != store.Enabled || seen[len(seen)-1] != store.Disabled {
			t.Errorf("the attempts of a read after the disable saw %v; want Enabled on the old view, then Disabled", seen)
		}
	})
}
