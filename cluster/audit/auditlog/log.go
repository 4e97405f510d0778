package auditlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/zstd"

	"meridian/cluster/base/disk"
)

// Default and minimum values of [Config.KeepChanges] and [Config.KeepUses].
const (
	DefaultKeepChanges = 400 * 24 * time.Hour
	DefaultKeepUses    = 1 << 30
	MinKeepChanges     = 24 * time.Hour
	MinKeepUses        = 4 << 20
)

// Config configures the location and retention of a [Log].
type Config struct {
	Dir         string
	Node        string
	Incarnation []byte // identifies the node's disk; at least four bytes

	KeepChanges time.Duration // how long changes are kept
	KeepUses    int64         // disk space for uses, in bytes
	SyncAlways  bool          // sync each group before its writes return
	MinFree     uint64        // uses are evicted to keep this many bytes of the volume free

	// Key returns the region's signing key, or nil while the node is sealed. Without the key, nothing is signed or
	// removed.
	Key func() *SigningKey
	// Members returns the ids of the region's members.
	Members func() []string
	// Watchdog runs a disk operation that must not hang. By default, the operation is not monitored.
	Watchdog func(name string, call func() error) error
	Logger   *slog.Logger

	// The remaining fields are overridden only by tests.
	FileBytes int64 // size at which a file is full
	Now       func() time.Time
	FreeBytes func(dir string) (uint64, error)
	BootID    string // changes when the host reboots
}

func (c *Config) setDefaults() {
	c.KeepChanges = cmp.Or(c.KeepChanges, DefaultKeepChanges)
	c.KeepUses = cmp.Or(c.KeepUses, DefaultKeepUses)
	c.FileBytes = cmp.Or(c.FileBytes, min(max(c.KeepUses/256, 512<<10), 16<<20))
	c.BootID = cmp.Or(c.BootID, bootID())
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Watchdog == nil {
		c.Watchdog = func(_ string, call func() error) error { return call() }
	}
	if c.FreeBytes == nil {
		c.FreeBytes = disk.FreeBytes
	}
}

// Log is a node's audit directory, opened for writing. It is safe for concurrent use.
//
// Its owner must run Watch, call Checkpoint and Trim every few seconds, and call Maintain whenever MaintenanceDue is
// signalled.
type Log struct {
	cfg               Config
	lockedDir         *disk.LockedFile // holds the file lock on cfg.Dir
	changes, uses     *writer
	stopWriters       context.CancelFunc
	writers           sync.WaitGroup
	prealloc          preallocator
	index             fileIndex
	maintenanceDue    chan struct{}
	maintenanceMu     sync.Mutex    // held while compressing or removing files; taken before mu
	encoder           *zstd.Encoder // created on first use; guarded by maintenanceMu
	diskFullEvictions atomic.Uint64 // files

	mu               sync.Mutex // guards the fields below
	chain            string     // name of the chain that is being written
	checkpoints      map[checkpointSlot]Checkpoint
	checkpointsSaved bool // the chain's CHECKPOINTS file is up to date
}

// Open locks cfg.Dir and resumes its newest chain, or starts a new chain. If the disk is full, the startup records are
// queued and written as soon as there is space.
func Open(cfg Config) (*Log, error) {
	cfg.setDefaults()
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, err
	}
	lockedDir, err := lockDir(cfg.Dir)
	if err != nil {
		return nil, err
	}
	l := &Log{
		cfg:            cfg,
		lockedDir:      lockedDir,
		prealloc:       preallocator{dir: cfg.Dir, fileBytes: cfg.FileBytes},
		index:          fileIndex{dir: cfg.Dir, listings: map[string]*listing{}},
		maintenanceDue: make(chan struct{}, 1),
		checkpoints:    map[checkpointSlot]Checkpoint{},
	}
	l.changes = newWriter(l, Changes)
	l.uses = newWriter(l, Uses)
	ctx, stop := context.WithCancel(context.Background())
	l.stopWriters = stop
	l.writers.Go(func() { l.changes.run(ctx) })
	l.writers.Go(func() { l.uses.run(ctx) })
	if err := l.start(); err != nil {
		return nil, errors.Join(err, l.Abort())
	}
	return l, nil
}

