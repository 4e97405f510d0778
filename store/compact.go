package store

import (
	"context"
	"errors"
	"io"

	"go.etcd.io/bbolt"
)

// maxStoredFreePages is the length up to which each commit stores bbolt's list of free pages: 32 KiB for 16 MiB of
// pages.
//
// A stored list lets Open skip most of the file. But bbolt writes the whole list in each commit, and cannot reuse pages
// from the end of the file while an older view is open (https://github.com/etcd-io/bbolt/issues/14). Each list would
// then name the pages of all earlier lists, and the file would grow exponentially. So a longer list is kept in memory
// only, until it has shrunk or the store is closed.
const maxStoredFreePages = 4096

// unusedPages returns the number of pages that are free, or that only open views still need.
func unusedPages(db *bbolt.DB) int {
	stats := db.Stats()
	return stats.FreePageN + stats.PendingPageN
}

// storeFreelist writes the free list if the last commit has left it out. A failure only slows the next Open.
func (s *Store) storeFreelist(db *bbolt.DB) {
	if !db.NoFreelistSync {
		return
	}
	db.NoFreelistSync = false
	tx, err := begin(db, true)
	if err == nil {
		err = catchCorruption(tx.Commit)
	}
	if err != nil {
		s.stuck = errors.Is(err, ErrCorrupt) // bbolt has panicked
		s.cfg.Logger.Warn("failed to store the list of free pages: the next start reads the whole state file", "error", err)
	}
}

// Space describes how a state file uses its pages.
type Space struct {
	UsedBytes   int64 // pages that hold the current state
	UnusedBytes int64 // pages that are free, or that only open views still need
}

// IsSwollen reports whether most of the file, and at least 16 MiB, is unused, so that [Store.Compact] is worth its
// time.
func (s Space) IsSwollen() bool { return s.UnusedBytes > max(s.UsedBytes, 16<<20) }

// Space returns how the state file uses its pages. It reads none of them.
func (s *Store) Space() (Space, error) {
	return FromView(s, func(v *View) (Space, error) { return v.Space(), nil })
}

// Space is [Store.Space] for a view that was just opened. Later writes make it less exact.
func (v *View) Space() Space {
	db := v.tx.DB()
	unused := min(int64(unusedPages(db))*int64(db.Info().PageSize), v.tx.Size())
	return Space{UsedBytes: v.tx.Size() - unused, UnusedBytes: unused}
}

// Compact replaces the state file with a copy that has no unused pages. The copy needs about Space.UsedBytes on the
// disk. Writes wait meanwhile, and Compact returns only after all views of the old file are closed.
//
// The old file stays intact until the copy is synced and verified, even after a crash. An error before the files are
// swapped leaves the store unchanged: ErrCorrupt, the context's error or an I/O error. An error during the swap leaves
// the store unusable.
func (s *Store) Compact(ctx context.Context) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	v, err := s.Snapshot()
	if err != nil {
		return err
	}
	err = s.copyIntoNewFile(ctx, v)
	v.Close()
	if err != nil {
		return errors.Join(err, s.discardNewFile())
	}
	return s.swapInNewFile()
}

// copyIntoNewFile writes the records of a view to a new file at newPath, and verifies that file.
func (s *Store) copyIntoNewFile(ctx context.Context, v *View) error {
	next, stop := v.pullRecords(ctx)
	defer stop()
	if err := s.loadIntoFile(s.newPath(), next); err != nil {
		return err
	}
	return s.checkNewFile(v.trailer(0))
}

// CompactTo writes the state to a new file without unused pages, which the caller must remove, also after an error. It
// writes the keys and values that it reads to pace, which can slow it down or stop it. It returns ErrCorrupt for any
// damage that [Store.Check] finds.
func (v *View) CompactTo(ctx context.Context, path string, pace io.Writer) error {
	progress := reportProgress(ctx, pace)
	// The copy has new pages, so a later check of the copy would miss damage to these.
	if err := v.pages.Walk(ctx, func(_, key, value []byte) error { return progress(key, value) }); err != nil {
		return asCorrupt(err)
	}
	next, stop := v.pullRecords(ctx)
	defer stop()
	return v.store.loadIntoFile(path, func() (Record, error) {
		r, err := next()
		if err != nil {
			return r, err
		}
		return r, progress(r.key, r.value)
	})
}
