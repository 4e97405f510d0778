package raftlog

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/base/disk"
	"meridian/store/boltfile"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// RecoveryAdvice is appended to errors about a data directory that can no longer be used under its node id.
const RecoveryAdvice = "this node cannot start, and the other nodes keep serving as long as they have a quorum; to add " +
	"this host again under a new id, run meridian join TOKEN --rejoin with a token from `meridian " +
	"cluster token` on another node. If the region has no other node, run meridian recover " +
	"--without-log, or meridian backup restore if state.db is lost too"

// ErrStorage wraps a storage error. Such an error is always fatal to the process and is never sent as a response.
var ErrStorage = errors.New("cluster: storage failed")

// logBackend is a combined log store and stable store, such as *raftboltdb.BoltStore.
type logBackend interface {
	raft.LogStore
	raft.StableStore
}

// Log is Raft's log store and stable store on disk. Every call runs under the disk watchdog.
//
// Raft itself continues after some storage errors and panics on others. Log reports each of them as fatal, because the
// contents of the disk are unknown after a failed write or sync.
type Log struct {
	Snapshots *Snapshots

	db       io.Closer
	backend  logBackend
	watchdog *disk.Watchdog
	fail     func(error)
	failOnce sync.Once // makes other failing calls wait for the exit, because Raft panics on some of their errors
	observe  func(operation string, took time.Duration)
	appends  appendTimer

	stuck atomic.Bool // bbolt has panicked, and may never release its locks

	// newestConfiguration is the highest index of any configuration entry that this process has seen in the log. It is
	// tracked here because Raft does not expose the index of its latest configuration. It is not lowered when entries
	// are deleted, since a value that is too high does no harm.
	newestConfiguration atomic.Uint64

	// snapshotTerm returns the term of the snapshot that ends at index, if there is one.
	snapshotTerm func(index uint64) (term uint64, ok bool)
}

// Options configure a Log.
type Options struct {
	Limits disk.Limits
	Logger hclog.Logger
	Watch  *disk.Watchdog
	// Fail is called with every storage error, and must stop the node.
	Fail func(error)
	// Observe, if set, receives the duration of each storage call.
	Observe func(operation string, took time.Duration)
}

// Open opens the log and the snapshots in dir. If there is no log, it creates one and calls initialize to set the first
// stable values. o.Watch and o.Fail must be set, and o.Limits must have its defaults filled in. Open returns ErrInUse,
// ErrNoLog or an I/O error.
func Open(dir string, initialize func(raft.StableStore) error, o Options) (*Log, error) {
	db, err := openFile(dir, initialize)
	if err != nil {
		return nil, err
	}
	snapshots, err := OpenSnapshots(dir, o.Limits, o.Logger)
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return &Log{
		Snapshots:    snapshots,
		db:           db,
		backend:      checksumLog{db},
		watchdog:     o.Watch,
		fail:         o.Fail,
		observe:      o.Observe,
		snapshotTerm: snapshots.termAt,
	}, nil
}

// Close closes the log's file. After a panic in bbolt, the file stays open until the process exits.
func (l *Log) Close() error {
	if l.stuck.Load() {
		return nil
	}
	return l.db.Close()
}

// NewestConfiguration returns the highest index of any configuration entry that this process has stored or found with
// FindConfigurations. The entry may have been deleted since.
func (l *Log) NewestConfiguration() uint64 { return l.newestConfiguration.Load() }

// FindConfigurations scans the entries from through to, inclusive, and updates NewestConfiguration. All of them must
// exist.
func (l *Log) FindConfigurations(from, to uint64) error {
	for i := from; i <= to; i++ {
		var entry raft.Log
		err := l.GetLog(i, &entry)
		if IsMissing(err) {
			return fmt.Errorf("%w: entry %d is missing; %s", ErrLogCorrupt, i, RecoveryAdvice)
		}
		if err != nil {
			return err
		}
		l.trackConfiguration(&entry)
	}
	return nil
}

// FindConfigurationsIfIntact is FindConfigurations for entries that the node can do without. It returns false at an
// entry that is missing or fails its checksum, and does not stop the node.
func (l *Log) FindConfigurationsIfIntact(from, to uint64) (bool, error) {
	for i := from; i <= to; i++ {
		var entry raft.Log
		var isCorrupt bool
		err := l.callStorage("raft log: read", func() error {
			err := l.backend.GetLog(i, &entry)
			isCorrupt = errors.Is(err, ErrLogCorrupt)
			if isCorrupt {
				return nil
			}
			return err
		})
		if isCorrupt || IsMissing(err) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		l.trackConfiguration(&entry)
	}
	return true, nil
}

