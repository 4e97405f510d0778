package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"go.etcd.io/bbolt"

	"meridian/store/durable"
	"meridian/store/storepb"
)

// Restore replaces the state with a snapshot. The snapshot is written to a temporary file, synced and fully verified
// before it replaces the state file. Until then the old state is intact, even after a crash. Readers continue during
// the restore and see either the old or the new state. Restore returns only after all views of the old state are
// closed.
//
// The state only moves forward. A snapshot at or below the applied index is skipped without an error, so that no
// acknowledged write is undone.
//
// An error before the files are swapped leaves the store unchanged: ErrSnapshot, ErrForeignSnapshot, ErrCorrupt,
// ErrFeatureLevel or an I/O error. An error during the swap leaves the store unusable.
func (s *Store) Restore(r io.Reader) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if err := s.fatalError(); err != nil {
		return err
	}
	trailer, err := s.receiveSnapshot(r)
	if err != nil {
		return errors.Join(err, s.discardNewFile())
	}
	stale, err := s.compareSnapshot(trailer)
	if err == nil && !stale {
		err = s.checkNewFile(trailer)
	}
	if err != nil || stale {
		return errors.Join(err, s.discardNewFile())
	}
	if err := s.swapInNewFile(); err != nil {
		return err
	}
	s.cfg.Logger.Info("restored a snapshot", "index", trailer.AppliedIndex, "term", trailer.AppliedTerm)
	return nil
}

// receiveSnapshot writes the snapshot's database to newPath, syncs it, and returns the snapshot's trailer.
func (s *Store) receiveSnapshot(r io.Reader) (*storepb.SnapshotTrailer, error) {
	f, err := s.cfg.OpenFile(s.newPath(), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, fmt.Errorf("store: restore: %w", err)
	}
	trailer, err := readSnapshot(r, f)
	if err == nil {
		err = durable.Sync(f)
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	return trailer, nil
}

// compareSnapshot compares a snapshot's trailer with the current state. It returns ErrForeignSnapshot for another
// cluster or data epoch, but only if both sides have a region. It reports the snapshot as stale if it is not newer than
// the state.
func (s *Store) compareSnapshot(t *storepb.SnapshotTrailer) (stale bool, err error) {
	v, err := s.View()
	if err != nil {
		return false, err
	}
	defer v.Close()
	region, ok := v.Region()
	if ok && len(t.ClusterId) > 0 && !bytes.Equal(region.Identity(), slices.Concat(t.ClusterId, t.DataEpoch)) {
		return false, ErrForeignSnapshot
	}
	if t.AppliedIndex <= v.Index() {
		s.cfg.Logger.Info("skipped a snapshot that is not newer than the state",
			"snapshot", t.AppliedIndex, "applied", v.Index())
		return true, nil
	}
	return false, nil
}

// checkNewFile verifies the file at newPath completely, and checks that it matches the snapshot's trailer. It first
// adds the bucket that a file of an earlier build lacks.
func (s *Store) checkNewFile(t *storepb.SnapshotTrailer) error {
	db, err := s.openDatabase(s.newPath())
	if err != nil {
		return err
	}
	err = catchCorruption(func() error { return addMissingBuckets(db) })
	if err == nil {
		err = checkDatabase(db, t)
	}
	return errors.Join(err, db.Close())
}

// checkDatabase checks that this build supports a database, that the database matches the trailer, and that its records
// and pages are intact.
func checkDatabase(db *bbolt.DB, t *storepb.SnapshotTrailer) error {
	v, err := openView(db, newRecordCaches())
	if err != nil {
		return err
	}
	defer v.Close()
	if err := checkStateSupported(v); err != nil {
		return err
	}
	r, _ := v.Region()
	sameState := v.state.AppliedIndex == t.AppliedIndex && v.state.AppliedTerm == t.AppliedTerm &&
		bytes.Equal(v.state.StateHash, t.StateHash)
	sameRegion := bytes.Equal(r.ClusterID, t.ClusterId) && bytes.Equal(r.DataEpoch, t.DataEpoch) &&
		r.FeatureLevel == t.FeatureLevel
	if !sameState || !sameRegion {
		return fmt.Errorf("%w: the trailer does not match the state", ErrSnapshot)
	}
	return v.check(context.Background(), io.Discard)
}

// swapInNewFile renames the file at newPath over the state file, switches the store to it, and waits until all views of
// the old state are closed. An error leaves the store unusable. The caller must hold s.writeMu.
func (s *Store) swapInNewFile() (err error) {
	old, err := s.beginWrite()
	if err != nil {
		return errors.Join(err, s.discardNewFile())
	}
	defer func() { s.endWrite(nil, nil, err) }()
	if err := s.moveIntoPlace(); err != nil {
		return err
	}
	db, err := s.openDatabase(s.cfg.Path)
	if err != nil {
		return err
	}
	if err := s.install(db); err != nil {
		return errors.Join(err, db.Close())
	}
	if err := old.Close(); err != nil { // waits for the readers of the old state
		return fmt.Errorf("store: close the replaced state: %w", err)
	}
	return nil
}

// discardNewFile removes the file at newPath, if it exists.
func (s *Store) discardNewFile() error {
	if err := removeFile(s.newPath()); err != nil {
		return fmt.Errorf("store: restore: %w", err)
	}
	return nil
}
