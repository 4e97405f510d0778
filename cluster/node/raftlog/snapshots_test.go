package raftlog

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// A snapshot that this process has not verified, or cannot open, must be reported once for a full check.
func TestUnverifiedOrUnreadableSnapshotNeedsACheck(t *testing.T) {
	tier.Slow(t)
	s, good, _ := newSnapshots(t)
	sink := receive(t, s, 1, good, len(good))
	must.OK(t, sink.Close())
	wantCheckAfterOpen := func(when string, want bool) {
		t.Helper()
		if _, content, err := s.Open(sink.ID()); err == nil {
			must.OK(t, content.Close())
		} else if !want {
			t.Errorf("%s: Open returned %v; want no error", when, err)
		}
		if got := s.NeedsCheck(); got != want {
			t.Errorf("%s: NeedsCheck returned %t; want %t", when, got, want)
		}
		if s.NeedsCheck() {
			t.Errorf("%s: a second call of NeedsCheck returned true; want false", when)
		}
		if !s.reading.TryLock() {
			t.Fatalf("%s: the snapshot still counts as open; want it released", when)
		}
		s.reading.Unlock()
	}
	wantCheckAfterOpen("just written", false)

	s, err := OpenSnapshots(s.dir, s.limits, hclog.NewNullLogger())
	must.OK(t, err)
	wantCheckAfterOpen("after a restart", true)
	must.OK(t, s.Check(t.Context(), sink.ID(), always))
	wantCheckAfterOpen("after a check", false)
	must.OK(t, os.Truncate(filepath.Join(s.Path(sink.ID()), snapshotState), 10))
	wantCheckAfterOpen("truncated", true)
}

// The files of a snapshot hold wrapped keys, and take as much space as the state. None may stay behind.
func TestSnapshotThatIsNotKeptLeavesNoFiles(t *testing.T) {
	tier.Slow(t)
	s, good, bad := newSnapshots(t)
	wantNoFiles := func(when string) {
		t.Helper()
		left, err := filepath.Glob(s.Path("*"))
		must.OK(t, err)
		if len(left) > 0 {
			t.Fatalf("%s, the directory has %q; want nothing", when, left)
		}
	}
	if receive(t, s, 1, bad, len(bad)).Close() == nil {
		t.Fatal("a damaged snapshot was accepted")
	}
	wantNoFiles("after a damaged snapshot")

	must.OK(t, receive(t, s, 2, good, len(good)).Cancel())
	wantNoFiles("after a cancelled snapshot")

	complete := receive(t, s, 3, good, len(good))
	must.OK(t, complete.Close())
	must.OK(t, s.Remove(complete.ID()))
	wantNoFiles("after a removal")

	interrupted := receive(t, s, 4, good, len(good))
	defer func() { _ = interrupted.Cancel() }() // closes its files
	_, err := OpenSnapshots(s.dir, s.limits, hclog.NewNullLogger())
	must.OK(t, err)
	wantNoFiles("after a crash during a snapshot")
}
