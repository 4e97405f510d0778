package node_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storetest/damage"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// serveAll starts a region's only node, reads all keys, and kills the node. If the node finds its state corrupt,
// serveAll tries once more, because the next start rebuilds the state.
func serveAll(t *testing.T, r *clustertest.Cluster, keys []crypto.KeyID) (err error) {
	for range 2 {
		err = r.Start(0)
		ctx := within(t, time.Minute)
		for err == nil && r.Exited(0) == nil && ctx.Err() == nil && (r.Node(0) == nil || r.Node(0).Ready(ctx) != nil) {
			time.Sleep(10 * time.Millisecond)
		}
		for _, key := range keys {
			if err == nil && r.Exited(0) == nil {
				_, err = stateOf(ctx, r, 0, key)
			}
		}
		err = errors.Join(err, r.Exited(0))
		r.Kill(0)
		if !errors.Is(err, store.ErrCorrupt) {
			break
		}
	}
	return err
}

// The state file opens, but has a corrupt record that start-up reads later. The first start fails, and the second
// rebuilds the state.
func TestStateThatFailsTheStartIsRebuiltAtTheNext(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Nodes: 1})
		key, err := clustertest.CreateKey(within(t, time.Minute), r.Node(0), regionName)
		must.OK(t, err)
		r.Kill(0)
		db, err := bbolt.Open(filepath.Join(r.Dir(0), "state.db"), 0o600, nil)
		must.OK(t, err)
		must.OK(t, db.Update(func(tx *bbolt.Tx) error {
			return tx.Bucket([]byte("region")).Put([]byte("roster"), []byte("a record without a checksum"))
		}))
		must.OK(t, db.Close())
		if err := r.Start(0); !errors.Is(err, store.ErrCorrupt) {
			t.Fatalf("the first start returned %v; want ErrCorrupt", err)
		}
		must.OK(t, serveAll(t, r, []crypto.KeyID{key}))
	})
}

// A node recovers from a corrupt page in any file except the Raft log. For the log, it may instead exit with one of
// the errors after which systemd does not restart it.
func TestNodeHealsOrStopsAfterADamagedPageOfAnyFile(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Nodes: 1})
		var keys []crypto.KeyID
		for i := range 40 {
			key, err := clustertest.CreateKey(within(t, time.Minute), r.Node(0), regionName)
			must.OK(t, err)
			keys = append(keys, key)
			if i == 20 {
				must.OK(t, r.Stop(0)) // takes a snapshot
				must.OK(t, r.Start(0))
				r.WaitReady()
			}
		}
		r.Kill(0)
		good := memdir.New(t)
		files, err := filepath.Glob(filepath.Join(r.Dir(0), "snapshots", "*", "*"))
		must.OK(t, err)
		for _, name := range []string{"raft.db", "state.db", "members.json"} {
			files = append(files, filepath.Join(r.Dir(0), name))
		}
		content := map[string][]byte{}
		for _, path := range files {
			content[path], err = os.ReadFile(path)
			must.OK(t, err)
			content[path] = content[path][:min(len(content[path]), 1<<20)] // bbolt grows a file far beyond its pages
			damage.Replace(t, path, content[path])
		}
		must.OK(t, os.CopyFS(good, os.DirFS(r.Dir(0))))
		for _, path := range files {
			all := slices.Collect(damage.Sweep(content[path], 1, tier.Size(8, 1)))
			for i := 0; i < len(all); i += tier.Size(len(all)/10+1, 1) {
				must.OK(t, os.RemoveAll(r.Dir(0)))
				must.OK(t, os.CopyFS(r.Dir(0), os.DirFS(good)))
				all[i].Apply(t, path)
				err := serveAll(t, r, keys)
				isRejected := errors.Is(err, node.ErrNoLog) || errors.Is(err, node.ErrLogCorrupt) ||
					errors.Is(err, node.ErrLogTail)
				if err != nil && (filepath.Base(path) != "raft.db" || !isRejected) {
					t.Fatalf("%s, %s: %v", filepath.Base(path), all[i].Name, err)
				}
			}
		}
	})
}
