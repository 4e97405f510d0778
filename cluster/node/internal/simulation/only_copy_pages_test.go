package simulation

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/node/nodeerr"
)

// zeroBucketPage zeroes the branch page at the root of a stopped node's bucket, or the first page below it.
func (r *agedRegion) zeroBucketPage(n *simNode, bucket string, firstChild bool) {
	const (
		flagsAt      = 8
		branchFlag   = 1
		firstChildAt = 24
	)
	path := filepath.Join(n.dir, "state.db")
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true})
	r.must(err)
	var id int
	r.must(errors.Join(db.View(func(tx *bbolt.Tx) error {
		id = int(tx.Bucket([]byte(bucket)).Root())
		return nil
	}), db.Close()))
	size := os.Getpagesize()
	content := r.readStart(path)
	if binary.NativeEndian.Uint16(content[id*size+flagsAt:]) != branchFlag {
		r.Fatalf("bucket %s has no branch page", bucket)
	}
	if firstChild {
		id = int(binary.NativeEndian.Uint64(content[id*size+firstChildAt:]))
	}
	clear(content[id*size:][:size])
	r.must(os.WriteFile(path, content, 0o600))
}

// A region's only node has a zeroed page in its state file, and no intact snapshot to rebuild the file from. It must
// keep decrypting, report the corruption and keep its snapshots.
//
// The page belongs to the B+tree that indexes keys by creation time. A new key is added to the tree's last leaf. So
// creating a key fails if the root page is zeroed, but succeeds if only the root's first child is.
func TestOnlyCopyServesAfterARestartWithAZeroedPage(t *testing.T) {
	for name, firstChild := range map[string]bool{"branch page": false, "first page": true} {
		t.Run(name, func(t *testing.T) {
			simulateAged(t, 1, func(r *agedRegion) {
				n := r.nodes[0]
				r.createNumberedKeys(intactKeyPrefix, os.Getpagesize()/20, nil) // enough to need a branch page
				key, err := clustertest.CreateKey(r.Context(), n.open.Load(), regionName)
				r.must(err)
				r.stopWithoutASource(n)
				defer r.restore(n, r.save(n)) // undoes the damage for the simulation's final check
				snapshots := r.glob(n, "snapshots/*")
				r.zeroBucketPage(n, "created", firstChild)
				r.start(n)
				r.checkDecrypts(n)
				r.propose(n, clustertest.Disable(key))
				_, err = clustertest.CreateKey(r.Context(), n.open.Load(), regionName)
				if firstChild {
					r.must(err)
				} else if !nodeerr.IsCorrupt(err) {
					r.Errorf("creating a key below the zeroed page returned %v; want an error for corrupt data", err)
				}
				r.restart(n)
				r.advance(2 * shortDay)
				r.checkDecrypts(n)
				if n.status().Disk.Corruption == "" {
					r.Error("status reports no corruption")
				}
				if got := r.glob(n, "snapshots/*"); !slices.Equal(got, snapshots) {
					r.Errorf("the snapshots are %q; want %q", got, snapshots)
				}
				r.kill(n)
			})
		})
	}
}

func TestZeroedBranchPageIsRebuiltFromASnapshot(t *testing.T) {
	simulateAged(t, 1, func(r *agedRegion) {
		n := r.nodes[0]
		r.createNumberedKeys(intactKeyPrefix, os.Getpagesize()/40, nil) // enough to need a branch page
		r.stop(n)
		r.zeroBucketPage(n, "keys", false)
		r.start(n)
		r.checkDecrypts(n)
	})
}

// A region's only node has no intact snapshot, and the records of its "expiry" bucket are corrupt. Every write prunes
// the expired records of that bucket, so writes must fail with a corruption error. Decryption must keep working.
func TestOnlyCopyWithDamagedExpiriesRejectsWritesAndDecrypts(t *testing.T) {
	simulateAged(t, 1, func(r *agedRegion) {
		n := r.nodes[0]
		key, err := clustertest.CreateKey(r.Context(), n.open.Load(), regionName)
		r.must(err)
		r.stopWithoutASource(n)
		defer r.restore(n, r.save(n)) // undoes the damage for the simulation's final check
		r.damageRecords(n, "expiry", "")
		time.Sleep(2 * time.Hour) // Let the records expire, so that the next write prunes them.
		r.start(n)
		r.checkDecrypts(n)
		if _, err := n.open.Load().Propose(r.Context(), clustertest.Disable(key)); !nodeerr.IsCorrupt(err) {
			r.Errorf("the write returned %v; want an error for corrupt data", err)
		}
		r.restart(n)
		r.checkDecrypts(n)
		r.kill(n)
	})
}

// recoveryAdvice runs the preliminary checks of "meridian recover" on a stopped node. It returns the error with which
// they refuse the recovery.
func (r *agedRegion) recoveryAdvice(n *simNode) error {
	s, err := node.OpenRecoverySource(n.config(), false)
	r.must(err)
	preflight, err := s.Preflight(r.Context())
	r.must(errors.Join(err, s.Close()))
	return preflight.Allows(nil)
}

// A region's only node has a zeroed bbolt free list and no intact snapshot. "meridian recover" must advise the operator
// to simply start the node, and must change no file. A recovery that is told to ignore the Raft log must still be able
// to read the state file, and must lose no key.
func TestRecoverReadsAStateWithADamagedFreeList(t *testing.T) {
	simulateAged(t, 1, func(r *agedRegion) {
		n := r.nodes[0]
		r.stopWithoutASource(n)
		damaged := r.damagePage(n, freelistPageAt, func(page []byte) { clear(page) })
		r.checkRejected(r.recoveryAdvice(n), "just start")
		if !bytes.Equal(r.readStart(filepath.Join(n.dir, "state.db")), damaged) {
			r.Error("the rejected recovery has changed the state file")
		}
		if left := r.glob(n, "*.partial"); len(left) != 0 {
			r.Errorf("the rejected recovery has left %q", left)
		}
		s, err := node.OpenRecoverySource(n.config(), true)
		r.must(err)
		r.must(errors.Join(s.Recover(r.Context(), nil, nil), s.Close()))
		r.continueWith(n)
		r.checkDecrypts(n)
	})
}

// The state file of a region's only node is corrupt or missing. While an intact snapshot exists, "meridian recover"
// must advise just starting the node, which rebuilds the state. With the snapshots corrupt too, it must say that a
// recovery cannot help.
func TestRecoverPromisesAStartOnlyWithAStateOrASource(t *testing.T) {
	for name, damage := range map[string]func(*agedRegion, *simNode){
		"record":  func(r *agedRegion, n *simNode) { r.damageRecords(n, "aliases", "alias/7") },
		"root":    func(r *agedRegion, n *simNode) { r.damagePage(n, rootPageAt, func(page []byte) { clear(page) }) },
		"missing": func(r *agedRegion, n *simNode) { r.must(os.Remove(filepath.Join(n.dir, "state.db"))) },
	} {
		t.Run(name, func(t *testing.T) {
			simulateAged(t, 1, func(r *agedRegion) {
				n := r.nodes[0]
				r.stop(n)
				defer r.restore(n, r.save(n)) // undoes the damage for the simulation's final check
				damage(r, n)
				r.checkRejected(r.recoveryAdvice(n), "just start")
				r.damageSnapshots(n)
				r.checkRejected(r.recoveryAdvice(n), "a recovery cannot help")
			})
		})
	}
}
