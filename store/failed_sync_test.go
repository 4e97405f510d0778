package store

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"meridian/store/durable/durabletest"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/tier"
)

// A snapshot that could not be synced must not replace the state. If the directory cannot be synced, a power loss may
// bring the old file back, so the store must accept no further write.
func TestRestoreStopsAtAFailedSync(t *testing.T) {
	tier.Slow(t)
	source := newRegion(t)
	source.mustApply(createKey(1))
	snapshot := source.snapshot()
	durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
		dir := memdir.New(t)
		s, err := Open(Config{Path: filepath.Join(dir, "state.db"), InitialMmapSize: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		fault.Run(func() error { return s.Restore(bytes.NewReader(snapshot)) })
		switch fault.Path() {
		case s.newPath():
			if index, _ := s.Applied(); index != 0 {
				t.Errorf("the store is at index %d of a snapshot that is not synced, want 0", index)
			}
			if _, err := os.Stat(s.newPath()); err == nil {
				t.Error("the snapshot that is not synced was left behind")
			}
		case dir:
			if s.fatalError() == nil {
				t.Error("the store accepts writes, although the new file's name is not synced")
			}
		}
	})
}

// If the directory cannot be synced, a power loss may bring the old file back, and would undo any later write.
func TestCompactStopsAtAFailedSync(t *testing.T) {
	tier.Slow(t)
	durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
		r := newRegion(t)
		r.mustApply(createKey(1))
		fault.Run(func() error { return r.store.Compact(t.Context()) })
		if fault.Path() == filepath.Dir(r.path) && r.store.fatalError() == nil {
			t.Error("the store accepts writes, although the new file's name is not synced")
		}
	})
}

func TestOpenReportsAFailedSync(t *testing.T) {
	durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
		path := filepath.Join(memdir.New(t), "state.db")
		fault.Run(func() error {
			s, err := Open(Config{Path: path, InitialMmapSize: 1 << 20})
			if err != nil {
				return err
			}
			return s.Close()
		})
	})
}
