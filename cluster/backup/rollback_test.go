package backup

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"meridian/store/durable"
	"meridian/store/storetest/must"
)

// rolledBackRegion is a region whose nodes' disks were rolled back to an old state. Their shared backup directory still
// has a newer revocation list (the "later list"), which records disabled keys and other revocations. A node must save
// that list under another name before it writes its own.
type rolledBackRegion struct {
	*region
	dir Dir
	old *RevocationList
}

func newRolledBackRegion(t *testing.T) *rolledBackRegion {
	r := newRegion(t)
	return &rolledBackRegion{r, Dir(t.TempDir()), r.list()}
}

// putLaterList writes a revocation list that is newer than the rolled-back state, by one more disabled key. It returns
// the file's content.
func (r *rolledBackRegion) putLaterList(key byte) []byte {
	r.disable(r.key(key, "r1"))
	r.ok(r.dir.PutList(r.list(), "a", r.ring))
	return must.Get(os.ReadFile(r.dir.ListPath("r1")))
}

// start simulates the start of a node whose state was rolled back. The node tries once to write its revocation list,
// and any error from that is returned. The callback onDetection runs when the node finds that the list in the backup
// directory is newer than its own state.
func (r *rolledBackRegion) start(node string, onDetection func()) error {
	s := r.newScheduler(node, onDetection)
	s.writeList(r.Context())
	return s.errList
}

func (r *rolledBackRegion) newScheduler(node string, onDetection func()) *Scheduler {
	s := NewScheduler(Config{
		Node:       node,
		Ring:       r.ring,
		Logger:     slog.New(slog.DiscardHandler),
		Now:        func() time.Time { return r.old.Time },
		StartIndex: func(string) (uint64, bool) { return r.old.Index, false },
		CatchUp:    func(context.Context) (uint64, error) { return r.old.Index, nil },
		List:       func(context.Context) (*RevocationList, error) { return new(*r.old), nil },
		RolledBack: func(uint64) bool {
			onDetection()
			return true
		},
	})
	s.SetSchedule(Schedule{To: string(r.dir)})
	return s
}

// wantPreserved checks the backup directory after a region's disks were rolled back. The current revocation list must
// be the rolled-back region's own, and the saved copies of newer lists must have exactly the given contents. The helper
// then deletes the copies one by one, as an operator would. A node must keep reporting the rollback until the last copy
// is gone.
func (r *rolledBackRegion) wantPreserved(want ...[]byte) {
	r.Helper()
	if got := must.Get(ReadRevocationFile(r.dir.ListPath("r1"))).lists[0].Index; got != r.old.Index {
		r.Errorf("the current list has index %d, want %d", got, r.old.Index)
	}
	var got [][]byte
	for _, path := range must.Get(filepath.Glob(r.dir.path("*" + rollbackSuffix))) {
		r.wantRollback(r.start("a", func() {}))
		got = append(got, must.Get(os.ReadFile(path)))
		r.ok(os.Remove(path))
	}
	if !slices.EqualFunc(got, want, bytes.Equal) {
		r.Errorf("the preserved lists are\n%s\nwant\n%s", got, want)
	}
	r.ok(r.start("a", func() {}))
}

func (r *rolledBackRegion) wantRollback(err error) {
	r.Helper()
	if !errors.Is(err, errRolledBack) {
		r.Errorf("the node reports %v, want the rollback", err)
	}
}

// forEachSync runs test once for each of the four disk syncs that a rolled-back node makes while it saves a copy of the
// newer revocation list and writes its own. Each run calls interrupt in place of that sync. At the end of each run, the
// copy must exist.
func forEachSync(t *testing.T, interrupt func(*rolledBackRegion) error, test func(*rolledBackRegion)) {
	for step, name := range []string{"preserved list", "directory of the preserved list", "current list", "its directory"} {
		t.Run(name, func(t *testing.T) {
			r := newRolledBackRegion(t)
			later := r.putLaterList(1)
			realSync := durable.Sync
			defer func() { durable.Sync = realSync }()
			syncs := 0
			durable.Sync = func(*os.File) error {
				syncs++
				if syncs == step+1 {
					return interrupt(r)
				}
				return nil
			}
			test(r)
			if syncs <= step {
				t.Fatalf("the node has synced only %d times", syncs)
			}
			r.wantPreserved(later)
		})
	}
}

