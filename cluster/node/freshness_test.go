package node_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storetest/tier"
)

// toggle alternately disables and enables a key, sending each write through a different node. After each
// acknowledgement it reads the key on all running nodes concurrently, and expects the new state.
func toggle(ctx context.Context, t *testing.T, r *clustertest.Cluster, key crypto.KeyID, seed int,
	trials *atomic.Int64, until func(trial int) bool) {
	for trial := 0; !until(trial); trial++ {
		command, want := clustertest.Disable(key), store.Disabled
		if trial%2 == 1 {
			command, want = clustertest.Enable(key), store.Enabled
		}
		writer := r.Node((seed + trial) % r.Len())
		if writer == nil {
			writer = r.Node((seed + trial + 1) % r.Len())
		}
		if writer == nil {
			continue
		}
		// A node that is stopping may reject the write or lose its outcome. Retrying on another node is safe, because
		// the command keeps its id.
		for {
			err := clustertest.ResultError(writer.Propose(ctx, command))
			if err == nil {
				break
			}
			if ctx.Err() != nil {
				t.Errorf("trial %d: the write was not acknowledged in time: %v", trial, err)
				return
			}
			if !errors.Is(err, node.ErrStopped) && !errors.Is(err, node.ErrOutcomeUnknown) {
				t.Errorf("trial %d: the write returned %v; want ErrStopped or ErrOutcomeUnknown",
					trial, err)
				return
			}
			for i := range r.Len() {
				if n := r.Node(i); n != nil && n != writer {
					writer = n
					break
				}
			}
		}
		var wg sync.WaitGroup
		for i := range r.Len() {
			if r.Node(i) == nil {
				continue
			}
			wg.Go(func() {
				state, err := stateOf(ctx, r, i, key)
				switch {
				case err == nil && state != want:
					t.Errorf("trial %d: node %d shows %v after %v was acknowledged", trial, i, state, want)
					// A node that has just started may be unavailable, because it has no lease yet.
				case err != nil && r.Node(i) != nil && !errors.Is(err, node.ErrStopped) && !errors.Is(err, node.ErrUnavailable):
					t.Errorf("trial %d: running node %d returned %v; want no error, ErrStopped or ErrUnavailable",
						trial, i, err)
				}
			})
		}
		wg.Wait()
		trials.Add(1)
	}
}

func TestAcknowledgedWriteIsReadEverywhereAtOnce(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		ctx := within(t, 2*time.Minute)
		const writers, each = 8, 50
		var trials atomic.Int64
		var wg sync.WaitGroup
		for w := range writers {
			key, err := clustertest.CreateKey(ctx, r.Node(w%r.Len()), regionName)
			if err != nil {
				t.Fatal(err)
			}
			wg.Go(func() {
				toggle(ctx, t, r, key, w, &trials, func(trial int) bool { return trial >= each })
			})
		}
		wg.Wait()
		t.Logf("%d writes, each read on %d nodes", trials.Load(), r.Len())
	})
}

// Writers keep disabling and enabling keys while four leaders in turn are killed or shut down. After each acknowledged
// write, no node may return the key's previous state.
func TestReadsStayFreshWhileLeadersStop(t *testing.T) {
	tier.Slow(t)
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		ctx := within(t, 2*time.Minute)
		const writers, stops = 4, 4
		var over atomic.Bool
		var trials atomic.Int64
		var wg sync.WaitGroup
		for w := range writers {
			key, err := clustertest.CreateKey(ctx, r.Node(w%r.Len()), regionName)
			if err != nil {
				t.Fatal(err)
			}
			wg.Go(func() { toggle(ctx, t, r, key, w, &trials, func(int) bool { return over.Load() }) })
		}
		for stop := range stops {
			leader := r.Leader()
			before := trials.Load()
			if stop%2 == 0 {
				r.Kill(leader)
			} else if err := r.Stop(leader); err != nil {
				t.Error(err)
			}
			waitFor(t, func() bool { return trials.Load() >= before+writers }) // Writes resume under the next leader.
			if err := r.Start(leader); err != nil {
				t.Fatal(err)
			}
			r.WaitReady()
		}
		over.Store(true)
		wg.Wait()
	})
}

// descriptionOf reads a key's description on a node.
func descriptionOf(ctx context.Context, n *node.Node, key crypto.KeyID) (text string, err error) {
	err = n.Read(ctx, func(v *store.View) error {
		k, err := v.Key(key)
		if err == nil {
			text = k.Description
		}
		return err
	})
	return text, err
}
