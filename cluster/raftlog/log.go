package raftlog

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"meridian/cluster/disk"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// StaysAway ends the refusal of a data folder that must not speak for its node.
const StaysAway = "this node stays away and the others go on while they are a majority; to bring this host back under a new id: meridian join TOKEN --rejoin, " +
	"with a token of `meridian cluster token` on another node. If the region has no other node: meridian recover --without-log, " +
	"or meridian backup restore if state.db is lost too"

// ErrStorage marks an error of storage: never an answer, always the end of the
// process.
var ErrStorage = errors.New("cluster: storage failed")

// logBackend is what a Raft log on disk offers; *raftboltdb.BoltStore is one.
type logBackend interface {
	raft.LogStore
	raft.StableStore
}

// Log is Raft's log and stable store on disk, under the watchdog. Raft goes on
// after some errors of storage and panics on others; here each ends the process,
// because after a failed write or sync nobody knows what the disk holds.
type Log struct {
	Snapshots *Snapshots

	db      io.Closer
	backend logBackend
	watch   *disk.Watchdog
	fail    func(error)
	observe func(operation string, took time.Duration)

	// newestConfiguration is the highest index of a configuration entry that
	// was ever in the log, as far as this process has seen; Raft itself does
	// not tell the index of its latest configuration. A higher one than the true
	// one does no harm.
	newestConfiguration atomic.Uint64

	// labelled returns the term that a snapshot here is labelled with, if one has
	// this index.
	labelled func(index uint64) (term uint64, ok bool)
}

// Options are what a log needs besides its folder.
type Options struct {
	Limits disk.Limits
	Logger hclog.Logger
	Watch  *disk.Watchdog
	// Fail is told of an error of storage, after which nobody knows what the disk holds.
	Fail func(error)
	// Observe is told how long each call to the log took.
	Observe func(operation string, took time.Duration)
}

// Open opens the log in a folder and its snapshots. Where there is none it makes one that begins with the values that first
// sets. Errors: ErrInUse, ErrNoLog, and the disk's.
func Open(dir string, first func(raft.StableStore) error, o Options) (*Log, error) {
	db, err := openFile(dir, first)
	if err != nil {
		return nil, err
	}
	snapshots, err := OpenSnapshots(dir, o.Limits, o.Logger)
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return &Log{
		Snapshots: snapshots, db: db, backend: checkedLog{db}, watch: o.Watch, fail: o.Fail, observe: o.Observe, labelled: snapshots.labelled,
	}, nil
}

// Close closes the files.
func (s *Log) Close() error { return s.db.Close() }

// NewestConfiguration is the highest index of a configuration entry that was ever in the log, as far as this process has seen.
func (s *Log) NewestConfiguration() uint64 { return s.newestConfiguration.Load() }

// FindConfigurations looks for configuration entries from an index on.
func (s *Log) FindConfigurations(from, to uint64) error {
	for i := from; i <= to; i++ {
		var entry raft.Log
		if err := s.GetLog(i, &entry); err != nil {
			return err
		}
		s.see(&entry)
	}
	return nil
}

func (s *Log) see(entry *raft.Log) {
	if entry.Type == raft.LogConfiguration && entry.Index > s.newestConfiguration.Load() {
		s.newestConfiguration.Store(entry.Index)
	}
}

var _ raft.MonotonicLogStore = (*Log)(nil)

// IsMonotonic makes Raft empty the log when it installs a snapshot. Otherwise
// it keeps what lies near the end or beyond the snapshot, entries that were
// perhaps never committed among them, and a gap may follow.
func (s *Log) IsMonotonic() bool { return true }

func (s *Log) do(name string, f func() error) error {
	started := time.Now()
	call := s.watch.Enter(name)
	err := f()
	s.watch.Leave(call)
	if s.observe != nil {
		s.observe(name, time.Since(started))
	}
	if err == nil || IsMissing(err) {
		return err
	}
	err = fmt.Errorf("%w: %s: %w", ErrStorage, name, err)
	s.fail(err)
	return err
}

// IsMissing tells an entry or key that is not there from a failure.
func IsMissing(err error) bool {
	return errors.Is(err, raft.ErrLogNotFound) || errors.Is(err, raftboltdb.ErrKeyNotFound)
}

func (s *Log) FirstIndex() (index uint64, err error) {
	err = s.do("raft log: first index", func() error { index, err = s.backend.FirstIndex(); return err })
	return index, err
}

func (s *Log) LastIndex() (index uint64, err error) {
	err = s.do("raft log: last index", func() error { index, err = s.backend.LastIndex(); return err })
	return index, err
}

func (s *Log) GetLog(index uint64, entry *raft.Log) error {
	err := s.do("raft log: read", func() error { return s.backend.GetLog(index, entry) })
	if err != nil && IsMissing(err) && s.endOfSnapshot(index, entry) {
		return nil
	}
	return err
}

// endOfSnapshot stands in for the last entry that a snapshot covers, where the log
// begins right behind it. Raft knows its term only while the log is empty: a leader
// that had no answer to the first entries after a snapshot sends them again, the
// follower does not find the entry before them, and gets the snapshot, again and
// again. Only index and term are ever looked at. The first entry of all a leader
// would send as it is read here.
func (s *Log) endOfSnapshot(index uint64, entry *raft.Log) bool {
	if s.labelled == nil || index <= 1 {
		return false
	}
	if first, err := s.FirstIndex(); err != nil || first != index+1 {
		return false
	}
	term, ok := s.labelled(index)
	if ok {
		*entry = raft.Log{Index: index, Term: term, Type: raft.LogNoop}
	}
	return ok
}

func (s *Log) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

func (s *Log) StoreLogs(entries []*raft.Log) error {
	for _, entry := range entries {
		s.see(entry)
	}
	return s.do("raft log: append", func() error { return s.backend.StoreLogs(entries) })
}

func (s *Log) DeleteRange(from, to uint64) error {
	return s.do("raft log: delete", func() error { return s.backend.DeleteRange(from, to) })
}

func (s *Log) Set(key, value []byte) error {
	return s.do("raft log: set", func() error { return s.backend.Set(key, value) })
}

func (s *Log) Get(key []byte) (value []byte, err error) {
	err = s.do("raft log: get", func() error { value, err = s.backend.Get(key); return err })
	return value, err
}

func (s *Log) SetUint64(key []byte, value uint64) error {
	return s.do("raft log: set", func() error { return s.backend.SetUint64(key, value) })
}

func (s *Log) GetUint64(key []byte) (value uint64, err error) {
	err = s.do("raft log: get", func() error { value, err = s.backend.GetUint64(key); return err })
	return value, err
}
