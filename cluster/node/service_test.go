package node_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

func TestEveryNodeDecryptsAnotherNodesCiphertext(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		ctx := within(t, 30*time.Second)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		use := func(i int, f func(x crypto.Cipher) error) error {
			return r.Node(i).Read(ctx, func(v *store.View) error {
				k, err := v.Key(key)
				if err != nil {
					return err
				}
				x, err := r.Node(i).Cipher(v, k, k.PrimaryVersion)
				if err != nil {
					return err
				}
				return f(x)
			})
		}
		var sealed []byte
		must.OK(t, use(0, func(x crypto.Cipher) error { sealed = x.Seal(nil, []byte("text"), []byte("aad")); return nil }))
		for i := range r.Len() {
			must.OK(t, use(i, func(x crypto.Cipher) error {
				text, err := x.Open(nil, sealed, []byte("aad"))
				if err == nil && !bytes.Equal(text, []byte("text")) {
					return errors.New("other text")
				}
				return err
			}))
		}
		// An unknown version is not found, even though the key's material is cached.
		must.OK(t, r.Node(0).Read(ctx, func(v *store.View) error {
			k, err := v.Key(key)
			if err != nil {
				return err
			}
			if _, err := r.Node(0).Cipher(v, k, crypto.NewVersionID()); !errors.Is(err, store.ErrVersionNotFound) {
				t.Errorf("unknown version: %v; want ErrVersionNotFound", err)
			}
			return nil
		}))
	})
}

// otherRoot returns a seal provider whose root key is not the region's.
func otherRoot(t *testing.T) seal.Provider {
	path := filepath.Join(t.TempDir(), "other.key")
	must.OK(t, seal.GenerateFile(path))
	p, err := seal.OpenFile(path)
	must.OK(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// Node 2 restarts with the wrong root key, and so stays sealed. It must still receive a new key through Raft, but every
// call that needs the keyring must fail with ErrSealed.
func TestSealedNodeReplicatesButCannotUseKeys(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		wrong := otherRoot(t)
		var use atomic.Bool
		r := clustertest.New(t, clustertest.Options{Configure: func(i int, c *node.Config) {
			if i == 2 && use.Load() {
				c.Seal = wrong
			}
		}})
		ctx := within(t, 30*time.Second)
		use.Store(true)
		r.Kill(2)
		must.OK(t, r.Start(2))
		n := r.Node(2)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		must.OK(t, n.Read(ctx, func(v *store.View) error {
			k, err := v.Key(key)
			if err != nil {
				return err
			}
			if _, err := n.Cipher(v, k, k.PrimaryVersion); !errors.Is(err, node.ErrSealed) {
				t.Errorf("cipher: %v, want ErrSealed", err)
			}
			return nil
		}))
		for name, call := range map[string]func() error{
			"wrap":          func() error { _, err := n.Wrap(crypto.Binding{}, nil); return err },
			"unwrap":        func() error { _, err := n.Unwrap(crypto.Binding{}, nil); return err },
			"self-check":    func() error { return n.SelfCheck(crypto.Binding{}, nil) },
			"fingerprint":   func() error { _, err := n.Fingerprint(crypto.Binding{}, nil); return err },
			"same material": func() error { _, err := n.SameMaterial(crypto.Binding{}, nil, nil); return err },
			"private key":   func() error { _, err := n.PrivateKey(nil, nil, crypto.VersionID{}); return err },
		} {
			if err := call(); !errors.Is(err, node.ErrSealed) {
				t.Errorf("%s: %v, want ErrSealed", name, err)
			}
		}
		waitFor(t, func() bool { return n.Status().SealError != "" })
		if err := n.Ready(ctx); !errors.Is(err, node.ErrSealed) || !strings.Contains(err.Error(), "root key") {
			t.Errorf("Ready returned %v, want ErrSealed with a mention of the root key", err)
		}
		if !n.Status().Sealed {
			t.Error("status does not say sealed")
		}
	})
}

// shiftedClock is a wall clock that tests move.
type shiftedClock struct{ offset atomic.Int64 }

func (c *shiftedClock) now() time.Time { return time.Now().Add(time.Duration(c.offset.Load())) }

// A key's deletion is due in seven days. If only the leader's clock jumps eight days ahead, the key must not be
// deleted. Once the clocks of all nodes have jumped, it must be.
func TestDueKeysAreDestroyedWhenClocksAgree(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		clocks := make([]shiftedClock, 3)
		r := clustertest.New(t, clustertest.Options{Configure: func(i int, c *node.Config) { c.Now = clocks[i].now }})
		ctx := within(t, time.Minute)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		must.OK(t, clustertest.ResultError(r.Node(1).Propose(ctx, &storepb.Command{Body: &storepb.Command_ScheduleKeyDeletion{
			ScheduleKeyDeletion: &storepb.ScheduleKeyDeletion{KeyId: key[:], Days: 7},
		}})))
		const jump = int64(8 * 24 * time.Hour)
		leader := r.Leader()
		clocks[leader].offset.Store(jump)
		for deadline := time.Now().Add(time.Second); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
			if state, err := stateOf(ctx, r, leader, key); err != nil || state != store.PendingDeletion {
				t.Fatalf("the leader's clock alone destroyed a key: %v, %v", state, err)
			}
		}
		for i := range clocks {
			clocks[i].offset.Store(jump)
		}
		for i := range r.Len() { // The leader destroys the key in the background, so nodes may apply that at different times.
			waitFor(t, func() bool {
				_, err := stateOf(ctx, r, i, key)
				return errors.Is(err, store.ErrKeyNotFound)
			})
		}
	})
}

