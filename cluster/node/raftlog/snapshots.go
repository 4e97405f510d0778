package raftlog

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"meridian/cluster/base/disk"
	"meridian/store"
)

const (
	retainedSnapshots = 2
	// These names are chosen by raft.FileSnapshotStore.
	snapshotsDir  = "snapshots"
	snapshotState = "state.bin"
	snapshotMeta  = "meta.json"

	// syncIntervalBytes is how much of a snapshot is written between two syncs and free-space checks. A single large
	// sync at the end would stall the state and the log, which are on the same disk.
	syncIntervalBytes = 2 << 20
)

// Snapshots is Raft's snapshot store on disk. It aborts a snapshot, including one received from the leader, before it
// fills the volume. It verifies each new snapshot before that can displace an older one, or let Raft truncate the log.
type Snapshots struct {
	*raft.FileSnapshotStore
	dir    string
	limits disk.Limits

	verified atomic.Value // the id of the snapshot that has last passed a check
	suspect  atomic.Bool  // see NeedsCheck

	removing sync.Mutex   // a local snapshot and one from the leader may finish concurrently
	reading  sync.RWMutex // held for reading while a snapshot is open
}

// OpenSnapshots opens the snapshot store in a data directory and deletes incomplete snapshots. limits.Free must be set.
// Snapshots are aborted when less than half of limits.MinFree is free. See also [LeaveReserve].
func OpenSnapshots(dir string, limits disk.Limits, log hclog.Logger) (*Snapshots, error) {
	// Let Raft retain one more than removeOld does, so that Raft never deletes a large file in one step.
	files, err := raft.NewFileSnapshotStoreWithLogger(dir, retainedSnapshots+1, log)
	if err != nil {
		return nil, fmt.Errorf("snapshot directory: %w", err)
	}
	// Raft leaves a temporary directory behind if the process is killed during a snapshot.
	leftovers, err := filepath.Glob(filepath.Join(dir, snapshotsDir, "*.tmp"))
	if err != nil {
		return nil, err
	}
	for _, path := range leftovers {
		if err := os.RemoveAll(path); err != nil {
			return nil, err
		}
	}
	return &Snapshots{FileSnapshotStore: files, dir: dir, limits: limits}, nil
}

// List returns the snapshots, newest first. It leaves out a snapshot whose position or id differs from the name of its
// directory, because Raft stores the metadata without a checksum.
func (s *Snapshots) List() ([]*raft.SnapshotMeta, error) {
	list, err := s.FileSnapshotStore.List()
	return slices.DeleteFunc(list, func(meta *raft.SnapshotMeta) bool {
		_, err := os.Stat(s.Path(meta.ID))
		return errors.Is(err, os.ErrNotExist) || !strings.HasPrefix(meta.ID, fmt.Sprintf("%d-%d-", meta.Term, meta.Index))
	}), err
}

// Open opens a snapshot for Raft to send or restore. No snapshot is truncated until the reader is closed.
func (s *Snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.reading.RLock()
	meta, file, err := s.FileSnapshotStore.Open(id)
	if err != nil || s.verified.Load() != id {
		s.suspect.Store(true)
	}
	if err != nil {
		s.reading.RUnlock()
		return nil, nil, err
	}
	return meta, &openSnapshot{file, sync.OnceFunc(s.reading.RUnlock)}, nil
}

type openSnapshot struct {
	io.ReadCloser
	onClose func()
}

func (s *openSnapshot) Close() error {
	defer s.onClose()
	return s.ReadCloser.Close()
}

// removeOld removes the snapshots before a new one at index, except for the newest retainedSnapshots. That includes
// those that List leaves out, which would otherwise keep the material of destroyed keys.
func (s *Snapshots) removeOld(newID string, index uint64) error {
	s.removing.Lock()
	defer s.removing.Unlock()
	entries, errDir := os.ReadDir(s.Path(""))
	list, errList := s.List()
	if err := errors.Join(errDir, errList); err != nil {
		return err
	}
	isRetained := map[string]bool{newID: true}
	for _, meta := range list[:min(retainedSnapshots, len(list))] {
		isRetained[meta.ID] = true
	}
	for _, old := range entries {
		var oldTerm, oldIndex, created uint64
		_, err := fmt.Sscanf(old.Name(), "%d-%d-%d\n", &oldTerm, &oldIndex, &created) // fails for a temporary one
		if err != nil || oldIndex > index || isRetained[old.Name()] {
			continue
		}
		if err := s.removeLocked(old.Name()); err != nil {
			return err
		}
	}
	return nil
}

