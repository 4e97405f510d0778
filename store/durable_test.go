package store

import (
	"bytes"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/bbolt"

	"meridian/store/durable/durabletest"
)

// A state file takes its place for good, and a snapshot's only once it is on
// disk itself.
func TestStateFileIsOnDisk(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "state.db")
	var s *Store
	made := durabletest.Syncs(t, dir, func() (err error) {
		s, err = Open(Config{Path: path, InitialMmapSize: 1 << 20})
		return err
	})
	if want := []string{". with state.db"}; !slices.Equal(made, want) {
		t.Errorf("when it is made: synced %q, want %q", made, want)
	}
	defer s.Close()
	first := s.db
	source := newRegion(t)
	source.mustApply(createKey(1))
	data := source.snapshot()
	restored := durabletest.Syncs(t, dir, func() error { return s.Restore(bytes.NewReader(data)) })
	if want := []string{"state.db.new with state.db state.db.new", ". with state.db"}; !slices.Equal(restored, want) {
		t.Errorf("when it is replaced: synced %q, want %q", restored, want)
	}
	for name, db := range map[string]*bbolt.DB{"made": first, "restored": s.db} {
		if db.NoSync || db.NoGrowSync {
			t.Errorf("%s: what is applied is not synced", name)
		}
	}
}
