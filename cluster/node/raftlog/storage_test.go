package raftlog

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"meridian/cluster/base/disk"
)

// faultyLog is a Raft log that fails or blocks every call.
type faultyLog struct {
	logBackend
	err   error
	block chan struct{}
}

func (f *faultyLog) StoreLogs([]*raft.Log) error {
	if f.block != nil {
		<-f.block
	}
	return f.err
}
func (f *faultyLog) GetLog(uint64, *raft.Log) error { return f.err }
func (f *faultyLog) Set([]byte, []byte) error       { return f.err }
func (f *faultyLog) Get([]byte) ([]byte, error)     { return nil, f.err }
func (f *faultyLog) GetUint64([]byte) (uint64, error) {
	return 0, f.err
}

// An I/O error must reach both the caller and the fail callback, which ends the process. A missing entry or key is only
// returned to the caller.
func TestErrorsOfTheRaftLogEndTheProcess(t *testing.T) {
	broken := errors.New("input/output error")
	for name, test := range map[string]struct {
		err   error
		call  func(*Log) error
		fatal bool
	}{
		"append":         {broken, func(s *Log) error { return s.StoreLogs(nil) }, true},
		"read":           {broken, func(s *Log) error { return s.GetLog(1, nil) }, true},
		"set":            {broken, func(s *Log) error { return s.Set(nil, nil) }, true},
		"entry not here": {raft.ErrLogNotFound, func(s *Log) error { return s.GetLog(1, nil) }, false},
		"key not here":   {raftboltdb.ErrKeyNotFound, func(s *Log) error { _, err := s.Get(nil); return err }, false},
		"number missing": {raftboltdb.ErrKeyNotFound, func(s *Log) error { _, err := s.GetUint64(nil); return err }, false},
	} {
		t.Run(name, func(t *testing.T) {
			var fault error
			s := &Log{
				backend:  &faultyLog{err: test.err},
				watchdog: disk.NewWatchdog(time.Second, nil),
				fail:     func(err error) { fault = err },
			}
			if err := test.call(s); !errors.Is(err, test.err) {
				t.Errorf("error %v, want %v", err, test.err)
			}
			if (fault != nil) != test.fatal {
				t.Errorf("the fatal error is %v; want one: %v", fault, test.fatal)
			}
			if test.fatal && !errors.Is(fault, ErrStorage) {
				t.Errorf("the fatal error is %v; want ErrStorage", fault)
			}
		})
	}
}