func (l *Log) trackConfiguration(entry *raft.Log) {
	if entry.Type == raft.LogConfiguration && entry.Index > l.newestConfiguration.Load() {
		l.newestConfiguration.Store(entry.Index)
	}
}

var _ raft.MonotonicLogStore = (*Log)(nil)

// IsMonotonic returns true so that Raft empties the log when it installs a snapshot. Otherwise Raft keeps the trailing
// entries, including some that may never have been committed, and the log can end up with a gap.
func (l *Log) IsMonotonic() bool { return true }

// callStorage runs one storage operation under the watchdog and records its duration. Any error other than "not found"
// is wrapped in ErrStorage and reported as fatal.
func (l *Log) callStorage(name string, f func() error) error {
	started := time.Now()
	call := l.watchdog.Enter(name)
	err := boltfile.Guard(f)
	l.watchdog.Leave(call)
	if l.observe != nil {
		l.observe(name, time.Since(started))
	}
	if err == nil || IsMissing(err) {
		return err
	}
	if errors.Is(err, boltfile.ErrCorrupt) {
		l.stuck.Store(true)
		err = fmt.Errorf("%w: %w; %s", ErrLogCorrupt, err, RecoveryAdvice)
	}
	err = fmt.Errorf("%w: %s: %w", ErrStorage, name, err)
	l.failOnce.Do(func() { l.fail(err) })
	return err
}

// IsMissing reports whether err only means that an entry or key does not exist.
func IsMissing(err error) bool {
	return errors.Is(err, raft.ErrLogNotFound) || errors.Is(err, raftboltdb.ErrKeyNotFound)
}

func (l *Log) FirstIndex() (index uint64, err error) {
	err = l.callStorage("raft log: first index", func() error {
		index, err = l.backend.FirstIndex()
		return err
	})
	return index, err
}

func (l *Log) LastIndex() (index uint64, err error) {
	err = l.callStorage("raft log: last index", func() error {
		index, err = l.backend.LastIndex()
		return err
	})
	return index, err
}

// GetLog reads an entry. If the log begins right after a snapshot, GetLog returns a synthetic no-op for the snapshot's
// last entry; see fillFromSnapshot.
func (l *Log) GetLog(index uint64, entry *raft.Log) error {
	err := l.callStorage("raft log: read", func() error { return l.backend.GetLog(index, entry) })
	if err != nil && IsMissing(err) && l.fillFromSnapshot(index, entry) {
		return nil
	}
	return err
}

// fillFromSnapshot synthesizes the last entry that a snapshot covers, if index is that entry and the log begins right
// after it. It reports whether it filled in entry.
//
// Raft knows the term of that entry only while the log is empty. If a leader resends the first entries after a snapshot
// because it got no response, the follower would not find the preceding entry and would be sent the snapshot again and
// again. Raft reads only the index and term of that entry. Index 1 is excluded, because a leader would replicate the
// synthetic entry as if it were real.
func (l *Log) fillFromSnapshot(index uint64, entry *raft.Log) bool {
	if l.snapshotTerm == nil || index <= 1 {
		return false
	}
	if first, err := l.FirstIndex(); err != nil || first != index+1 {
		return false
	}
	term, ok := l.snapshotTerm(index)
	if ok {
		*entry = raft.Log{Index: index, Term: term, Type: raft.LogNoop}
	}
	return ok
}

func (l *Log) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

func (l *Log) StoreLogs(entries []*raft.Log) error {
	for _, entry := range entries {
		l.trackConfiguration(entry)
	}
	l.appends.start()
	defer l.appends.stop()
	return l.callStorage("raft log: append", func() error { return l.backend.StoreLogs(entries) })
}

func (l *Log) DeleteRange(from, to uint64) error {
	return l.callStorage("raft log: delete", func() error { return l.backend.DeleteRange(from, to) })
}

func (l *Log) Set(key, value []byte) error {
	return l.callStorage("raft log: set", func() error { return l.backend.Set(key, value) })
}

func (l *Log) Get(key []byte) (value []byte, err error) {
	err = l.callStorage("raft log: get", func() error {
		value, err = l.backend.Get(key)
		return err
	})
	return value, err
}

// SetUint64 stores a number, unless it is the term and has not changed. Raft stores its term again when a candidate
// hears from the winner, and on a slow disk, the delayed response would cost that winner its quorum.
func (l *Log) SetUint64(key []byte, value uint64) error {
	if string(key) == keyTerm {
		if stored, err := l.GetUint64(key); err == nil && stored == value {
			return nil
		}
	}
	return l.callStorage("raft log: set", func() error { return l.backend.SetUint64(key, value) })
}

func (l *Log) GetUint64(key []byte) (value uint64, err error) {
	err = l.callStorage("raft log: get", func() error {
		value, err = l.backend.GetUint64(key)
		return err
	})
	return value, err
}