func TestDueRotationMakesANewPrimaryVersion(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		clocks := make([]shiftedClock, 3)
		r := clustertest.New(t, clustertest.Options{Configure: func(i int, c *node.Config) { c.Now = clocks[i].now }})
		ctx := within(t, time.Minute)
		n := r.Node(0)
		id, version := crypto.NewKeyID(), crypto.NewVersionID()
		binding := crypto.MaterialBinding(regionName, id, version, crypto.AlgorithmXAES256GCM)
		wrapped, err := n.Wrap(binding, crypto.NewMaterial(crypto.AlgorithmXAES256GCM))
		must.OK(t, err)
		must.OK(t, clustertest.ResultError(n.Propose(ctx, &storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: &storepb.CreateKey{
			KeyId: id[:], VersionId: version[:], Algorithm: uint32(crypto.AlgorithmXAES256GCM), Wrapped: wrapped,
			Creator:            clustertest.Account,
			RotationIntervalMs: (7 * 24 * time.Hour).Milliseconds(),
		}}})))
		for i := range clocks {
			clocks[i].offset.Store(int64(8 * 24 * time.Hour))
		}
		for i := range r.Len() {
			waitFor(t, func() bool {
				rotated := false
				_ = r.Node(i).Read(ctx, func(v *store.View) error {
					k, err := v.Key(id)
					if err != nil {
						return err
					}
					rotated = k.Versions == 2 && k.PrimaryVersion != version
					if !rotated {
						return nil
					}
					added, err := v.Version(id, k.PrimaryVersion)
					if err != nil || added.Rotation != storepb.RotationType_ROTATION_AUTOMATIC {
						t.Errorf("node %d has the version %+v (%v); want one from an automatic rotation", i, added, err)
					}
					for _, version := range []crypto.VersionID{version, k.PrimaryVersion} {
						if _, err := r.Node(i).Cipher(v, k, version); err != nil {
							t.Errorf("node %d, version %s: %v", i, version, err)
						}
					}
					return nil
				})
				return rotated
			})
		}
	})
}

func TestMembersReportsEachNodesStatusOrError(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		ctx := within(t, 30*time.Second)
		leader := r.Leader()
		dead := r.Follower()
		asker := r.Node(3 - leader - dead) // the remaining one of the nodes 0, 1 and 2
		r.Kill(dead)
		members, err := asker.Members(ctx)
		must.OK(t, err)
		if len(members) != 3 {
			t.Fatalf("Members: got %d members; want 3", len(members))
		}
		leaders := 0
		for _, m := range members {
			if (m.Error != "") != (m.Status == nil) {
				t.Errorf("member %s has the error %q and the status %v; want exactly one of them",
					m.ID, m.Error, m.Status)
			}
			if m.Status == nil {
				continue
			}
			s := m.Status
			if s.NodeID != m.ID || s.Region != regionName {
				t.Errorf("member %s calls itself %s in %s; want the same id, in %s", m.ID, s.NodeID, s.Region, regionName)
			}
			if !s.Healthy || s.Sealed {
				t.Errorf("member %s has the status %+v; want it healthy and unsealed", m.ID, s)
			}
			if len(s.Peers) != 3 {
				t.Errorf("member %s has %d peers; want 3", m.ID, len(s.Peers))
			}
			if s.ClusterID == "" {
				t.Errorf("member %s reports no cluster id", m.ID)
			}
			if m.Status.Role == "leader" {
				leaders++
			}
		}
		if members[dead].Error == "" {
			t.Error("a dead member shows no error")
		}
		if leaders != 1 {
			t.Errorf("got %d leaders; want 1", leaders)
		}
		data, err := json.Marshal(members)
		if err != nil || !strings.Contains(string(data), `"role":"leader"`) {
			t.Errorf("Marshal returned %s, %v; want it to contain %q and no error", data, err, `"role":"leader"`)
		}
	})
}

func TestGracefulStopTransfersLeadership(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) {
			// With these timeouts, an election would cause a long pause.
			c.Timing.Heartbeat, c.Timing.LeaderLease = 3*time.Second, time.Second
		}})
		ctx := within(t, 30*time.Second)
		leader, follower := r.Leader(), r.Follower()
		key, err := clustertest.CreateKey(ctx, r.Node(leader), regionName)
		must.OK(t, err)
		stopped := make(chan error, 1)
		go func() { stopped <- r.Stop(leader) }()
		waitFor(t, func() bool {
			id := r.Node(follower).Status().LeaderID
			return id != "" && id != r.Config(leader).NodeID
		})
		started := time.Now()
		must.OK(t, clustertest.ResultError(r.Node(follower).Propose(ctx, clustertest.Disable(key))))
		if took := time.Since(started); took > 2*time.Second {
			t.Errorf("write after the hand-over took %v; want at most %v", took, 2*time.Second)
		}
		must.OK(t, <-stopped)
		if len(snapshotsIn(t, r.Dir(leader))) == 0 {
			t.Error("the graceful stop took no snapshot")
		}
		if _, err := os.Stat(filepath.Join(r.Dir(leader), "running")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("Stat of the crash marker returned %v; want it removed by the graceful stop", err)
		}
	})
}

