package raftlog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"meridian/cluster/base/disk"
	"meridian/cluster/base/wait"
	"meridian/store"
	"meridian/store/boltfile"
)

// CheckBurstBytes is how much a throttled check reads between two pauses. It takes about a millisecond.
const CheckBurstBytes = 256 << 10

// NeedsCheck reports whether, since the last call, a snapshot has failed to open or to serve as a source, or was
// opened without having been verified by this process. Versions up to 0.6.0 wrote snapshots without verifying them.
func (s *Snapshots) NeedsCheck() bool { return s.suspect.Swap(false) }

// Check verifies a stored snapshot completely, as the device has it, throttled unless idle returns true.
func (s *Snapshots) Check(ctx context.Context, id string, idle func() bool) error {
	s.reading.RLock()
	defer s.reading.RUnlock()
	metaFile, err := os.Open(filepath.Join(s.Path(id), snapshotMeta))
	if err != nil {
		return err
	}
	if err := errors.Join(disk.SyncAndDropCache(metaFile), metaFile.Close()); err != nil {
		return err
	}
	meta, content, err := s.FileSnapshotStore.Open(id) // verifies Raft's own checksum
	if err != nil {
		return err
	}
	defer content.Close()
	file, err := os.Open(filepath.Join(s.Path(id), snapshotState))
	if err != nil {
		return err
	}
	defer file.Close()
	return s.checkFile(ctx, meta, file, idle)
}

func (s *Snapshots) checkFile(ctx context.Context, meta *raft.SnapshotMeta, file *os.File, idle func() bool) error {
	if err := disk.SyncAndDropCache(file); err != nil {
		return err
	}
	paced := pacedReader{file, wait.Throttle(ctx, io.Discard, CheckBurstBytes, idle)}
	if err := store.CheckSnapshot(ctx, paced); err != nil {
		return err
	}
	if err := checkMetadata(meta, file); err != nil {
		return err
	}
	s.verified.Store(meta.ID)
	return nil
}

// pacedReader passes each read through a throttled writer.
type pacedReader struct {
	file io.ReaderAt
	pace io.Writer
}

func (r pacedReader) ReadAt(p []byte, offset int64) (int, error) {
	if _, err := r.pace.Write(p); err != nil {
		return 0, err
	}
	return r.file.ReadAt(p, offset)
}

// checkMetadata compares Raft's metadata, which has no checksum, with the snapshot's content.
func checkMetadata(meta *raft.SnapshotMeta, file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if meta.Size != info.Size() || meta.Version != raft.SnapshotVersionMax {
		return fmt.Errorf("%w: its metadata has a wrong size or version", store.ErrSnapshot)
	}
	index, members, err := store.SnapshotConfiguration(file)
	if errors.Is(err, store.ErrCorrupt) { // that says nothing about the metadata, and a full check reports it
		return nil
	}
	if err != nil || len(members) == 0 {
		return err
	}
	if meta.ConfigurationIndex != index || !slices.Equal(meta.Configuration.Servers, raft.DecodeConfiguration(members).Servers) {
		return fmt.Errorf("%w: the members in its metadata differ from those in its state", store.ErrSnapshot)
	}
	return nil
}

// CheckSource returns nil if the state can be rebuilt locally: from a verified snapshot and all later entries, or from
// a complete log. Unlike other reads of the log, it does not stop the node at a damaged entry.
func (l *Log) CheckSource(ctx context.Context, applied uint64, idle func() bool) error {
	snapshots, err := l.Snapshots.List()
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	last, err := l.LastIndex()
	if err != nil {
		return err
	}
	last = max(last, applied)
	var covered uint64
	for _, meta := range snapshots {
		last = max(last, meta.Index)
		if l.Snapshots.Check(ctx, meta.ID, idle) == nil {
			covered = meta.Index
			break
		}
		l.Snapshots.suspect.Store(true)
	}
	for index := covered + 1; index <= last && ctx.Err() == nil; index++ {
		if err := boltfile.Guard(func() error { return l.backend.GetLog(index, new(raft.Log)) }); err != nil {
			return fmt.Errorf("neither an intact snapshot nor the log has entry %d: %w", index, err)
		}
	}
	return ctx.Err()
}