// A rolled-back node saves a copy of the newer revocation list, and then writes its own. During one of its disk syncs,
// a second node does the same. Both must report the rollback, and exactly one copy of the newer list must remain.
func TestLaterListSurvivesAnotherNodeAtEachStep(t *testing.T) {
	overtake := func(r *rolledBackRegion) error {
		r.wantRollback(r.start("b", func() {}))
		return nil
	}
	forEachSync(t, overtake, func(r *rolledBackRegion) { r.wantRollback(r.start("a", func() {})) })
}

// A rolled-back node saves a copy of the newer revocation list, and then writes its own. It crashes at one of the disk
// syncs on the way. After a restart it must report the rollback, and the copy must exist.
func TestLaterListSurvivesACrashAtEachStep(t *testing.T) {
	errCrash := errors.New("crash")
	forEachSync(t, func(*rolledBackRegion) error { return errCrash }, func(r *rolledBackRegion) {
		if err := r.start("a", func() {}); !errors.Is(err, errCrash) {
			r.Errorf("the node reports %v, want the crash", err)
		}
		r.wantRollback(r.start("a", func() {}))
	})
}

// A rolled-back node finds a revocation list that is newer than its own state, and must save a copy. Another node
// overwrites the list right after this node has read it. The copy must still have the content that was read.
func TestLaterListSurvivesBeingReplacedAfterItWasRead(t *testing.T) {
	r := newRolledBackRegion(t)
	later := r.putLaterList(1)
	r.wantRollback(r.start("a", func() {
		r.ok(os.Remove(r.dir.ListPath("r1")))
		r.ok(r.dir.PutList(r.old, "b", r.ring))
	}))
	r.wantPreserved(later)
}

// A region is rolled back to an older state twice. Each time, its node finds a revocation list that is newer than that
// state, and saves a copy. The second copy must not overwrite the first.
func TestSecondRollbackKeepsBothLists(t *testing.T) {
	r := newRolledBackRegion(t)
	first := r.putLaterList(1)
	r.wantRollback(r.start("a", func() {}))
	second := r.putLaterList(2)
	r.wantRollback(r.start("a", func() {}))
	r.wantPreserved(second, first)
}

// A rolled-back node must save a copy of the newer revocation list, and then write its own. A full disk interrupts it.
// By the time it retries, the region's log index has overtaken that of the newer list, so the list no longer looks
// newer. The node must still report the rollback and save the copy.
func TestLaterListSurvivesAFullDiskUntilTheRegionHasPassedIt(t *testing.T) {
	forEachSync(t, func(*rolledBackRegion) error { return syscall.ENOSPC }, func(r *rolledBackRegion) {
		s := r.newScheduler("a", func() {})
		s.writeList(r.Context())
		r.old.Index += 100 // The rolled-back region applies more writes, and so passes the index of the newer list.
		s.writeList(r.Context())
		r.wantRollback(s.errList)
	})
}

// Two nodes were rolled back, and both have found a revocation list that is newer than their state. The faster node
// saves a copy of that list, and writes its own in its place. When the slower node then tries to save a copy too, it
// must neither remove the faster node's list nor add a second copy.
func TestSlowNodeLeavesTheCurrentListInPlace(t *testing.T) {
	r := newRolledBackRegion(t)
	later := r.putLaterList(1)
	read := must.Get(ReadRevocationFile(r.dir.ListPath("r1")))
	r.wantRollback(r.start("a", func() {}))
	r.ok(r.dir.preserveList(read, "b"))
	r.wantPreserved(later)
}
