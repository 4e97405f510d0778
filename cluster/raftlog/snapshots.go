package raftlog

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"meridian/cluster/disk"
	"meridian/store"
)

const (
	snapshotsKept = 2
	// Raft's own names below the data folder.
	snapshotsDir  = "snapshots"
	snapshotState = "state.bin"

	// How often a snapshot that is written looks at the free space, and waits until
	// the disk has it: the state and the log on the same disk would else wait for
	// all of it at its end.
	settleBytes = 2 << 20
)

// Snapshots is Raft's snapshot store on disk. It stops a snapshot, also one that
// the leader sends, before it fills the volume.
type Snapshots struct {
	*raft.FileSnapshotStore
	dir  string
	free func(dir string) (uint64, error)
	keep uint64 // bytes that must stay free

	removing sync.Mutex   // the node's own snapshot and one of the leader's may end together
	reading  sync.RWMutex // held for reading while a snapshot is open
}

// OpenSnapshots opens the snapshots in a data folder.
func OpenSnapshots(dir string, d disk.Limits, log hclog.Logger) (*Snapshots, error) {
	// Raft keeps one more than we: it would remove it at one blow.
	files, err := raft.NewFileSnapshotStoreWithLogger(dir, snapshotsKept+1, log)
	if err != nil {
		return nil, fmt.Errorf("snapshot folder: %w", err)
	}
	// Raft leaves over what it was writing when it was killed.
	left, err := filepath.Glob(filepath.Join(dir, snapshotsDir, "*.tmp"))
	if err != nil {
		return nil, err
	}
	for _, path := range left {
		if err := os.RemoveAll(path); err != nil {
			return nil, err
		}
	}
	return &Snapshots{FileSnapshotStore: files, dir: dir, free: d.Free, keep: d.MinFree / 2}, nil
}

// Open opens a snapshot, which Raft sends to another node or restores.
func (s *Snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.reading.RLock()
	meta, file, err := s.FileSnapshotStore.Open(id)
	if err != nil {
		s.reading.RUnlock()
		return nil, nil, err
	}
	return meta, &openSnapshot{file, sync.OnceFunc(s.reading.RUnlock)}, nil
}

type openSnapshot struct {
	io.ReadCloser
	closed func()
}

func (s *openSnapshot) Close() error {
	defer s.closed()
	return s.ReadCloser.Close()
}

// removeOld removes all but the newest snapshots.
func (s *Snapshots) removeOld() error {
	s.removing.Lock()
	defer s.removing.Unlock()
	list, err := s.List()
	if err != nil {
		return err
	}
	for _, old := range list[min(snapshotsKept, len(list)):] {
		path := s.Path(old.ID)
		if err := os.Rename(path, path+".tmp"); err != nil { // no snapshot any more, however far this comes
			return err
		}
		if s.reading.TryLock() { // else it may be this one that is open, and stays readable until it is closed
			err = shrink(filepath.Join(path+".tmp", snapshotState))
			s.reading.Unlock()
		}
		if err = errors.Join(err, os.RemoveAll(path+".tmp")); err != nil {
			return err
		}
	}
	return nil
}

// shrink gives back a file's room little by little: while a file system takes back a large file, every sync on the disk waits.
func shrink(path string) error {
	const step = 8 << 20 // a few milliseconds of its work
	f, err := os.Stat(path)
	if err != nil {
		return err
	}
	for left := f.Size() - step; left > 0 && err == nil; left -= step {
		err = os.Truncate(path, left)
	}
	return err
}

// Path is where a snapshot is.
func (s *Snapshots) Path(id string) string { return filepath.Join(s.dir, snapshotsDir, id) }

// Newest returns the newest snapshot and the index of the state inside it; nil
// when there is none. An error with a snapshot is that snapshot's.
func (s *Snapshots) Newest() (meta *raft.SnapshotMeta, inside uint64, err error) {
	list, err := s.List()
	if err != nil || len(list) == 0 {
		return nil, 0, err
	}
	f, err := os.Open(filepath.Join(s.Path(list[0].ID), snapshotState))
	if err != nil {
		return list[0], 0, err
	}
	defer f.Close()
	inside, err = store.SnapshotIndex(f)
	if err != nil {
		return list[0], 0, fmt.Errorf("snapshot %s: %w", list[0].ID, err)
	}
	return list[0], inside, nil
}

// labelled returns the term of the entry that a snapshot with this index ends with.
func (s *Snapshots) labelled(index uint64) (term uint64, ok bool) {
	list, err := s.List()
	if err != nil {
		return 0, false // the entry is missing, then
	}
	for _, meta := range list {
		if meta.Index == index {
			return meta.Term, true
		}
	}
	return 0, false
}

// Create implements [raft.SnapshotStore].
func (s *Snapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, transport raft.Transport) (raft.SnapshotSink, error) {
	if err := s.checkSpace(); err != nil {
		return nil, err
	}
	sink, err := s.FileSnapshotStore.Create(version, index, term, configuration, configurationIndex, transport)
	if err != nil {
		return nil, err
	}
	file, err := os.Open(filepath.Join(s.Path(sink.ID()+".tmp"), snapshotState))
	if err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return &boundedSink{SnapshotSink: sink, snapshots: s, file: file}, nil
}

func (s *Snapshots) checkSpace() error {
	left, err := s.free(s.dir)
	if err != nil {
		return err
	}
	if left < s.keep {
		return fmt.Errorf("cluster: no room for a snapshot: %d bytes are free, %d must stay free: free space on the volume of %s", left, s.keep, s.dir)
	}
	return nil
}

type boundedSink struct {
	raft.SnapshotSink
	snapshots *Snapshots
	file      *os.File // what the sink writes
	unsettled int
}

func (s *boundedSink) Write(p []byte) (int, error) {
	s.unsettled += len(p)
	if s.unsettled >= settleBytes {
		s.unsettled = 0
		if err := s.snapshots.checkSpace(); err != nil {
			return 0, err
		}
		if err := s.file.Sync(); err != nil {
			return 0, err
		}
	}
	return s.SnapshotSink.Write(p)
}

func (s *boundedSink) Close() error {
	_ = s.file.Close() // nothing was written through it
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	return s.snapshots.removeOld()
}

func (s *boundedSink) Cancel() error {
	_ = s.file.Close() // nothing was written through it
	return s.SnapshotSink.Cancel()
}
