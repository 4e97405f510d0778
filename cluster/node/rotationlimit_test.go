package node_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/crypto"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// At the region's limit of key versions, due rotations wait. A metric shows that, and the leader proposes no commands
// that would only fail. The limit is four versions, so only one of the test's three keys can rotate at first.
func TestRotationStopsAtTheLimitOfVersions(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var clock shiftedClock
		var clockReads atomic.Int64
		registry := prometheus.NewRegistry()
		r := clustertest.New(t, clustertest.Options{Nodes: 1, Configure: func(_ int, c *node.Config) {
			c.Now = func() time.Time { clockReads.Add(1); return clock.now() }
			c.KeyVersions, c.Metrics = 4, registry
		}})
		ctx, n := within(t, time.Minute), r.Node(0)
		var keys []crypto.KeyID
		for range 3 {
			key, err := clustertest.CreateKeyWith(ctx, n, regionName, &storepb.CreateKey{
				Algorithm: uint32(crypto.AlgorithmXAES256GCM), RotationIntervalMs: week.Milliseconds(),
			})
			must.OK(t, err)
			keys = append(keys, key)
		}
		rotated := func() (done int) {
			for _, key := range keys {
				_, versions, err := sealOn(ctx, n, key)
				if err == nil && versions == 2 {
					done++
				}
			}
			return done
		}
		if gather(t, registry)["meridian_cluster_rotations_held"] != 0 {
			t.Error("the metric shows held rotations before any key is due")
		}
		clock.offset.Store(int64(week + time.Hour))
		waitFor(t, func() bool { return gather(t, registry)["meridian_cluster_rotations_held"] == 1 })
		if done := rotated(); done != 1 { // The region's limit on key versions left room for only one more.
			t.Fatalf("%d keys were rotated; want 1", done)
		}
		// The leader's periodic job reads the clock. Waiting for 20 more reads of the clock gives the job time to run
		// again.
		applied, seen := n.Applied(), clockReads.Load()
		waitFor(t, func() bool { return clockReads.Load() > seen+20 })
		if n.Applied() != applied {
			t.Errorf("%d commands were applied at the limit; want none", n.Applied()-applied)
		}
		// Destroying the rotated key frees two versions, so the other two keys can rotate.
		for _, key := range keys {
			_, versions, err := sealOn(ctx, n, key)
			must.OK(t, err)
			if versions == 1 {
				continue
			}
			must.OK(t, clustertest.ResultError(n.Propose(ctx, &storepb.Command{Body: &storepb.Command_ScheduleKeyDeletion{
				ScheduleKeyDeletion: &storepb.ScheduleKeyDeletion{KeyId: key[:], Days: 7},
			}})))
			break
		}
		clock.offset.Store(int64(2*week + 2*time.Hour))
		waitFor(t, func() bool { return rotated() == 2 && gather(t, registry)["meridian_cluster_rotations_held"] == 0 })
	})
}
