package node_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/store"
	"meridian/store/storetest/must"
)

// raise atomically sets the counter to n, unless the counter is already higher.
func raise(a *atomic.Int64, n int64) {
	for old := a.Load(); n > old && !a.CompareAndSwap(old, n); old = a.Load() {
	}
}

// Once a linearizable read has returned a value, no later one on any node returns an older value, even while the write
// is still in flight.
func TestLinearizableReadsNeverFallBehindEachOther(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		ctx := within(t, 2*time.Minute)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		if err != nil {
			t.Fatal(err)
		}
		if err := clustertest.ResultError(r.Node(0).Propose(ctx, clustertest.Describe(key, "0"))); err != nil {
			t.Fatal(err)
		}
		const writes = 100
		var shown, reads atomic.Int64
		var over atomic.Bool
		var readers sync.WaitGroup
		for i := range r.Len() {
			n := r.Node(i)
			readers.Go(func() {
				for !over.Load() {
					latest := shown.Load()
					var text string
					err := n.ReadWith(ctx, node.ReadOptions{Linearizable: true}, func(v *store.View) error {
						k, err := v.Key(key)
						if err == nil {
							text = k.Description
						}
						return err
					})
					got, parseErr := strconv.ParseInt(text, 10, 64)
					if err := errors.Join(err, parseErr); err != nil {
						t.Error(err)
						return
					}
					if got < latest {
						t.Errorf("a read shows %d after another one had shown %d", got, latest)
					}
					raise(&shown, got)
					reads.Add(1)
				}
			})
		}
		for n := int64(1); n <= writes; n++ {
			command := clustertest.Describe(key, strconv.FormatInt(n, 10))
			err := errors.New("not yet")
			for err != nil && ctx.Err() == nil {
				// A retry has the same command id, so the write is applied only once.
				err = clustertest.ResultError(r.Node(int(n)%r.Len()).Propose(ctx, command))
			}
			if err != nil {
				t.Error(err)
				break
			}
		}
		over.Store(true)
		readers.Wait()
		t.Logf("%d reads during %d writes", reads.Load(), writes)
	})
}

// A read with MinIndex waits until the node has applied that index. If that does not happen within MinIndexWait, it
// fails with ErrBehind.
func TestMinIndexWaitsAndThenRefuses(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const wait = 2 * time.Second
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) {
			c.Timing.MinIndexWait = wait
		}})
		ctx := within(t, time.Minute)
		look := func(n *node.Node, index uint64) (at uint64, err error) {
			err = n.ReadWith(ctx, node.ReadOptions{MinIndex: index}, func(v *store.View) error {
				at = v.Index()
				return nil
			})
			return at, err
		}
		for i := range r.Len() {
			key, err := clustertest.CreateKey(ctx, r.Node(i), regionName)
			if err != nil {
				t.Fatal(err)
			}
			result, err := r.Node(i).Propose(ctx, clustertest.Disable(key))
			if err != nil {
				t.Fatal(err)
			}
			for j := range r.Len() {
				if at, err := look(r.Node(j), result.CommandIndex); err != nil || at < result.CommandIndex {
					t.Errorf("written on %d at %d, read on %d: at %d, %v", i, result.CommandIndex, j, at, err)
				}
			}
		}
		// A read fails after MinIndexWait if the node never reaches the index.
		n := r.Node(0)
		started := time.Now()
		if _, err := look(n, n.Applied()+1000); !errors.Is(err, node.ErrBehind) {
			t.Errorf("a read with a far higher index returned %v; want ErrBehind", err)
		}
		if took := time.Since(started); took < wait {
			t.Errorf("refused after %v; want at least %v", took, wait)
		}
		// A read succeeds if the node reaches the index while the read waits.
		next := n.Applied() + 1
		read := make(chan error, 1)
		go func() {
			_, err := look(n, next)
			read <- err
		}()
		if _, err := clustertest.CreateKey(ctx, r.Node(1), regionName); err != nil {
			t.Fatal(err)
		}
		if err := <-read; err != nil {
			t.Error(err)
		}
	})
}

