package simulation

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/internal/datadir"
	"meridian/store"
	"meridian/store/storetest/tier"
)

// One bit flips in a record of the leader's state, for each bucket in turn. After three rounds of daily checks and
// snapshots, a restart and a join, every node must still decrypt every ciphertext.
func TestFlippedBitCostsNoKey(t *testing.T) {
	// The bucket "nonces" is left out because it is empty: the store keeps the first 400,000 nonces in the bucket
	// "expiry".
	buckets := []string{
		"meta", "region", "nodes", "keys", "versions", "created", "aliases", "alias-names", "key-aliases", "tags",
		"policies", "due", "tombstones", "results", "expiry", "import-tokens",
	}
	for _, nodes := range []int{1, 3} {
		for seed := range len(buckets) * tier.Size(1, 8) {
			bucket := buckets[seed%len(buckets)]
			t.Run(fmt.Sprintf("%d nodes, %s, seed %d", nodes, bucket, seed), func(t *testing.T) {
				simulateAged(t, nodes, func(r *agedRegion) {
					leader, _ := r.leader(r.nodes...)
					r.flipRecord(leader, bucket, uint64(seed))
					for range 3 {
						r.nextDay()
					}
					r.stop(leader)
					r.start(leader)
					r.write(leader)
					r.checkJoin()
				})
			})
		}
	}
}

// A node gets no requests, so only its periodic checks can find corruption. It must replace a corrupt snapshot, and
// then rebuild its state after a record is corrupted too.
func TestIdleNodeFindsDamage(t *testing.T) {
	simulateAged(t, 1, func(r *agedRegion) {
		n := r.nodes[0]
		damaged, _ := r.newestSnapshot(n)
		r.flip(filepath.Join(damaged, "state.bin"), []byte("alias/7"), 0)
		r.await("another snapshot", func() bool {
			newest, _ := r.newestSnapshot(n)
			return newest != damaged
		})
		r.flipRecord(n, "versions", 1)
		r.supervise("a rebuild", func() bool { return r.rebuilds == 1 })
		r.checkDecrypts(n)
	})
}

// Every node has a corrupt record in its state and in its snapshot, so there is no intact copy to rebuild from. Each
// node must keep serving its other records, report the corruption, and keep its last snapshot. A backup must fail.
func TestNodesWithoutASourceForARebuildKeepServing(t *testing.T) {
	t.Run("one node", func(t *testing.T) { simulateAged(t, 1, serveWithoutASource) })
	t.Run("three nodes", func(t *testing.T) { simulateAged(t, 3, serveWithoutASource) })
}

func serveWithoutASource(r *agedRegion) {
	for _, n := range r.nodes {
		r.damageStateAndSnapshots(n)
	}
	first := r.nodes[0]
	kept, _ := r.newestSnapshot(first)
	r.start(r.nodes...)
	r.write(first)
	backup, err := first.open.Load().Backups().Open(r.Context(), false)
	r.must(err)
	if _, err := io.ReadAll(backup); !errors.Is(err, store.ErrCorrupt) {
		r.Errorf("a backup ended with %v; want ErrCorrupt", err)
	}
	r.must(backup.Close())
	r.advance(5 * shortDay)
	for _, n := range r.nodes {
		r.failToReadDamage(n)
	}
	r.checkDecrypts(r.nodes...)

	// Restart a node with the marker file that makes it check its state at start-up. The status must then show the
	// corruption, although the next daily check is far off.
	r.day = 24 * time.Hour
	r.stop(first)
	r.must(os.WriteFile(filepath.Join(first.dir, datadir.SuspectMarker), nil, 0o600))
	r.start(first)
	r.checkDecrypts(r.nodes...)
	for _, n := range r.nodes {
		if n.status().Disk.Corruption == "" {
			r.Errorf("%s reports no corruption", n.id)
		}
	}
	if newest, _ := r.newestSnapshot(first); newest != kept {
		r.Errorf("the snapshot %s has replaced %s; want the old one kept", newest, kept)
	}
}

// A region's only node has the same corrupt alias in its state and its snapshot. Reading that alias fails, but the node
// must not discard its state: it still decrypts after restarts, even without any snapshot.
func TestOnlyCopyOfTheStateSurvivesAReadOfItsDamagedRecord(t *testing.T) {
	simulateAged(t, 1, func(r *agedRegion) {
		n := r.nodes[0]
		r.damageStateAndSnapshots(n)
		r.day = 24 * time.Hour
		// Remove the marker file that signals a crash. The node then assumes a clean shutdown, and does not check its
		// state at start-up.
		r.must(os.Remove(filepath.Join(n.dir, datadir.RunningMarker)))
		r.start(n)
		r.failToReadDamage(n)
		r.restart(n)
		r.failToReadDamage(n)
		r.checkDecrypts(n)

		r.kill(n)
		r.must(os.RemoveAll(filepath.Join(n.dir, "snapshots")))
		r.start(n)
		r.checkDecrypts(n)
	})
}

