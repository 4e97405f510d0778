package node_test

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/crypto"
)

// damagedCluster is a region whose nodes' files are corrupted while the nodes are stopped. Its Raft logs are compacted
// often, so a node cannot rebuild its state from the log alone. The logs are still long enough for a node that missed a
// few writes to catch up without a snapshot, which would overwrite the damaged files.
type damagedCluster struct {
	*clustertest.Cluster
	t       *testing.T
	mu      sync.Mutex
	metrics []*prometheus.Registry // for each node, the registry of its latest start
	keys    []crypto.KeyID
	ended   []error // why nodes have exited; supervise appends to it when it restarts one
}

// healLimit bounds each wait, in simulated time.
const healLimit = time.Minute

// checkDelay is the longest time from a restart after a crash to the first check of the state.
const checkDelay = 50 * time.Millisecond

func newDamagedCluster(t *testing.T, o clustertest.Options) *damagedCluster {
	t.Helper()
	if o.Nodes == 0 {
		o.Nodes = 3
	}
	r := &damagedCluster{t: t, metrics: make([]*prometheus.Registry, o.Nodes)}
	more := o.Configure
	o.Configure = func(i int, c *node.Config) {
		c.Timing.SnapshotInterval, c.Timing.SnapshotThreshold, c.Timing.TrailingLogs = 20*time.Millisecond, 16, 48
		c.Timing.CheckDelay, c.Timing.StateCheck = checkDelay, 300*time.Millisecond
		// These tests are not about timeouts, so make elections fast, and let writes wait long for a leader.
		c.Timing.Heartbeat, c.Timing.LeaderLease, c.Timing.Hold = 300*time.Millisecond, 150*time.Millisecond, time.Minute
		registry := prometheus.NewRegistry()
		c.Metrics = registry
		r.mu.Lock()
		r.metrics[i] = registry
		r.mu.Unlock()
		if more != nil {
			more(i, c)
		}
	}
	r.Cluster = clustertest.New(t, o)
	for ctx := within(t, healLimit); !r.trimmed(); {
		if ctx.Err() != nil {
			t.Fatal("the logs were not compacted in time")
		}
		r.write(10)
	}
	return r
}

// shortLogs keeps so few log entries that a node that was down receives a snapshot.
func shortLogs(_ int, c *node.Config) { c.Timing.TrailingLogs = 4 }

// trimmed reports whether every node has compacted away the first entry of its log.
func (r *damagedCluster) trimmed() bool {
	for i := range r.Len() {
		if first, err := r.Node(i).LogBegins(); err != nil || first <= 1 {
			return false
		}
	}
	return true
}

// metric returns the value of a node's metric since its latest start. The last argument is the value of the metric's
// only label, or "" if it has none.
func (r *damagedCluster) metric(i int, name, label string) float64 {
	r.t.Helper()
	r.mu.Lock()
	registry := r.metrics[i]
	r.mu.Unlock()
	families, err := registry.Gather()
	if err != nil {
		r.t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() != name {
			continue
		}
		for _, m := range f.Metric {
			if label == "" || m.Label[0].GetValue() == label {
				return m.GetGauge().GetValue() + m.GetCounter().GetValue()
			}
		}
	}
	return -1 // The node has not registered the metric yet.
}

// write creates keys, enough to trigger an occasional snapshot.
func (r *damagedCluster) write(keys int) {
	r.t.Helper()
	ctx := within(r.t, healLimit)
	for made := 0; made < keys; {
		time.Sleep(clustertest.Latency) // Without this, a write to a single node takes no simulated time.
		r.supervise()
		key, err := clustertest.CreateKey(ctx, r.Node(r.Leader()), regionName)
		switch {
		case err == nil:
			r.keys = append(r.keys, key)
			made++
		case ctx.Err() != nil:
			r.t.Fatal(err)
		}
	}
}

// supervise restarts nodes that have exited on their own.
func (r *damagedCluster) supervise() {
	r.t.Helper()
	for i := range r.Len() {
		if err := r.Exited(i); err != nil && r.Node(i) != nil {
			r.ended = append(r.ended, err)
			r.Kill(i)
			if err := r.Start(i); err != nil {
				r.t.Fatal(err)
			}
		}
	}
}

func (r *damagedCluster) path(i int, elements ...string) string {
	return filepath.Join(append([]string{r.Dir(i)}, elements...)...)
}

// snapshots returns the directories of a node's snapshots, oldest first.
func (r *damagedCluster) snapshots(i int) []string {
	r.t.Helper()
	names, err := filepath.Glob(r.path(i, "snapshots", "*-*-*"))
	if err != nil || len(names) == 0 {
		r.t.Fatalf("snapshots: %v, %v; want at least one and no error", names, err)
	}
	return names
}

// run starts a node, and restarts it whenever it exits, until it is ready and has all keys. It then compares the node's
// state with another node's, and returns the reason for the last exit.
func (r *damagedCluster) run(i int) (ended error) {
	r.t.Helper()
	ctx := within(r.t, healLimit)
	for {
		if n := r.Node(i); n == nil || r.Exited(i) != nil {
			if err := r.Exited(i); err != nil {
				ended = err
				if n != nil && n.Ready(ctx) == nil {
					r.t.Errorf("node %d reports ready although it exited with %v", i, ended)
				}
			}
			r.Kill(i)
			if err := r.Start(i); err != nil {
				r.t.Fatal(err)
			}
		}
		err := r.complete(ctx, i)
		if err == nil && r.Exited(i) == nil {
			return ended
		}
		if ctx.Err() != nil {
			r.t.Fatal(err)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// complete returns an error if a node lacks any data.
func (r *damagedCluster) complete(ctx context.Context, i int) error {
	n := r.Node(i)
	if err := n.Ready(ctx); err != nil {
		return err
	}
	for _, key := range r.keys {
		if _, err := stateOf(ctx, r.Cluster, i, key); err != nil {
			return fmt.Errorf("key %v: %w", key, err)
		}
	}
	other := r.Node((i + 1) % r.Len())
	if other == nil {
		return nil
	}
	index, hash := n.StateHash()
	theirs, theirHash := other.StateHash()
	if index == theirs && hash != theirHash {
		return fmt.Errorf("at %d: state %x, the other node's %x", index, hash, theirHash)
	}
	if index != theirs {
		return fmt.Errorf("state at %d, the other node's at %d", index, theirs)
	}
	return nil
}
