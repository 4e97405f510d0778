package raftlog

import (
	"context"
	"errors"
	"os"

	"github.com/hashicorp/raft"

	"meridian/cluster/base/disk"
	"meridian/store"
)

// sinkBufferBytes is the most that Raft's sink keeps in memory until it is closed.
const sinkBufferBytes = 4096

// checkingSink is a snapshot sink that checks the free space while it is written, and the content before it is closed.
type checkingSink struct {
	raft.SnapshotSink
	snapshots *Snapshots
	meta      raft.SnapshotMeta
	file      *os.File // a second handle on the sink's file
	reserve   uint64   // bytes to leave free; set by LeaveReserve
	unsynced  int
	tail      []byte // the last sinkBufferBytes that were written
	isChecked bool
}

// LeaveReserve makes a sink from [Snapshots.Create] fail before it takes the disk below the reserve. It is meant for
// routine snapshots, which can wait. A node cannot work without a snapshot that it receives or needs for a repair.
// Other sinks are left unchanged.
func LeaveReserve(sink raft.SnapshotSink) error {
	s, ok := sink.(*checkingSink)
	if !ok {
		return nil
	}
	free, err := s.snapshots.limits.Free(s.snapshots.dir)
	if err != nil {
		return err
	}
	s.reserve = s.snapshots.limits.ReserveToLeave(s.snapshots.dir, free)
	return s.snapshots.checkSpace(s.reserve)
}

// Verify checks the complete content of a sink from [Snapshots.Create], throttled unless idle returns true. Close then
// does not check again, so the caller decides whether to keep a damaged snapshot. Other sinks are not checked.
func Verify(ctx context.Context, sink raft.SnapshotSink, idle func() bool) error {
	s, ok := sink.(*checkingSink)
	if !ok {
		return nil
	}
	s.isChecked = true
	// Raft flushes its buffer only as it publishes the snapshot, and will then write the same bytes again.
	if _, err := s.file.WriteAt(s.tail, s.meta.Size-int64(len(s.tail))); err != nil {
		return err
	}
	return s.snapshots.checkFile(ctx, &s.meta, s.file, idle)
}

// Write passes p on. After every syncIntervalBytes it first syncs the file, or fails if the disk is short of space.
func (s *checkingSink) Write(p []byte) (int, error) {
	s.unsynced += len(p)
	if s.unsynced >= syncIntervalBytes {
		s.unsynced = 0
		if err := s.snapshots.checkSpace(s.reserve); err != nil {
			return 0, err
		}
		// Dropping all pages at the end would occupy a core for too long.
		if err := disk.SyncAndDropCache(s.file); err != nil {
			return 0, err
		}
	}
	n, err := s.SnapshotSink.Write(p)
	s.meta.Size += int64(n)
	s.tail = append(s.tail, tailOf(p[:n])...)
	s.tail = append(s.tail[:0], tailOf(s.tail)...)
	return n, err
}

func tailOf(p []byte) []byte { return p[max(0, len(p)-sinkBufferBytes):] }

// Close verifies and completes the snapshot, and then removes the snapshots that are no longer retained.
func (s *checkingSink) Close() error {
	if !s.isChecked {
		// The node waits for this snapshot, so the check is not throttled. Restoring one that is too new stops the node.
		err := Verify(context.Background(), s, func() bool { return true })
		if err != nil && !errors.Is(err, store.ErrFeatureLevel) {
			return errors.Join(err, s.Cancel())
		}
	}
	_ = s.file.Close() // Raft writes and syncs all bytes through its own handle
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	return s.snapshots.removeOld(s.meta.ID, s.meta.Index)
}

func (s *checkingSink) Cancel() error {
	_ = s.file.Close() // the file is discarded
	return s.SnapshotSink.Cancel()
}