func (r *agedRegion) failToReadDamage(n *simNode) {
	r.Helper()
	r.awaitService(n)
	err := n.open.Load().Read(r.Context(), func(v *store.View) error {
		_, err := v.Alias("alias/0")
		return err
	})
	if !errors.Is(err, node.ErrStopped) && !errors.Is(err, node.ErrUnavailable) {
		r.Fatalf("reading a damaged alias returned %v; want ErrStopped or ErrUnavailable", err)
	}
}

// Two nodes have corrupt states and snapshots while the only intact node is down. They must keep decrypting, and both
// must rebuild their states once it is back.
func TestNodeRebuildsOnceAHealthyPeerReturns(t *testing.T) {
	simulateAged(t, 3, func(r *agedRegion) {
		damaged := r.nodes[:2]
		healthy := r.nodes[2]
		r.kill(healthy)
		for _, n := range damaged {
			r.damageStateAndSnapshots(n)
		}
		r.start(damaged...)
		r.advance(3 * shortDay)
		r.checkDecrypts(damaged...)
		r.start(healthy)
		r.supervise("two rebuilds", func() bool { return r.rebuilds == 2 })
		r.nextDay()
		r.checkDecrypts(r.nodes...)
	})
}

// The only node's newest snapshot is corrupted or deleted, and its log is compacted. A new node needs a snapshot, and
// must still be able to join and decrypt, long before the next daily snapshot is due.
func TestLeaderReplacesAnUnusableSnapshot(t *testing.T) {
	for name, harm := range map[string]func(r *agedRegion, dir string){
		"content":      func(r *agedRegion, dir string) { r.flip(filepath.Join(dir, "state.bin"), []byte("alias/7"), 0) },
		"members":      func(r *agedRegion, dir string) { r.flip(filepath.Join(dir, "meta.json"), []byte(`n1"`), 0) },
		"no metadata":  func(r *agedRegion, dir string) { r.must(os.Remove(filepath.Join(dir, "meta.json"))) },
		"no content":   func(r *agedRegion, dir string) { r.must(os.Remove(filepath.Join(dir, "state.bin"))) },
		"no directory": func(r *agedRegion, dir string) { r.must(os.RemoveAll(filepath.Dir(dir))) },
		"damage under a valid checksum": func(r *agedRegion, _ string) {
			r.stop(r.nodes[0])
			repairState := r.damageStateAndSnapshots(r.nodes[0])
			repairState()
			r.start(r.nodes[0])
		},
	} {
		for _, restarts := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", restart: ", restarts), func(t *testing.T) {
				simulateAged(t, 1, func(r *agedRegion) {
					n := r.nodes[0]
					r.day = 24 * time.Hour
					r.stop(n)
					r.start(n)
					r.awaitService(n)
					dir, _ := r.newestSnapshot(n)
					harm(r, dir)
					if restarts {
						r.restart(n)
					}
					r.checkJoin()
				})
			})
		}
	}
}

// A plain file takes the place of the snapshot directory. Status must show a snapshot error until that file is removed,
// and a new node must then be able to join.
func TestStatusNamesASnapshotThatCannotBeReplaced(t *testing.T) {
	simulateAged(t, 1, func(r *agedRegion) {
		n := r.nodes[0]
		dir := filepath.Join(n.dir, "snapshots")
		r.must(os.RemoveAll(dir))
		r.must(os.WriteFile(dir, nil, 0o600))
		r.await("an error", func() bool { return n.status().Disk.SnapshotError != "" })
		r.must(os.Remove(dir))
		r.await("no error", func() bool { return n.status().Disk.SnapshotError == "" })
		r.checkJoin()
	})
}

// While both of its peers are down, a node cannot finish its start. Its status must say whether it waits for them to
// admit it, or for a copy of the state that it has lost.
func TestStartingNodeReportsWhatItWaitsFor(t *testing.T) {
	simulateAged(t, 3, func(r *agedRegion) {
		n := r.nodes[0]
		r.kill(r.nodes...)
		r.start(n)
		r.await("the role waiting", func() bool { return n.status().Role == "waiting" })

		r.kill(n)
		r.must(os.Remove(filepath.Join(n.dir, "state.db")))
		r.must(os.RemoveAll(filepath.Join(n.dir, "snapshots")))
		r.start(n)
		r.await("the role rebuilding", func() bool { return n.status().Role == "rebuilding" })
	})
}