// lockDir locks dir without waiting, and fails if another node holds the lock. Closing the returned file releases the
// lock.
func lockDir(dir string) (*disk.LockedFile, error) {
	locked, err := disk.LockDir(dir)
	if errors.Is(err, disk.ErrLocked) {
		return nil, fmt.Errorf("another node is writing its audit log to %s", dir)
	}
	return locked, err
}

func (l *Log) writer(kind Kind) *writer {
	if kind == Changes {
		return l.changes
	}
	return l.uses
}

// Write appends a record and returns when it has been written to the file. Unless SyncAlways is set, the record is not
// synced yet. After an error, the caller must not perform or respond to the request that the record describes. If the
// error wraps [ErrQueued], the record will still be written once the disk recovers.
func (l *Log) Write(kind Kind, body Fields) error { return l.writer(kind).write(body, modeReject) }

// WriteAll is like Write for several records, which share system calls. It copies each body before it takes the next.
func (l *Log) WriteAll(kind Kind, bodies iter.Seq[Fields]) error {
	w := l.writer(kind)
	var last uint64
	for body := range bodies {
		ticket, err := w.add(body, modeReject)
		if err != nil {
			return err
		}
		last = ticket
	}
	return w.await(last)
}

// WriteOrQueue is like Write, but for an event that has already happened. While the disk is failing, it still returns
// an error, but queues the record in memory unless the queue is full.
func (l *Log) WriteOrQueue(kind Kind, body Fields) error {
	return l.writer(kind).write(body, modeQueue)
}

// writeInternal writes a record about the log itself. It drops the error, which the writer logs and Err reports.
func (l *Log) writeInternal(kind Kind, body Fields, mode writeMode) {
	_ = l.writer(kind).write(body, mode)
}

// Err returns the failure because of which all requests must be rejected, or nil. A closed log reports [ErrClosed]. A
// lack of space for changes is not such a failure: it only rejects writes, as a full disk would without an audit log.
func (l *Log) Err() error {
	if f := l.uses.failure.Load(); f != nil {
		return f
	}
	if f := l.changes.failure.Load(); f != nil && !disk.IsFull(f) {
		return f
	}
	return nil
}

// Dir returns the node's audit directory.
func (l *Log) Dir() string { return l.cfg.Dir }

// Chain returns the name of the chain that is being written.
func (l *Log) Chain() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.chain
}

// Sync flushes the written records of a kind to disk. It returns the current stream and the number of its last record.
// If err is nil, a power loss can no longer cause that number to be reused.
func (l *Log) Sync(kind Kind) (s Stream, lastRecord uint64, err error) {
	s, end, err := l.writer(kind).sync()
	return s, end.lastRecord, err
}

// Stats are the statistics of one kind of records.
type Stats struct {
	Records         uint64        // written by this process
	Bytes           int64         // on disk, as of the last Trim
	EvictedDiskFull uint64        // files removed for lack of disk space; only for uses
	Evicted         uint64        // files removed for lack of disk space or by retention
	Lost            uint64        // open files that another program removed
	OldestAge       time.Duration // age of the oldest record, as of the last Trim
	Failing         bool          // writes are failing, or the log is closed
}

// Stats returns the statistics of a kind.
func (l *Log) Stats(kind Kind) Stats {
	w := l.writer(kind)
	s := Stats{Records: w.written.Load(), Bytes: w.diskBytes.Load(), Failing: w.failure.Load() != nil}
	s.Evicted = w.evicted.Load()
	s.Lost = w.lostCount.Load()
	s.OldestAge = time.Duration(w.oldestAge.Load())
	if kind == Uses {
		s.EvictedDiskFull = l.diskFullEvictions.Load()
	}
	return s
}

// Close logs the "stopped" event, signs checkpoints that cover every record unless the node is sealed, and closes the
// log. If logging or signing fails, the log is closed anyway, and the next Open sees a crash.
func (l *Log) Close() error {
	err := l.WriteOrQueue(Changes, Fields{}.Event(EventStopped))
	for range 2 { // the second round covers the records that log the first round's checkpoints
		err = cmp.Or(err, l.Checkpoint())
	}
	if err == nil {
		err = os.Remove(l.runningMarker())
	}
	return errors.Join(err, l.Abort())
}

// Abort closes the log without syncing or signing, which leaves the files as a crash would.
func (l *Log) Abort() error {
	l.stopWriters()
	l.writers.Wait()
	return errors.Join(l.changes.close(), l.uses.close(), l.lockedDir.Close())
}
