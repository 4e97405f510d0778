package node_test

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/store"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// abandoned is the directory of a snapshot that Raft was still writing when the node was killed.
const abandoned = "9-999999-1.tmp"

// Each case stops one of three nodes, damages its data directory, and starts it again. The node must end up with all
// keys and the same state as its peers. A metric must show the source from which it rebuilt the state. The node must
// not exit on the way, except if only a comparison with its peers can reveal the damage. It must then exit with
// ErrStateDiffers, and recover after a restart.
func TestDamagedDataFolderHeals(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("skipped with -short: this test is too slow under the race detector")
	}
	t.Parallel()
	tests := []struct {
		name    string
		source  string // from where the state must be rebuilt; not checked if empty
		differs bool   // whether only a comparison with the other nodes reveals the damage
		damage  func(t *testing.T, r *damagedCluster, i int)
	}{
		{"state deleted", "snapshot", false, func(t *testing.T, r *damagedCluster, i int) { remove(t, r.path(i, "state.db")) }},
		{"state empty", "snapshot", false, func(t *testing.T, r *damagedCluster, i int) { truncate(t, r.path(i, "state.db"), 0) }},
		{"state cut short", "snapshot", false, func(t *testing.T, r *damagedCluster, i int) {
			truncate(t, r.path(i, "state.db"), 3*4096+100)
		}},
		{"state is another file", "snapshot", false, func(t *testing.T, r *damagedCluster, i int) {
			copyFile(t, r.path(i, "raft.db"), r.path(i, "state.db"))
		}},
		{"state and newest snapshot deleted", "", false, func(t *testing.T, r *damagedCluster, i int) {
			names := r.snapshots(i)
			remove(t, r.path(i, "state.db"), names[len(names)-1])
		}},
		{"state and all snapshots deleted", "peer", false, func(t *testing.T, r *damagedCluster, i int) {
			remove(t, append(r.snapshots(i), r.path(i, "state.db"))...)
		}},
		{"state deleted, snapshots cut short", "peer", false, func(t *testing.T, r *damagedCluster, i int) {
			remove(t, r.path(i, "state.db"))
			for _, name := range r.snapshots(i) {
				truncate(t, filepath.Join(name, "state.bin"), 5000)
			}
		}},
		{"state deleted, a bit flipped in each snapshot", "peer", false, func(t *testing.T, r *damagedCluster, i int) {
			remove(t, r.path(i, "state.db"))
			for _, name := range r.snapshots(i) {
				flip(t, filepath.Join(name, "state.bin"), 3*4096+77, 3)
			}
		}},
		{"snapshots deleted", "state", false, func(t *testing.T, r *damagedCluster, i int) { remove(t, r.snapshots(i)...) }},
		{"snapshots empty", "state", false, func(t *testing.T, r *damagedCluster, i int) {
			for _, name := range r.snapshots(i) {
				truncate(t, filepath.Join(name, "state.bin"), 0)
			}
		}},
		{"left over from a crash", "", false, func(t *testing.T, r *damagedCluster, i int) {
			for _, name := range []string{"state.db.new", "raft.db.new"} {
				if err := os.WriteFile(r.path(i, name), make([]byte, 10000), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if err := os.MkdirAll(r.path(i, "snapshots", abandoned), 0o700); err != nil {
				t.Fatal(err)
			}
		}},
		{"state differs", "peer", true, func(t *testing.T, r *damagedCluster, i int) { makeDiffer(t, r.path(i, "state.db")) }},
	}
	for n, test := range tests {
		runSimulated(t, test.name, func(t *testing.T) {
			r := newDamagedCluster(t, clustertest.Options{})
			i := n % r.Len()
			if n%2 == 0 {
				r.Kill(i)
			} else if err := r.Stop(i); err != nil {
				t.Fatal(err)
			}
			test.damage(t, r, i)
			// Skip these writes in the cases that make the node's state differ from its peers'. They could make the
			// leader send a snapshot, which would repair the difference before the node detects it.
			if !test.differs {
				r.write(10)
			}
			ended := r.run(i)
			if test.differs {
				for limit := time.Now().Add(time.Minute); ended == nil && time.Now().Before(limit); time.Sleep(10 * time.Millisecond) {
					ended = r.run(i)
				}
				if !errors.Is(ended, node.ErrStateDiffers) {
					t.Fatalf("the node exited with %v; want ErrStateDiffers", ended)
				}
			} else if ended != nil {
				t.Errorf("the node exited with %+v; want it to keep running", ended)
			}
			if r.ended != nil {
				t.Errorf("nodes exited with %v; want them to keep running", r.ended)
			}
			for _, source := range []string{"log", "snapshot", "state", "peer"} {
				want := 0.0
				if source == test.source {
					want = 1
				}
				if got := r.metric(i, "meridian_state_rebuilds_total", source); got != want && test.source != "" {
					t.Errorf("the state was rebuilt from %s %v times; want %v", source, got, want)
				}
			}
			if _, err := os.Stat(r.path(i, "snapshots", abandoned)); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("Stat of the unfinished snapshot returned %v; want it removed", err)
			}
		})
	}
}

// A node's state file is copied. Later the node is stopped, and the file is replaced by that old copy. This happens
// twice: after 2 further writes, and after another 80. Both times, the node must catch up with its peers, whether or
// not its Raft snapshot is newer than the copy.
func TestOlderStateHeals(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("skipped with -short: this test is too slow under the race detector")
	}
	clustertest.Simulate(t, func(t *testing.T) {
		r := newDamagedCluster(t, clustertest.Options{Configure: shortLogs})
		const i = 2
		if err := r.Stop(i); err != nil {
			t.Fatal(err)
		}
		copyFile(t, r.path(i, "state.db"), r.path(i, "copy"))
		for _, keys := range []int{2, 80} {
			r.run(i)
			r.write(keys)
			r.run(i)
			if err := r.Stop(i); err != nil {
				t.Fatal(err)
			}
			copyFile(t, r.path(i, "copy"), r.path(i, "state.db"))
		}
		r.run(i)
	})
}

// Bits flip in a killed node's state file. After its restart, the node must end up with the same state as its peers. It
// can find the corruption either during a read or in its integrity check after a crash, and then rebuilds the state.
func TestFlippedBitsHeal(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("skipped with -short: this test is too slow under the race detector")
	}
	clustertest.Simulate(t, func(t *testing.T) {
		random := rand.New(rand.NewPCG(1, 2))
		r := newDamagedCluster(t, clustertest.Options{})
		rebuilds := 0.0
		for round := range 6 {
			i := round % r.Len()
			used, err := r.Node(i).StateSize() // The file is much longer, because bbolt grows it in large steps.
			must.OK(t, err)
			r.Kill(i)
			for range 20 {
				flip(t, r.path(i, "state.db"), random.Int64N(used), random.IntN(8))
			}
			r.write(2)
			// If the start itself meets a corrupt record, it fails, and the next one rebuilds the state.
			if err := r.Start(i); !errors.Is(err, store.ErrCorrupt) {
				must.OK(t, err)
			}
			r.run(i)
			// The integrity check begins within checkDelay, and makes the node exit if it finds corruption. The node
			// must be back before the next round kills another, or the region would have no quorum.
			time.Sleep(2 * checkDelay)
			r.run(i)
			for _, source := range []string{"log", "snapshot", "peer"} {
				rebuilds += r.metric(i, "meridian_state_rebuilds_total", source)
			}
		}
		if rebuilds < 1 {
			t.Error("no node has rebuilt its state, so the flipped bits hit only unused space or went unnoticed")
		}
		for i := range r.Len() {
			r.run(i)
		}
	})
}
