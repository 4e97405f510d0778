package node_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storetest/must"
)

// A follower restarts under its old id with an empty data directory, so it has forgotten its votes. It must exit with
// ErrReplaced, even if only one of the other two voters is up.
func TestNodeWithAWipedDiskIsRejected(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		wiped := r.Follower()
		r.Kill(wiped)
		r.Wipe(wiped)
		if err := r.Start(wiped); err != nil {
			t.Fatal(err)
		}
		waitFor(t, func() bool { return r.Exited(wiped) != nil })
		if err := r.Exited(wiped); !errors.Is(err, node.ErrReplaced) {
			t.Fatalf("error %v, want ErrReplaced", err)
		}
		// Either of the other two voters can detect the wiped node by itself.
		for i := range r.Len() {
			if i == wiped {
				continue
			}
			r.Kill(i)
			r.Wipe(wiped)
			if err := r.Start(wiped); err != nil {
				t.Fatal(err)
			}
			waitFor(t, func() bool { return r.Exited(wiped) != nil })
			if err := r.Exited(wiped); !errors.Is(err, node.ErrReplaced) {
				t.Fatalf("without node %d: error %v, want ErrReplaced", i, err)
			}
			if err := r.Start(i); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestRegionFormsOnlyOnceAllVotersHaveStarted(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.Prepare(t, clustertest.Options{})
		for i := range 2 {
			if err := r.Start(i); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(20 * time.Second) // In simulated time, this is enough for more than a hundred elections.
		for i := range 2 {
			if r.Node(i) != nil {
				t.Fatalf("node %d formed the region with two of three voters", i)
			}
			must.OK(t, r.Exited(i))
		}
		if err := r.Start(2); err != nil {
			t.Fatal(err)
		}
		r.WaitReady()
	})
}

func TestLostOrDamagedStateIsRebuilt(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(t *testing.T, state string){
		"removed": func(t *testing.T, state string) { must.OK(t, os.Remove(state)) },
		"no database at all": func(t *testing.T, state string) {
			must.OK(t, os.WriteFile(state, []byte(strings.Repeat("nothing of the kind", 1000)), 0o600))
		},
		"emptied": func(t *testing.T, state string) { must.OK(t, os.Truncate(state, 0)) },
		"marked as damaged": func(t *testing.T, state string) {
			must.OK(t, os.WriteFile(filepath.Join(filepath.Dir(state), "state.damaged"), nil, 0o600))
		},
	} {
		for _, snapshot := range []bool{false, true} {
			runSimulated(t, name+map[bool]string{false: ", from the log", true: ", from a snapshot"}[snapshot], func(t *testing.T) {
				r := clustertest.New(t, clustertest.Options{Nodes: 1, Configure: func(_ int, c *node.Config) {
					c.Timing.TrailingLogs = 4
				}})
				ctx := within(t, 30*time.Second)
				var keys []crypto.KeyID
				create := func(count int) {
					for range count {
						key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
						must.OK(t, err)
						keys = append(keys, key)
					}
				}
				create(20)
				if snapshot {
					must.OK(t, r.Stop(0)) // A clean stop takes a snapshot, and compacts the log.
					must.OK(t, r.Start(0))
					r.WaitReady()
					create(10)
				}
				r.Kill(0)
				spoil(t, filepath.Join(r.Dir(0), "state.db"))
				must.OK(t, r.Start(0))
				r.WaitReady()
				for _, key := range keys {
					if state, err := stateOf(ctx, r, 0, key); err != nil || state != store.Enabled {
						t.Fatalf("key %s: stateOf() returned %v, %v; want Enabled and no error", key, state, err)
					}
				}
				if err := r.Exited(0); err != nil {
					t.Error(err)
				}
			})
		}
	}
}

// Releases up to 0.3.0 left the marker file state.reading behind if they died while reading the state. The marker does
// not prove corruption, because the process may simply have been killed. So a node that finds it at its start must keep
// an intact state, and delete the marker.
func TestIntactStateIsKeptAfterRunsThatDiedReadingIt(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Nodes: 1})
		r.Kill(0)
		must.OK(t, os.WriteFile(filepath.Join(r.Dir(0), "state.reading"), []byte(".."), 0o600))
		must.OK(t, r.Start(0))
		r.WaitReady()
		files, err := filepath.Glob(filepath.Join(r.Dir(0), "state.*"))
		if err != nil || len(files) != 1 {
			t.Errorf("files %q, %v; want only state.db", files, err)
		}
	})
}