// A node's registry must have both its own metrics and those of hashicorp/raft. A process has only one sink for Raft's
// metrics, which goes to the node that starts last. So this test cannot use Simulate, which runs tests in parallel.
func TestMetricsShowTheNodeAndRaft(t *testing.T) {
	registry := prometheus.NewRegistry()
	r := clustertest.New(t, clustertest.Options{Nodes: 1, Configure: func(_ int, c *node.Config) { c.Metrics = registry }})
	ctx := within(t, 30*time.Second)
	_, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
	must.OK(t, err)
	values := gather(t, registry)
	// Metrics such as raft_apply would be missing here, without any error, if hashicorp/raft sent them to another node's
	// sink.
	for _, name := range []string{
		"raft_apply", "raft_commitTime", "raft_fsm_applyBatch",
		"meridian_cluster_write_seconds", "meridian_cluster_storage_seconds",
	} {
		if _, ok := values[name]; !ok {
			t.Errorf("%s is missing", name)
		}
	}
	for name, want := range map[string]float64{
		"meridian_raft_is_leader": 1, "meridian_cluster_sealed": 0, "meridian_cluster_healthy": 1, "meridian_cluster_voters": 1,
	} {
		if got, ok := values[name]; !ok || got != want {
			t.Errorf("%s is %v, want %v", name, got, want)
		}
	}
	r.Kill(0) // unregisters the metrics, so that the next start can register them again
	must.OK(t, r.Start(0))
	r.WaitReady()
}

func gather(t *testing.T, g prometheus.Gatherer) map[string]float64 {
	t.Helper()
	families, err := g.Gather()
	must.OK(t, err)
	values := make(map[string]float64)
	for _, f := range families {
		m := f.GetMetric()[0]
		values[f.GetName()] = m.GetGauge().GetValue() + m.GetCounter().GetValue() // A metric is a gauge or a counter, never both.
	}
	return values
}

func TestStoppedNodeRejectsEveryCall(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Nodes: 1})
		n := r.Node(0)
		must.OK(t, r.Stop(0))
		ctx := context.Background()
		if err := n.Read(ctx, func(*store.View) error { return nil }); !errors.Is(err, node.ErrStopped) {
			t.Errorf("read: %v; want node.ErrStopped", err)
		}
		if _, err := n.Propose(ctx, clustertest.Disable(crypto.NewKeyID())); !errors.Is(err, node.ErrStopped) {
			t.Errorf("write: %v; want node.ErrStopped", err)
		}
		if err := n.Ready(ctx); !errors.Is(err, node.ErrStopped) {
			t.Errorf("ready: %v; want node.ErrStopped", err)
		}
		if s := n.Status(); s.Role != "stopped" {
			t.Errorf(`role %q; want "stopped"`, s.Role)
		}
		must.OK(t, n.Shutdown(ctx)) // A second shutdown is harmless.
	})
}

// Every node drops a key's material from memory when the key is disabled, scheduled for deletion or destroyed.
func TestMaterialLeavesMemoryWithItsKey(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var clock shiftedClock
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) { c.Now = clock.now }})
		ctx := within(t, time.Minute)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		// The function use loads the key's material on every node. That works for a disabled key too, because the method
		// Cipher leaves the check of the key's state to its caller.
		use := func() {
			t.Helper()
			for i := range r.Len() {
				must.OK(t, r.Node(i).Read(ctx, func(v *store.View) error {
					k, err := v.Key(key)
					if err != nil {
						return err
					}
					_, err = r.Node(i).Cipher(v, k, k.PrimaryVersion)
					return err
				}))
				if !r.Node(i).IsReady(key) {
					t.Fatalf("node %d did not cache the material that it used", i)
				}
			}
		}
		waitEvicted := func() {
			t.Helper()
			for i := range r.Len() {
				waitFor(t, func() bool { return !r.Node(i).IsReady(key) })
			}
		}
		use()
		must.OK(t, clustertest.ResultError(r.Node(0).Propose(ctx, clustertest.Disable(key))))
		waitEvicted()
		use()
		must.OK(t, clustertest.ResultError(r.Node(0).Propose(ctx, schedule(key))))
		waitEvicted()
		use()
		clock.offset.Store(int64(8 * 24 * time.Hour)) // The deletion is due after seven days.
		for i := range r.Len() {
			waitFor(t, func() bool {
				_, err := stateOf(ctx, r, i, key)
				return errors.Is(err, store.ErrKeyNotFound)
			})
		}
		waitEvicted()
	})
}
