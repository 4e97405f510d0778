package simulation

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"meridian/cluster/node/nodeerr"
	"meridian/store"
)

// meetDamageInARead starts a stopped node, corrupts one of its aliases, and reads that alias. It postpones the node's
// periodic integrity check, so that the read is the first to find the corruption.
func (r *agedRegion) meetDamageInARead(n *simNode) {
	r.Helper()
	r.day = 1000 * time.Hour
	r.start(n)
	r.awaitService(n)
	r.flip(filepath.Join(n.dir, "state.db"), []byte("alias/7"), 8*len("alias/"))
	err := n.open.Load().Read(r.Context(), func(v *store.View) error {
		_, err := v.Alias("alias/7")
		return err
	})
	if unavailable, ok := errors.AsType[*nodeerr.UnavailableError](err); !ok || !unavailable.Corrupt {
		r.Fatalf("the read returned %v; want an UnavailableError for corrupt data", err)
	}
}

// A read finds a corrupt record on a region's only node, which has no intact snapshot to rebuild from. The node must
// report the corruption, stay up, and keep decrypting.
func TestReadThatFindsDamageDoesNotStopTheOnlyCopy(t *testing.T) {
	simulateAged(t, 1, func(r *agedRegion) {
		n := r.nodes[0]
		r.stopWithoutASource(n)
		// The simulation checks every node when the test ends. So save an intact copy of the disk now, and put it back
		// before that check.
		defer r.restore(n, r.save(n))
		r.meetDamageInARead(n)
		r.await("the damage in the status", func() bool { return n.status().Disk.Corruption != "" })
		r.must(n.exitError())
		r.checkDecrypts(n)
	})
}

// A read finds a corrupt record on one of three nodes. That node must exit, rebuild its state at the restart, and
// decrypt again.
func TestReadThatFindsDamageLeadsToARebuild(t *testing.T) {
	simulateAged(t, 3, func(r *agedRegion) {
		n := r.nodes[0]
		r.stop(n)
		r.meetDamageInARead(n)
		r.supervise("a rebuild", func() bool { return r.rebuilds == 1 })
		r.checkDecrypts(n)
	})
}