// Each case deletes a file of a stopped node, or swaps it for an older one or one from another cluster. The start must
// fail with the error for that case.
func TestStartRejectsMissingForeignOrOutdatedFiles(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		spoil func(t *testing.T, r, other *clustertest.Cluster)
		want  error
	}{
		"log removed": {func(t *testing.T, r, _ *clustertest.Cluster) {
			must.OK(t, os.Remove(filepath.Join(r.Dir(0), "raft.db")))
		}, node.ErrNoLog},
		"state of another cluster": {func(t *testing.T, r, other *clustertest.Cluster) {
			copyFile(t, filepath.Join(other.Dir(0), "state.db"), filepath.Join(r.Dir(0), "state.db"))
		}, node.ErrReplaced},
		"state of another cluster, of other nodes": {func(t *testing.T, r, _ *clustertest.Cluster) {
			other := clustertest.New(t, clustertest.Options{Nodes: 1, Prefix: "z"})
			waitRegistered(t, other, 0)
			other.Kill(0)
			copyFile(t, filepath.Join(other.Dir(0), "state.db"), filepath.Join(r.Dir(0), "state.db"))
		}, node.ErrForeignData},
		"log of another cluster": {func(t *testing.T, r, other *clustertest.Cluster) {
			copyFile(t, filepath.Join(other.Dir(0), "raft.db"), filepath.Join(r.Dir(0), "raft.db"))
		}, node.ErrReplaced},
		"older log, newer state": {func(t *testing.T, r, _ *clustertest.Cluster) {
			log := filepath.Join(r.Dir(0), "raft.db")
			copyFile(t, log, log+".old")
			must.OK(t, r.Start(0))
			r.WaitReady()
			for range 10 {
				_, err := clustertest.CreateKey(within(t, 10*time.Second), r.Node(0), regionName)
				must.OK(t, err)
			}
			r.Kill(0)
			must.OK(t, os.Rename(log+".old", log))
		}, node.ErrLogTail},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := clustertest.New(t, clustertest.Options{Nodes: 1})
			other := clustertest.New(t, clustertest.Options{Nodes: 1})
			for _, region := range []*clustertest.Cluster{r, other} {
				waitRegistered(t, region, 0)
				region.Kill(0)
			}
			test.spoil(t, r, other)
			err := r.Start(0)
			if !errors.Is(err, test.want) {
				t.Fatalf("error %v, want %v", err, test.want)
			}
		})
	}
	runSimulated(t, "another node or region is configured", func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Nodes: 1})
		r.Kill(0)
		c := r.Config(0)
		c.NodeID, c.Voters[0].ID = "z", "z"
		_, err := node.Open(t.Context(), c)
		c.Voters[0].ID = "n1"
		if !errors.Is(err, node.ErrForeignData) {
			t.Errorf("error %v, want ErrForeignData", err)
		}
		c = r.Config(0)
		c.Account = "other"
		if _, err := node.Open(t.Context(), c); !errors.Is(err, node.ErrForeignData) {
			t.Errorf("error %v, want ErrForeignData", err)
		}
	})
}

func TestNodeThatWasDownCatchesUpFromASnapshot(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) {
			c.Timing.SnapshotThreshold, c.Timing.SnapshotInterval, c.Timing.TrailingLogs = 20, 50*time.Millisecond, 4
		}})
		ctx := within(t, time.Minute)
		away := r.Follower()
		r.Kill(away)
		writer := r.Node(r.Leader())
		var keys []crypto.KeyID
		for range 120 {
			key, err := clustertest.CreateKey(ctx, writer, regionName)
			must.OK(t, err)
			keys = append(keys, key)
		}
		// The leader compacts its log, and so drops entries that the stopped node lacks.
		must.OK(t, clustertest.ResultError(writer.Propose(ctx, clustertest.Disable(keys[0]))))
		waitFor(t, func() bool { return len(snapshotsIn(t, r.Dir(r.Leader()))) > 0 })
		must.OK(t, r.Start(away))
		r.WaitReady()
		if len(snapshotsIn(t, r.Dir(away))) == 0 {
			t.Error("the node caught up without a snapshot, so the test proves nothing")
		}
		for i, key := range keys {
			want := store.Enabled
			if i == 0 {
				want = store.Disabled
			}
			if state, err := stateOf(ctx, r, away, key); err != nil || state != want {
				t.Fatalf("key %d: %v, %v; want %v", i, state, err, want)
			}
		}
		// The node can also restart from the installed snapshot.
		r.Kill(away)
		must.OK(t, r.Start(away))
		r.WaitReady()
	})
}

