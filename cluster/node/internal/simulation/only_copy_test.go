package simulation

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/internal/datadir"
	"meridian/store"
)

// limitSpace restarts a node with a disk that has enough space for writes, but not for rebuilding the state. It returns
// the number of free bytes, which the caller can change.
func (r *agedRegion) limitSpace(n *simNode) *atomic.Uint64 {
	free := new(atomic.Uint64)
	free.Store(12 << 20)
	configure := n.configure
	n.configure = func(c *node.Config) {
		configure(c)
		c.Disk.MinFree = 1 << 20
		c.Disk.Reserve = -1
		c.Disk.Free = func(string) (uint64, error) { return free.Load(), nil }
	}
	r.restart(n)
	r.awaitService(r.nodes...)
	return free
}

// checkWaitsForSpace checks that a node with a corrupt state keeps serving, and reports a lack of space for a rebuild.
// It returns the number of bytes that the rebuild needs.
func (r *agedRegion) checkWaitsForSpace(n *simNode) uint64 {
	r.Helper()
	r.advance(4 * shortDay)
	r.must(n.exitError())
	r.checkDecrypts(n)
	status := n.status().Disk
	if status.Corruption == "" || status.RebuildNeeds <= status.Free {
		r.Fatalf("the disk's status is %+v; want corruption, and a need for more space", status)
	}
	return status.RebuildNeeds
}

// A region's only node finds a corrupt record, but lacks the disk space to rebuild its state. It must keep decrypting,
// and rebuild as soon as it has exactly the space that its status asks for.
func TestLoneNodeServesUntilItsRebuildHasSpace(t *testing.T) {
	simulateAged(t, 1, func(r *agedRegion) {
		n := r.nodes[0]
		free := r.limitSpace(n)
		r.flipRecord(n, "created", 1)
		r.checkWaitsForSpace(n)
		r.restart(n)
		needed := r.checkWaitsForSpace(n)
		free.Store(needed - 1)
		r.checkWaitsForSpace(n)
		free.Store(needed)
		r.supervise("a rebuild", func() bool { return r.rebuilds == 1 })
		r.checkDecrypts(n)
		if status := n.status().Disk; status.Corruption != "" || status.RebuildNeeds != 0 {
			r.Errorf("after the rebuild, the disk's status is %+v; want no corruption", status)
		}
	})
}

// One of three nodes has a corrupt record, and no disk space to rebuild its state. It must keep serving while the
// quorum depends on it, and exit once both other nodes are up.
func TestNodeWithoutSpaceStopsOnlyBesideAHealthyQuorum(t *testing.T) {
	simulateAged(t, 3, func(r *agedRegion) {
		n := r.nodes[0]
		free := r.limitSpace(n)
		r.kill(r.nodes[2])
		r.flipRecord(n, "created", 1)
		r.checkWaitsForSpace(n)
		r.start(r.nodes[2])
		r.await("an exit", func() bool { return errors.Is(n.exitError(), store.ErrCorrupt) })
		free.Store(1 << 30)
		r.restart(n)
		r.checkDecrypts(n)
	})
}

func (r *agedRegion) glob(n *simNode, pattern string) []string {
	paths, err := filepath.Glob(filepath.Join(n.dir, pattern))
	r.must(err)
	return paths
}

// stopWithoutASource stops a node and corrupts both of its snapshots, so that it cannot rebuild its state from them.
func (r *agedRegion) stopWithoutASource(n *simNode) {
	r.nextDay()
	r.stop(n)
	r.damageSnapshots(n)
}

func (r *agedRegion) damageSnapshots(n *simNode) {
	for _, path := range r.glob(n, "snapshots/*/state.bin") {
		r.flip(path, []byte("alias/7"), 0)
	}
}

// The offsets at which a meta page of bbolt stores the numbers of the root page and of the free list's page.
const (
	rootPageAt     = 32
	freelistPageAt = 48
)

// damagePage applies the function change to one page of a stopped node's state.db, and returns the file's new content.
// The parameter "at" selects the page: pass rootPageAt or freelistPageAt.
func (r *agedRegion) damagePage(n *simNode, at int, change func(page []byte)) []byte {
	const txIDAt = 64
	size := os.Getpagesize()
	path := filepath.Join(n.dir, "state.db")
	content := r.readStart(path)
	meta := content
	if binary.NativeEndian.Uint64(content[size+txIDAt:]) > binary.NativeEndian.Uint64(content[txIDAt:]) {
		meta = content[size:]
	}
	change(content[int(binary.NativeEndian.Uint64(meta[at:]))*size:][:size])
	r.must(os.WriteFile(path, content, 0o600))
	return content
}

