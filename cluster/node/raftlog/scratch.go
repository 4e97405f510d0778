package raftlog

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
)

// Scratch is a temporary file in the directory of an incomplete snapshot, so [OpenSnapshots] removes it after a crash.
type Scratch struct {
	Path      string
	sink      *checkingSink
	unchecked int // bytes since the last check of the free space
}

// NewScratch names a temporary file for a sink from [Snapshots.Create]. It returns nil for other sinks, and if the file
// and the snapshot, with size bytes each, do not both fit above the reserve.
func NewScratch(sink raft.SnapshotSink, size int64) *Scratch {
	s, ok := sink.(*checkingSink)
	if !ok {
		return nil
	}
	limits := s.snapshots.limits
	free, err := limits.Free(s.snapshots.dir)
	if err != nil || free < max(limits.ReserveBytes(), limits.MinFree/2)+2*uint64(size) {
		return nil // the sink checks the space too, and reports a failure
	}
	return &Scratch{Path: filepath.Join(filepath.Dir(s.file.Name()), "compact.db"), sink: s}
}

// Write counts p as data for the file, and fails like the sink if the disk is short of space. It stores nothing.
func (s *Scratch) Write(p []byte) (int, error) {
	s.unchecked += len(p)
	if s.unchecked < syncIntervalBytes/2 { // pages can take twice the space of their data
		return len(p), nil
	}
	s.unchecked = 0
	return len(p), s.sink.snapshots.checkSpace(s.sink.reserve)
}

// Remove deletes the file, if it exists. It must be called before the sink is closed.
func (s *Scratch) Remove() error { return errors.Join(truncateGradually(s.Path), os.RemoveAll(s.Path)) }
