package auditlog

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/zstd"

	"meridian/cluster/disk"
)

// What is kept unless it is configured, and the least that may be.
const (
	DefaultKeepChanges = 400 * 24 * time.Hour
	DefaultKeepUses    = 1 << 30
	MinKeepChanges     = 24 * time.Hour
	MinKeepUses        = 4 << 20
)

// Config says where a trail is, and what it keeps.
type Config struct {
	Dir         string
	Node        string
	Incarnation []byte // of the node's disk: four bytes or more

	KeepChanges time.Duration
	KeepUses    int64  // bytes on disk
	SyncAlways  bool   // a line counts as written when it is synced
	MinFree     uint64 // bytes of the volume that uses leave to others

	// Key returns the region's; nil while the node is sealed. Then nothing is signed, and nothing removed.
	Key func() *Key
	// Members returns those of the region.
	Members func() []string
	// Watched makes a call that must not hang. Default: it may.
	Watched func(name string, call func() error) error
	Logger  *slog.Logger

	// Seams for tests.
	FileBytes int64
	Now       func() time.Time
	Free      func(dir string) (uint64, error)
	Boot      string // tells the runs of the host apart
}

func (c *Config) setDefaults() {
	c.KeepChanges = cmp.Or(c.KeepChanges, DefaultKeepChanges)
	c.KeepUses = cmp.Or(c.KeepUses, DefaultKeepUses)
	c.FileBytes = cmp.Or(c.FileBytes, min(max(c.KeepUses/256, 512<<10), 16<<20))
	c.Boot = cmp.Or(c.Boot, bootID())
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Watched == nil {
		c.Watched = func(_ string, call func() error) error { return call() }
	}
	if c.Free == nil {
		c.Free = disk.FreeBytes
	}
}

// Trail is a node's folder, as that writes it. Whoever has opened it calls Checkpoint and Trim every few seconds, and Tend
// whenever it is Due.
type Trail struct {
	cfg           Config
	folder        *os.File // locked
	changes, uses *writer
	spares        spares
	due           chan struct{}
	tending       sync.Mutex // files are packed or removed; taken before mu
	packer        *zstd.Encoder
	gaveWay       atomic.Uint64

	mu    sync.Mutex
	chain string
	held  map[heldAs]Checkpoint
	saved bool // held is in the chain's file
}

// Open goes on with the folder's chain, or begins one. Lines that it can't write yet are written as soon as it can.
func Open(cfg Config) (*Trail, error) {
	cfg.setDefaults()
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, err
	}
	folder, err := lockDir(cfg.Dir)
	if err != nil {
		return nil, err
	}
	t := &Trail{
		cfg: cfg, folder: folder, spares: spares{dir: cfg.Dir, bytes: cfg.FileBytes}, due: make(chan struct{}, 1), held: map[heldAs]Checkpoint{},
	}
	t.changes, t.uses = &writer{trail: t, kind: Changes}, &writer{trail: t, kind: Uses}
	if err := t.start(); err != nil {
		return nil, errors.Join(err, t.Abort())
	}
	return t, nil
}

func lockDir(dir string) (*os.File, error) {
	folder, err := os.Open(dir)
	if err == nil && !disk.TryLock(folder) {
		return nil, errors.Join(fmt.Errorf("another node writes its audit trail to %s", dir), folder.Close())
	}
	return folder, err
}

func (t *Trail) writer(kind Kind) *writer {
	if kind == Changes {
		return t.changes
	}
	return t.uses
}

// Write returns when a line is written. After an error ([ErrLate]: it will be) what it tells of must not be done or answered.
func (t *Trail) Write(kind Kind, body Members) error { return t.writer(kind).write(body, refusable) }

// Owe is Write for what has happened already: while the disk fails the line waits in memory, if there is room.
func (t *Trail) Owe(kind Kind, body Members) error { return t.writer(kind).write(body, owed) }

// owe is Owe where nobody waits for the line. A failure is logged, and Err tells it.
func (t *Trail) owe(kind Kind, body Members, p priority) { _ = t.writer(kind).write(body, p) }

// Err returns why requests are refused. A disk without room for changes refuses writes alone, as it would without a trail.
func (t *Trail) Err() error {
	if f := t.uses.failure.Load(); f != nil {
		return f
	}
	if f := t.changes.failure.Load(); f != nil && !disk.IsFull(f) {
		return f
	}
	return nil
}

// Dir is the node's folder.
func (t *Trail) Dir() string { return t.cfg.Dir }

// Chain is the one that is written.
func (t *Trail) Chain() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.chain
}

// Sync puts the lines of a kind on disk, and returns the last of them: no loss of power gives its number to another.
func (t *Trail) Sync(kind Kind) (s Stream, lines uint64, err error) {
	s, end, err := t.writer(kind).sync()
	return s, end.lines, err
}

// Stats are the figures of one kind.
type Stats struct {
	Lines     uint64        // written by this process
	Bytes     int64         // on disk, as of the last Trim
	GaveWay   uint64        // files that were removed for want of room
	Evicted   uint64        // files that were removed for that reason or because of the limits
	Lost      uint64        // open files that another program removed
	OldestAge time.Duration // of the oldest line, as of the last Trim
	Failing   bool
}

// Stats returns those of a kind.
func (t *Trail) Stats(kind Kind) Stats {
	w := t.writer(kind)
	s := Stats{Lines: w.written.Load(), Bytes: w.bytes.Load(), Failing: w.failure.Load() != nil}
	s.Evicted = w.evicted.Load()
	s.Lost = w.lostCount.Load()
	s.OldestAge = time.Duration(w.oldestAge.Load())
	if kind == Uses {
		s.GaveWay = t.gaveWay.Load()
	}
	return s
}

// Close ends the trail so that a checkpoint covers every line.
func (t *Trail) Close() error {
	err := t.Owe(Changes, Members{}.Event(EventStopped))
	for range 2 { // the second is of the lines that hold the first
		err = cmp.Or(err, t.Checkpoint())
	}
	if err == nil {
		err = os.Remove(t.runningMarker())
	}
	return errors.Join(err, t.Abort())
}

// Abort ends it as a kill would.
func (t *Trail) Abort() error {
	return errors.Join(t.changes.close(), t.uses.close(), t.folder.Close())
}