// Remove deletes a snapshot, if it still exists.
func (s *Snapshots) Remove(id string) error {
	s.removing.Lock()
	defer s.removing.Unlock()
	if err := s.removeLocked(id); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// removeLocked deletes a snapshot. The caller must hold s.removing.
func (s *Snapshots) removeLocked(id string) (err error) {
	// Rename first, so that a partly deleted snapshot is never listed, even after a crash.
	path := s.Path(id) + ".tmp"
	if err := os.Rename(s.Path(id), path); err != nil {
		return err
	}
	// Skip the truncation while any snapshot is open. It may be this one, which stays readable after an unlink.
	if s.reading.TryLock() {
		err = truncateGradually(filepath.Join(path, snapshotState))
		s.reading.Unlock()
	}
	return errors.Join(err, os.RemoveAll(path))
}

// truncateGradually shrinks a file in steps of 8 MiB until at most one step remains, so that the caller can remove it
// quickly. Every sync on the disk waits while the file system frees a large file.
func truncateGradually(path string) error {
	const step = 8 << 20 // takes the file system a few milliseconds
	f, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for left := f.Size() - step; left > 0 && err == nil; left -= step {
		err = os.Truncate(path, left)
	}
	return err
}

// Path returns the directory of a snapshot.
func (s *Snapshots) Path(id string) string { return filepath.Join(s.dir, snapshotsDir, id) }

// Newest returns the newest snapshot and the applied index of the state inside it, or nil if there is no snapshot. If
// it returns both a snapshot and an error, that snapshot is unreadable, or its metadata is damaged.
func (s *Snapshots) Newest() (meta *raft.SnapshotMeta, stateIndex uint64, err error) {
	list, err := s.List()
	if err != nil || len(list) == 0 {
		return nil, 0, err
	}
	f, err := os.Open(filepath.Join(s.Path(list[0].ID), snapshotState))
	if err != nil {
		return list[0], 0, err
	}
	defer f.Close()
	stateIndex, err = store.SnapshotIndex(f)
	if err == nil {
		err = checkMetadata(list[0], f)
	}
	if err != nil {
		return list[0], 0, fmt.Errorf("snapshot %s: %w", list[0].ID, err)
	}
	return list[0], stateIndex, nil
}

// termAt returns the term of the snapshot that ends at index, if there is one.
func (s *Snapshots) termAt(index uint64) (term uint64, ok bool) {
	list, err := s.List()
	if err != nil {
		return 0, false // the caller reports the entry as missing
	}
	for _, meta := range list {
		if meta.Index == index {
			return meta.Term, true
		}
	}
	return 0, false
}

// Create implements [raft.SnapshotStore]. It fails if the disk is short of space. Closing the sink verifies the
// snapshot, and removes old ones.
func (s *Snapshots) Create(
	version raft.SnapshotVersion,
	index, term uint64,
	configuration raft.Configuration,
	configurationIndex uint64,
	transport raft.Transport,
) (raft.SnapshotSink, error) {
	if err := s.checkSpace(0); err != nil {
		return nil, err
	}
	sink, err := s.FileSnapshotStore.Create(version, index, term, configuration, configurationIndex, transport)
	if err != nil {
		return nil, err
	}
	file, err := os.OpenFile(filepath.Join(s.Path(sink.ID()+".tmp"), snapshotState), os.O_RDWR, 0)
	if err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	meta := raft.SnapshotMeta{
		ID: sink.ID(), Version: version, Index: index, Configuration: configuration, ConfigurationIndex: configurationIndex,
	}
	return &checkingSink{SnapshotSink: sink, snapshots: s, meta: meta, file: file}, nil
}

// checkSpace fails if less than half of the limit for writes is free, or if the writes up to the next check could leave
// fewer than reserve bytes. The pages that the snapshot's view keeps in the state file count too, because they are on
// the same volume.
func (s *Snapshots) checkSpace(reserve uint64) error {
	free, err := s.limits.Free(s.dir)
	if err != nil {
		return err
	}
	needed := s.limits.MinFree / 2
	setting := "half of disk.min_free"
	switch {
	case reserve > 0 && free < reserve+syncIntervalBytes:
		needed = reserve
		setting = "disk.reserve"
	case free >= needed:
		return nil
	}
	return fmt.Errorf("cluster: not enough space for a snapshot: %d MiB are free, and it must leave %d MiB free (%s): "+
		"free up space on the volume of %s", free>>20, needed>>20, setting, s.dir)
}