func TestSnapshotStopsBeforeTheDiskIsFull(t *testing.T) {
	free := uint64(100 << 20)
	limits := disk.Limits{MinFree: 20 << 20, Free: func(string) (uint64, error) { return free, nil }}
	s, err := OpenSnapshots(t.TempDir(), limits, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	create := func() (raft.SnapshotSink, error) {
		return s.Create(1, 10, 1, raft.Configuration{}, 1, nil)
	}
	sink, err := create()
	if err != nil {
		t.Fatal(err)
	}
	chunk := make([]byte, 1<<20)
	if _, err := sink.Write(chunk); err != nil {
		t.Fatal(err)
	}
	free = 10<<20 - 1 // Snapshots stop below half of MinFree. The space is checked every syncIntervalBytes.
	for range 2 * syncIntervalBytes / len(chunk) {
		if _, err = sink.Write(chunk); err != nil {
			break
		}
	}
	if err == nil {
		t.Error("writes to a snapshot succeed although the disk is nearly full")
	}
	if err := sink.Cancel(); err != nil {
		t.Error(err)
	}
	if _, err := create(); err == nil {
		t.Error("a new snapshot can be created although the disk is nearly full")
	}
}

// Only the two newest snapshots are kept. An older one that is still being sent to a follower stays readable until it
// is closed.
func TestOldSnapshotsAreRemoved(t *testing.T) {
	dir := t.TempDir()
	s, err := OpenSnapshots(dir, disk.Limits{Free: func(string) (uint64, error) { return 1 << 40, nil }}, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	content := bytes.Repeat([]byte("state"), 4<<20) // large enough to be removed in several steps
	take := func(index uint64) string {
		t.Helper()
		sink, err := s.Create(1, index, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := sink.Write(content); err != nil {
			t.Fatal(err)
		}
		if err := closeDamaged(t, sink); err != nil {
			t.Fatal(err)
		}
		return sink.ID()
	}
	first := take(1)
	_, sent, err := s.Open(first)
	if err != nil {
		t.Fatal(err)
	}
	take(2)
	kept := []string{take(3), take(4)}
	if got, err := io.ReadAll(sent); err != nil || !bytes.Equal(got, content) {
		t.Errorf("the open snapshot ends after %d of %d bytes: %v", len(got), len(content), err)
	}
	if err := sent.Close(); err != nil {
		t.Error(err)
	}
	// Closing twice must be harmless, because both Raft and the store close the reader when they restore a snapshot.
	_ = sent.Close()
	kept = append(kept[1:], take(5))
	files, err := os.ReadDir(filepath.Join(dir, snapshotsDir))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range files {
		names = append(names, f.Name())
	}
	if !slices.Equal(names, kept) {
		t.Errorf("there are %v, want %v", names, kept)
	}
}

// A node's own periodic snapshot can wait, so it must fail rather than leave less free space than disk.reserve. There
// is one exception: free space is already well below that setting, and a file has preallocated the reserved space.
//
// A snapshot from the leader cannot wait, and ignores disk.reserve. Both kinds fail if free space is below half of
// disk.min_free.
func TestOnlyRoutineSnapshotsLeaveTheReserveFree(t *testing.T) {
	const (
		minFree = 20 << 20
		reserve = 64 << 20
		above   = reserve + syncIntervalBytes // free space that still leaves disk.reserve at the next disk check
		// With this much free space or less, a snapshot may ignore disk.reserve if a file has preallocated that space.
		wellBelow = reserve - reserve/8 - 1
	)
	for name, test := range map[string]struct {
		routine        bool   // false for a snapshot from the leader
		reserveFile    bool   // whether the file that preallocates disk.reserve exists
		atStart, later uint64 // the free bytes when the snapshot begins, and while it is written
		wantSetting    string // the setting that the error names; empty for success
	}{
		"stays above the reserve":          {true, true, above, above, ""},
		"begins too close":                 {true, true, above - 1, above, "disk.reserve"},
		"would go below":                   {true, true, above, above - 1, "disk.reserve"},
		"begins just below":                {true, true, wellBelow + 1, wellBelow + 1, "disk.reserve"},
		"the reserve file holds the space": {true, true, wellBelow, minFree / 2, ""},
		"a reserve file, and a full disk":  {true, true, wellBelow, minFree/2 - 1, "disk.min_free"},
		"well below, without a file":       {true, false, wellBelow, wellBelow, "disk.reserve"},
		"received":                         {false, false, minFree / 2, minFree / 2, ""},
		"received, and a full disk":        {false, false, above, minFree/2 - 1, "disk.min_free"},
	} {
		dir := t.TempDir()
		if path := filepath.Join(dir, "reserve"); test.reserveFile {
			if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, reserve)); err != nil {
				t.Fatal(err)
			}
		}
		free := test.atStart
		limits := disk.Limits{MinFree: minFree, Reserve: reserve, Free: func(string) (uint64, error) { return free, nil }}
		s, err := OpenSnapshots(dir, limits, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		sink, err := s.Create(1, 10, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if test.routine {
			err = LeaveReserve(sink)
		}
		free = test.later
		if err == nil {
			_, err = sink.Write(make([]byte, syncIntervalBytes))
		}
		if (err != nil) != (test.wantSetting != "") || err != nil && !strings.Contains(err.Error(), test.wantSetting) {
			t.Errorf("%s: error %v; want one that names %q, or none if that is empty", name, err, test.wantSetting)
		}
		if err := sink.Cancel(); err != nil {
			t.Error(err)
		}
	}
}
