package node_test

import (
	"errors"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

func createRotatingKeys(t *testing.T, n *node.Node, count int) (keys []crypto.KeyID) {
	ctx := within(t, time.Minute)
	for range count {
		key, err := clustertest.CreateKeyWith(ctx, n, regionName, &storepb.CreateKey{
			Algorithm: uint32(crypto.AlgorithmXAES256GCM), RotationIntervalMs: week.Milliseconds(),
		})
		must.OK(t, err)
		keys = append(keys, key)
	}
	return keys
}

// runOneTick creates keys that rotate weekly, more than three times as many as the leader's periodic jobs handle in one
// batch. It passes each key to the callback. It then moves the clock ahead by over a week, and lets those jobs run
// once. It returns the node and the keys.
func runOneTick(t *testing.T, prepare func(*node.Node, crypto.KeyID)) (*node.Node, []crypto.KeyID) {
	const tick = 20 * time.Second
	var clock shiftedClock
	r := clustertest.New(t, clustertest.Options{Nodes: 1, Configure: func(_ int, c *node.Config) {
		c.Now = clock.now
		c.Timing.Jobs = tick
	}})
	n := r.Node(0)
	keys := createRotatingKeys(t, n, 3*node.JobBatch+1)
	for _, key := range keys {
		prepare(n, key)
	}
	clock.offset.Store(int64(week + time.Hour))
	time.Sleep(tick + tick/2) // simulated time
	return n, keys
}

// So many keys become due for rotation at once that the leader's periodic job needs four batches. A single run of that
// job must rotate them all.
func TestBacklogOfRotationsDoesNotWaitForTicks(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n, keys := runOneTick(t, func(*node.Node, crypto.KeyID) {})
		for _, key := range keys {
			if _, versions, err := sealOn(t.Context(), n, key); err != nil || versions != 2 {
				t.Fatalf("a key has %d versions (%v); want 2", versions, err)
			}
		}
	})
}

// So many keys become due for deletion at once that the leader's periodic job needs four batches. A single run of that
// job must delete them all.
func TestBacklogOfDeletionsDoesNotWaitForTicks(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n, keys := runOneTick(t, func(n *node.Node, key crypto.KeyID) {
			must.OK(t, clustertest.ResultError(n.Propose(t.Context(), &storepb.Command{Body: &storepb.Command_ScheduleKeyDeletion{
				ScheduleKeyDeletion: &storepb.ScheduleKeyDeletion{KeyId: key[:], Days: 7},
			}})))
		})
		for _, key := range keys {
			if _, err := primaryOn(t.Context(), n, key); !errors.Is(err, store.ErrKeyNotFound) {
				t.Fatalf("reading a key gives the error %v; want it deleted", err)
			}
		}
	})
}

// Three keys are due for rotation, but the limit on key versions allows only one. The leader must report the other two
// as overdue once OverdueAfter has passed, and not before.
func TestLeaderCountsOverdueKeys(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var clock shiftedClock
		r := clustertest.New(t, clustertest.Options{Nodes: 1, Configure: func(_ int, c *node.Config) {
			c.Now = clock.now
			c.KeyVersions = 4 // the three keys' first versions, and one rotation
		}})
		n := r.Node(0)
		createRotatingKeys(t, n, 3)
		for _, step := range []struct {
			late time.Duration
			want int
		}{{protocol.OverdueAfter - time.Minute, 0}, {protocol.OverdueAfter + time.Minute, 2}} {
			clock.offset.Store(int64(week + step.late))
			time.Sleep(5 * time.Second) // simulated time
			if got := n.Status().Leading.OverdueKeys; got != step.want {
				t.Errorf("%v late: got %d overdue keys, want %d", step.late, got, step.want)
			}
		}
	})
}