// A region's only node has a corrupt bbolt free list and no intact snapshot. When it starts, it must repair its state,
// and set aside the original file. It must then take an intact snapshot. The test proves that by deleting the state, so
// that the node has to rebuild it from the snapshot.
func TestOnlyCopySurvivesADamagedFreeList(t *testing.T) {
	for name, change := range map[string]func(page []byte){
		// Bytes 10 and 11 of the page count the free pages. The 8-byte page numbers follow from byte 16.
		"page out of range": func(page []byte) { page[21] ^= 1 },
		"zeroed":            func(page []byte) { clear(page) },
		"too short":         func(page []byte) { clear(page[10:12]) }, // the file still opens
	} {
		t.Run(name, func(t *testing.T) {
			simulateAged(t, 1, func(r *agedRegion) {
				n := r.nodes[0]
				r.stopWithoutASource(n)
				damaged := r.damagePage(n, freelistPageAt, change)
				r.must(os.WriteFile(filepath.Join(n.dir, datadir.SuspectMarker), nil, 0o600))
				r.day = 24 * time.Hour // Delay the periodic integrity check, so that any repair must be the one made at startup.
				r.start(n)
				r.checkDecrypts(n)
				r.write(n)
				if corruption := n.status().Disk.Corruption; corruption != "" {
					r.Errorf("status reports %q; want no corruption", corruption)
				}
				kept := r.glob(n, "state.db.damaged-*")
				if len(kept) != 1 || !bytes.Equal(r.readStart(kept[0]), damaged) {
					r.Errorf("kept %q; want the unchanged original", kept)
				}

				r.advance(3 * shortDay)
				r.kill(n)
				r.must(os.Remove(filepath.Join(n.dir, "state.db")))
				r.start(n)
				r.checkDecrypts(n)
			})
		})
	}
}

// A one-node region has a marker file that says that its state is corrupt, although the state is intact. Its snapshots
// really are corrupt. The node must start from the existing state, and must not set aside a copy of the state file.
func TestOnlyCopyThatPassesTheCheckIsNotCopied(t *testing.T) {
	simulateAged(t, 1, func(r *agedRegion) {
		n := r.nodes[0]
		r.stopWithoutASource(n)
		r.must(os.WriteFile(filepath.Join(n.dir, datadir.CorruptMarker), nil, 0o600))
		r.start(n)
		r.checkDecrypts(n)
		if kept := r.glob(n, "state.db.*"); len(kept) != 0 {
			r.Errorf("the start left %q; want no further file", kept)
		}
	})
}

// checkStartFails checks that the node fails to start with ErrLogGap, twice: it has nothing to rebuild its state from.
func (r *agedRegion) checkStartFails(n *simNode) {
	r.Helper()
	for range 2 {
		c := n.config()
		n.configure(&c)
		if _, err := node.Open(r.Context(), c); !errors.Is(err, node.ErrLogGap) {
			r.Fatalf("the start returned %v; want ErrLogGap", err)
		}
	}
}

// In a one-node region, the root page of the bbolt state file is zeroed, and the snapshots are corrupt. The node must
// fail to start, and must neither change its state file nor delete a snapshot.
func TestStartLeavesAnUnusableOnlyCopyAlone(t *testing.T) {
	simulateAged(t, 1, func(r *agedRegion) {
		n := r.nodes[0]
		r.stopWithoutASource(n)
		defer r.restore(n, r.save(n)) // undoes the damage for the simulation's final check
		snapshots := r.glob(n, "snapshots/*")
		damaged := r.damagePage(n, rootPageAt, func(page []byte) { clear(page) })
		r.checkStartFails(n)
		if !bytes.Equal(r.readStart(filepath.Join(n.dir, "state.db")), damaged) {
			r.Error("the state file has changed")
		}
		if got := r.glob(n, "snapshots/*"); !slices.Equal(got, snapshots) {
			r.Errorf("the snapshots are %q; want %q", got, snapshots)
		}
	})
}

// The only node's state file is missing, and both of its snapshots are corrupt. It must fail to start. It may rename the
// snapshots, but must delete neither, because they are the last copies of the data.
func TestLoneNodeWithoutAStateKeepsAllDamagedSnapshots(t *testing.T) {
	simulateAged(t, 1, func(r *agedRegion) {
		n := r.nodes[0]
		r.stopWithoutASource(n)
		defer r.restore(n, r.save(n)) // undoes the damage for the simulation's final check
		r.must(os.Remove(filepath.Join(n.dir, "state.db")))
		r.checkStartFails(n)
		kept := append(r.glob(n, "snapshots/*"), r.glob(n, "snapshot.damaged-*")...)
		if len(kept) != 2 {
			r.Errorf("kept %q; want both snapshots", kept)
		}
	})
}

// A corrupt snapshot has a timestamp an hour in the future, so it still looks like the newest after the node has taken
// a replacement. The node must remove it. Otherwise it would take another snapshot at every integrity check.
func TestDamagedSnapshotFromTheFutureIsReplacedOnce(t *testing.T) {
	simulateAged(t, 1, func(r *agedRegion) {
		n := r.nodes[0]
		r.advance(3 * shortDay)
		dir, _ := r.newestSnapshot(n)
		future := fmt.Sprint(dir[:strings.LastIndex(dir, "-")+1], time.Now().Add(time.Hour).UnixMilli())
		meta := r.readStart(filepath.Join(dir, "meta.json"))
		meta = bytes.Replace(meta, []byte(filepath.Base(dir)), []byte(filepath.Base(future)), 1)
		r.must(os.WriteFile(filepath.Join(dir, "meta.json"), meta, 0o600))
		r.must(os.Rename(dir, future))
		r.flip(filepath.Join(future, "state.bin"), []byte("alias/7"), 0)
		r.await("the removal", func() bool { return !datadir.Exists(future) })
		replaced := r.glob(n, "snapshots/*")
		r.advance(3 * shortDay)
		if got := r.glob(n, "snapshots/*"); len(got) == 0 || !slices.Equal(got, replaced) {
			r.Errorf("the snapshots are %q; want %q", got, replaced)
		}
	})
}