func snapshotsIn(t *testing.T, dir string) []string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, "snapshots", "*", "meta.json"))
	must.OK(t, err)
	var done []string
	for _, path := range found {
		if !strings.HasSuffix(filepath.Dir(path), ".tmp") {
			done = append(done, path)
		}
	}
	return done
}

func waitFor(t *testing.T, reached func() bool) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !reached(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the condition did not become true within 30 seconds")
		}
	}
}

// waitRegistered waits until the id of node i is in the replicated state, which happens shortly after the node becomes
// ready.
func waitRegistered(t *testing.T, r *clustertest.Cluster, i int) {
	t.Helper()
	ctx := within(t, 30*time.Second)
	waitFor(t, func() (registered bool) {
		err := r.Node(i).Read(ctx, func(v *store.View) (err error) {
			_, registered, err = v.Node(r.Config(i).NodeID)
			return err
		})
		return err == nil && registered
	})
}

// One node's Raft log has a corrupt entry. A second node has an intact copy of that entry, and the third node has none.
// The corrupt copy must never be applied or replicated.
func TestDamagedLogEntryReachesNobody(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		ctx := within(t, 60*time.Second)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		r.Kill(2)
		from := 0
		if r.Node(1).Status().Role == "leader" {
			from = 1
		}
		must.OK(t, clustertest.ResultError(r.Node(from).Propose(ctx, clustertest.Describe(key, "payments-UNIQUE"))))
		r.Kill(0)
		r.Kill(1)
		log := filepath.Join(r.Dir(0), "raft.db")
		data, err := os.ReadFile(log)
		must.OK(t, err)
		if !bytes.Contains(data, []byte("payments-UNIQUE")) {
			t.Fatal("the description is not in the log")
		}
		must.OK(t, os.WriteFile(log, bytes.ReplaceAll(data, []byte("payments-UNIQUE"), []byte("payments-UNIQUX")), 0o600))
		for i := range 3 {
			if err := r.Start(i); err != nil && !errors.Is(err, node.ErrLogCorrupt) {
				t.Fatalf("node %d: Start returned %v; want no error or node.ErrLogCorrupt", i, err)
			}
		}
		for _, i := range []int{1, 2} {
			var description string
			for {
				err := r.Node(i).Read(ctx, func(v *store.View) error {
					k, err := v.Key(key)
					if err == nil {
						description = k.Description
					}
					return err
				})
				if err == nil {
					break
				}
				if ctx.Err() != nil {
					t.Fatalf("node %d: Key returned %v; want no error", i, err)
				}
				time.Sleep(clustertest.Latency)
			}
			if description != "payments-UNIQUE" {
				t.Errorf("node %d has the description %q; want payments-UNIQUE", i, description)
			}
		}
	})
}

// A crash leaves no recent snapshot, and neither does the stop of a large region.
func TestLoneNodeStartsWithACorruptEntryThatItHasApplied(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Nodes: 1})
		ctx := within(t, 60*time.Second)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		must.OK(t, err)
		for _, description := range []string{"payments-UNIQUE", "latest"} {
			must.OK(t, clustertest.ResultError(r.Node(0).Propose(ctx, clustertest.Describe(key, description))))
		}
		r.Kill(0)
		log := filepath.Join(r.Dir(0), "raft.db")
		data, err := os.ReadFile(log)
		must.OK(t, err)
		if !bytes.Contains(data, []byte("payments-UNIQUE")) {
			t.Fatal("the description is not in the log")
		}
		must.OK(t, os.WriteFile(log, bytes.ReplaceAll(data, []byte("payments-UNIQUE"), []byte("payments-UNIQUX")), 0o600))

		for start := range 2 {
			must.OK(t, r.Start(0))
			r.WaitReady()
			_, err = clustertest.CreateKey(ctx, r.Node(0), regionName)
			must.OK(t, err)
			must.OK(t, r.Node(0).Read(ctx, func(v *store.View) error {
				k, err := v.Key(key)
				if err == nil && k.Description != "latest" {
					t.Errorf("after start %d, the description is %q; want latest", start, k.Description)
				}
				return err
			}))
			r.Kill(0)
		}
	})
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	data, err := os.ReadFile(from)
	must.OK(t, err)
	must.OK(t, os.WriteFile(to, data, 0o600))
}
