package usage

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"meridian/crypto"
	"meridian/store/boltfile"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// countKeys counts one call for each of the keys 0, stride, 2*stride and so on, below keys. It saves whenever the buffer
// of unsaved counters is half full.
func (n *fakeNode) countKeys(tb testing.TB, keys, stride int, at time.Time) {
	must.OK(tb, n.runExclusive(tb.Context(), func() error {
		for i := 0; i < keys; i += stride {
			if len(n.unsaved) == MaxUnsaved/2 {
				must.OK(tb, n.save())
			}
			sum := sha256.Sum256(fmt.Append(nil, i))
			name := counterKey{crypto.KeyID(sum[:]), v1, "application", dayOf(at)}
			n.unsaved.add(name, useStats{1, at.Unix()})
		}
		return nil
	}))
}

// wantCalls checks the total of the calls that countKeys has counted.
func (n *fakeNode) wantCalls(t *testing.T, want uint64) {
	t.Helper()
	var got uint64
	must.OK(t, n.view(func(tx *fileTx) error {
		return tx.versions.scan(nil, func(_ []byte, stats useStats) bool {
			got += stats.calls
			return true
		})
	}))
	for _, stats := range n.unsaved {
		got += stats.calls
	}
	if got != want {
		t.Errorf("got %d calls; want %d", got, want)
	}
}

func (n *fakeNode) txID(t *testing.T) (id int) {
	must.OK(t, n.view(func(tx *fileTx) error {
		id = tx.id
		return nil
	}))
	return id
}

// A save writes at most countersPerStep counters in one bbolt transaction. The map gives the expected number of
// transactions for each number of counters.
func TestSaveTakesBoundedSteps(t *testing.T) {
	for counters, want := range map[int]int{countersPerStep: 1, countersPerStep + 1: 2, 3 * countersPerStep: 3} {
		n := newRegion(t, 1).nodes[0]
		must.OK(t, n.save())
		before := n.txID(t)
		n.countKeys(t, counters, 1, began)
		must.OK(t, n.save())
		if got := n.txID(t) - before; got != want || len(n.unsaved) > 0 {
			t.Errorf("%d counters: got %d commits, and %d unsaved; want %d and none", counters, got, len(n.unsaved), want)
		}
		n.wantCalls(t, uint64(counters))
	}
}

// The node saves a count of 10 calls. The save returns an error, although its transaction has reached the file. The
// node then counts 3 more calls. The next save must notice that the first 10 are already stored, so that the total is
// 13 and not 23.
func TestCommitWhoseLastSyncFailsIsCountedOnce(t *testing.T) {
	n := newRegion(t, 1).nodes[0]
	n.countKeys(t, 10, 1, began)
	counters := maps.Clone(n.unsaved)
	must.OK(t, n.save())
	// Simulate the error: mark the committed transaction as failed, and its counters as still unsaved.
	n.failedStep = &saveStep{txID: n.txID(t), counters: counters}
	n.unsaved = maps.Clone(counters)
	n.countKeys(t, 3, 1, began)
	must.OK(t, n.save())
	n.wantCalls(t, 13)
}

func TestLargeDayIsDeletedInSeveralTransactions(t *testing.T) {
	n := newRegion(t, 1).nodes[0]
	n.countKeys(t, rowsPerStep/2+1, 1, began) // Each counter takes two rows, so these exceed one transaction's limit.
	must.OK(t, n.save())
	before := n.txID(t)
	must.OK(t, n.deleteDay(t.Context(), dayBucketName(dayOf(began))))
	batch, err := n.nextSweepBatch()
	must.OK(t, err)
	if commits := n.txID(t) - before; commits != 2 || batch.oldestDay != nil {
		t.Errorf("got %d commits and the day %v; want 2 and none", commits, batch.oldestDay)
	}
	must.OK(t, boltfile.Inspect(n.cfg.Path, func(_ *bbolt.Tx, pages *boltfile.Pages) error { return pages.Check(t.Context()) }))
}

// A row of an earlier day is corrupted. A save of the next day's counts succeeds, but the full verification must find
// the corruption.
func TestVerifyFindsDamageThatNoSaveTouches(t *testing.T) {
	n := newRegion(t, 1).nodes[0]
	n.countKeys(t, rowsPerStep/2, 1, began)
	n.Count(key, v1, "last user", 1, began)
	must.OK(t, n.runExclusive(t.Context(), n.save))
	must.OK(t, n.verify(t.Context()))
	text, err := os.ReadFile(n.cfg.Path)
	must.OK(t, err)
	// In the database, a row that counts a user's calls has the key "u" followed by the user's name.
	must.OK(t, os.WriteFile(n.cfg.Path, bytes.ReplaceAll(text, []byte("ulast user"), []byte("ulast uses")), 0o600))
	n.countKeys(t, 10, 1, began.Add(day))
	must.OK(t, n.save())
	if err := n.verify(t.Context()); !errors.Is(err, errCorrupt) {
		t.Errorf("got %v; want %v", err, errCorrupt)
	}
}

// A verification of the usage database starts while the buffer of unsaved counters is half full. It must save those
// counters as it goes, or the buffer could overflow during a long verification.
func TestLongVerificationSavesBetweenItsSteps(t *testing.T) {
	tier.Slow(t)
	n := newRegion(t, 1).nodes[0]
	n.countKeys(t, MaxUnsaved/2, 1, began)
	must.OK(t, n.verify(t.Context()))
	if len(n.unsaved) > 0 {
		t.Errorf("got %d unsaved counters; want none", len(n.unsaved))
	}
}

// The test lowers the number of children in a branch page of bbolt. That hides a subtree, although every visible row is
// intact. The maintenance sweep must still report corruption.
func TestSweepDetectsABranchPageThatHidesRows(t *testing.T) {
	n := newRegion(t, 1).nodes[0]
	n.countKeys(t, 500, 1, began)
	must.OK(t, n.save())
	text, err := os.ReadFile(n.cfg.Path)
	must.OK(t, err)
	must.OK(t, n.view(func(tx *fileTx) error {
		const countOffset = 10
		text[int(tx.versions.bucket.Root())*os.Getpagesize()+countOffset]--
		return nil
	}))
	must.OK(t, os.WriteFile(n.cfg.Path, text, 0o600))
	if _, err := n.nextSweepBatch(); !errors.Is(err, boltfile.ErrCorrupt) {
		t.Errorf("got %v; want %v", err, boltfile.ErrCorrupt)
	}
}

// The file does not exist before the first save, or after it was found corrupt. Maintenance then has nothing to do.
func TestNoStepRunsWithoutAFile(t *testing.T) {
	n := newRegion(t, 1).nodes[0]
	must.OK(t, n.runSteps(t.Context(), true, func(*fileTx) (bool, error) {
		t.Error("a step ran; want none")
		return false, nil
	}))
	if _, err := os.Stat(n.cfg.Path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Stat returned %v; want no file", err)
	}
}