func TestOnlyLinearizableReadsAskTheLeader(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var mu sync.Mutex
		var registries [3]*prometheus.Registry
		r := clustertest.New(t, clustertest.Options{Configure: func(i int, c *node.Config) {
			registry := prometheus.NewRegistry()
			c.Metrics = registry
			mu.Lock()
			registries[i] = registry
			mu.Unlock()
		}})
		ctx := within(t, time.Minute)
		i := r.Follower()
		rounds := func() float64 {
			families, err := registries[i].Gather()
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range families {
				if f.GetName() == "meridian_cluster_read_index_rounds_total" {
					return f.Metric[0].GetCounter().GetValue()
				}
			}
			return 0
		}
		look := func(o node.ReadOptions) error {
			return r.Node(i).ReadWith(ctx, o, func(*store.View) error { return nil })
		}
		before := rounds()
		for range 100 {
			if err := look(node.ReadOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		if asked := rounds() - before; asked != 0 {
			t.Errorf("100 reads asked the leader %v times; want 0", asked)
		}
		if err := look(node.ReadOptions{Linearizable: true}); err != nil {
			t.Fatal(err)
		}
		if asked := rounds() - before; asked != 1 {
			t.Errorf("a linearizable read asked the leader %v times; want 1", asked)
		}

		// With the other two nodes down, there is no leader to ask.
		for j := range r.Len() {
			if j != i {
				r.Kill(j)
			}
		}
		ctx = within(t, 500*time.Millisecond)
		if err := look(node.ReadOptions{Linearizable: true}); !errors.Is(err, node.ErrUnavailable) {
			t.Errorf("a linearizable read without a leader: %v; want node.ErrUnavailable", err)
		}
	})
}

// A read is retried if writes have made its result stale. It gives up after a fixed number of attempts, or as soon as
// its context is cancelled. ReadOvertaken is a variant of Read in which every attempt turns out stale.
func TestReadOfOutdatedViewsStopsRetrying(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Nodes: 1})
		n := r.Node(0)
		ctx, cancel := context.WithCancel(within(t, time.Minute))
		tries := 0
		err := n.ReadOvertaken(ctx, func(*store.View) error { tries++; return nil })
		if !errors.Is(err, node.ErrUnavailable) || tries != node.ReadTries {
			t.Errorf("got %v after %d attempts; want ErrUnavailable after %d", err, tries, node.ReadTries)
		}
		tries = 0
		err = n.ReadOvertaken(ctx, func(*store.View) error {
			tries++
			if tries == 2 {
				cancel()
			}
			return nil
		})
		if !errors.Is(err, context.Canceled) || tries != 2 {
			t.Errorf("a cancelled read returned %v after %d attempts; want context.Canceled after 2", err, tries)
		}
	})
}

// A follower is cut off, and a key is disabled without it. A read that may not wait (AtOnce) must fail there, while a
// read that allows stale data returns the old state. Once reconnected, the follower returns the new state.
func TestNodeWithoutALeaseServesOnlyStaleReads(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		// With this LeaseWait, a read that wrongly waits for a lease makes the test time out.
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) { c.Timing.LeaseWait = time.Hour }})
		ctx := within(t, time.Minute)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		away := r.Follower()
		read := func(o node.ReadOptions) (state store.KeyState, err error) {
			err = r.Node(away).ReadWith(ctx, o, func(v *store.View) error {
				k, err := v.Key(key)
				if err == nil {
					state = k.State
				}
				return err
			})
			return state, err
		}
		readsAtOnce := func(want store.KeyState) {
			t.Helper()
			var state store.KeyState
			waitFor(t, func() bool {
				state, err = read(node.ReadOptions{AtOnce: true})
				return !errors.Is(err, node.ErrUnavailable)
			})
			if err != nil || state != want {
				t.Fatalf("with a lease: %v, %v; want %v", state, err, want)
			}
		}
		readsAtOnce(store.Enabled)
		r.Cut(away)
		must.OK(t, clustertest.ProposeWithRetry(ctx, r.Node((away+1)%r.Len()), clustertest.Disable(key)))
		state, err := read(node.ReadOptions{AtOnce: true})
		if !errors.Is(err, node.ErrUnavailable) || !strings.Contains(err.Error(), "no lease") {
			t.Errorf("at once: %v, %v; want an error that names the lease", state, err)
		}
		if state, err := read(node.ReadOptions{Stale: true}); err != nil || state != store.Enabled {
			t.Errorf("stale: %v, %v; want Enabled and no error", state, err)
		}
		r.Reconnect(away)
		readsAtOnce(store.Disabled)
	})
}
