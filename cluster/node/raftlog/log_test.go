package raftlog

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"meridian/cluster/base/disk"
	"meridian/store/durable/durabletest"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"meridian/store/storetest/must"
)

// Raft empties the log when it installs a snapshot, but only if the log declares itself monotonic. Otherwise a former
// leader's uncommitted entries could survive. The declaration must be visible through Raft's LogCache.
func TestRaftLogIsEmptiedForASnapshot(t *testing.T) {
	db, err := raftboltdb.NewBoltStore(filepath.Join(t.TempDir(), "raft.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	s := &Log{backend: checksumLog{db}, watchdog: disk.NewWatchdog(time.Minute, nil), fail: func(err error) { t.Error(err) }}
	logs, err := raft.NewLogCache(512, s)
	if err != nil {
		t.Fatal(err)
	}
	if m, ok := raft.LogStore(logs).(raft.MonotonicLogStore); !ok || !m.IsMonotonic() {
		t.Fatal("Raft keeps the end of the log when it installs a snapshot")
	}

	entries := func(from, to, term uint64) (e []*raft.Log) {
		for i := from; i <= to; i++ {
			e = append(e, &raft.Log{Index: i, Term: term, Type: raft.LogNoop})
		}
		return e
	}
	if err := logs.StoreLogs(entries(1, 100, 1)); err != nil {
		t.Fatal(err)
	}
	if err := logs.DeleteRange(1, 100); err != nil { // Raft does this after it has installed a snapshot at entry 50.
		t.Fatal(err)
	}
	first, _ := logs.FirstIndex()
	last, err := logs.LastIndex()
	if err != nil || first != 0 || last != 0 {
		t.Fatalf("entries %d to %d, %v; want none", first, last, err)
	}
	if err := logs.StoreLogs(entries(51, 60, 2)); err != nil {
		t.Fatal(err)
	}
	for i := uint64(1); i <= 100; i++ {
		var entry raft.Log
		err := s.GetLog(i, &entry)
		if here := i >= 51 && i <= 60; here != (err == nil) || here && entry.Term != 2 {
			t.Errorf("entry %d: got term %d, %v; want exactly the entries 51 to 60 to exist, with term 2",
				i, entry.Term, err)
		}
	}
}

// If a leader resends the first entries after a snapshot, Raft looks up the entry before them, which the log no longer
// has. GetLog then returns that entry's index and term from the snapshot.
func TestRaftLogKnowsTheEntryBeforeItsFirst(t *testing.T) {
	db, err := raftboltdb.NewBoltStore(filepath.Join(t.TempDir(), "raft.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	s := &Log{backend: checksumLog{db}, watchdog: disk.NewWatchdog(time.Minute, nil), fail: func(err error) { t.Error(err) }}
	snapshotTerms := map[uint64]uint64{1: 1, 30: 2, 40: 3, 60: 5}
	s.snapshotTerm = func(index uint64) (uint64, bool) {
		term, ok := snapshotTerms[index]
		return term, ok
	}
	for _, tc := range []struct {
		from, to uint64 // the entries in the log
		known    uint64 // the index that GetLog must answer from a snapshot, or 0 for none
	}{
		{from: 41, to: 50, known: 40},
		{from: 31, to: 50, known: 30},
		{from: 35, to: 50}, // no snapshot ends at 34, the entry before the log's first
		{},                 // an empty log
		{from: 2, to: 9},   // entry 1 is never taken from a snapshot
	} {
		for i := tc.from; i > 0 && i <= tc.to; i++ {
			if err := s.StoreLog(&raft.Log{Index: i, Term: 9}); err != nil {
				t.Fatal(err)
			}
		}
		for i := uint64(1); i <= 70; i++ {
			var entry raft.Log
			err := s.GetLog(i, &entry)
			switch {
			case i == tc.known && (err != nil || entry.Index != i || entry.Term != snapshotTerms[i]):
				t.Errorf("log from %d, entry %d: got %+v, %v; want the snapshot's term %d",
					tc.from, i, entry, err, snapshotTerms[i])
			case i != tc.known && (err == nil) != (i >= tc.from && i <= tc.to):
				t.Errorf("log from %d, entry %d: got %+v, %v; want an error unless the log has it",
					tc.from, i, entry, err)
			}
		}
		if err := s.DeleteRange(1, 70); err != nil {
			t.Fatal(err)
		}
	}
}

// Creating the log must sync its directory exactly once, after the log file has got its final name. durabletest.Syncs
// describes each sync as "PATH with NAMES": the synced path, and the entries of the directory at that moment.
func TestCreatingTheLogSyncsItsDirectory(t *testing.T) {
	dir := t.TempDir()
	got := durabletest.Syncs(t, dir, func() error {
		return createFile(filepath.Join(dir, File), func(raft.StableStore) error { return nil })
	})
	if want := []string{". with " + File}; !slices.Equal(got, want) {
		t.Errorf("synced %q; want %q", got, want)
	}
}

// raft-boltdb does not expose its database, so this test can check only the options. The tests in
// cmd/meridian/tests/faults check the actual system calls.
func TestRaftLogIsSynced(t *testing.T) {
	if o := boltOptions("x"); o.NoSync || o.BoltOptions.NoSync || o.BoltOptions.NoGrowSync {
		t.Errorf("the options are %+v, %+v; want none that skips a sync", o, o.BoltOptions)
	}
}

// Entry 2 of 3 is a configuration. The log must know that when it stores the entry, and when it scans it after a
// restart.
func TestNewestConfigurationIsKnownFromWritesAndScans(t *testing.T) {
	backend := checksumLog{raft.NewInmemStore()}
	entries := []*raft.Log{{Index: 1}, {Index: 2, Type: raft.LogConfiguration}, {Index: 3}}
	must.OK(t, backend.StoreLogs(entries))
	for name, learn := range map[string]func(*Log) error{
		"StoreLogs":          func(l *Log) error { return l.StoreLogs(entries) },
		"FindConfigurations": func(l *Log) error { return l.FindConfigurations(1, 3) },
		"FindConfigurationsIfIntact": func(l *Log) error {
			_, err := l.FindConfigurationsIfIntact(1, 3)
			return err
		},
	} {
		l := &Log{backend: backend, watchdog: disk.NewWatchdog(time.Minute, nil)}
		must.OK(t, learn(l))
		if got := l.NewestConfiguration(); got != 2 {
			t.Errorf("after %s, the newest configuration is entry %d; want 2", name, got)
		}
	}
}
