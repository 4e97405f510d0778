package disk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"meridian/store/durable"
)

// ErrNoWrites means that a write to the data directory failed or timed out.
var ErrNoWrites = errors.New("cluster: the disk is not accepting writes")

// Limits are the thresholds for the data directory's volume. SetDefaults replaces zero fields with the defaults.
type Limits struct {
	StallLimit   time.Duration // a storage call that takes longer ends the process. Default: 10 min
	MinFree      uint64        // with fewer free bytes, writes are rejected before they are proposed. Default: 256 MiB
	Reserve      int64         // size of a file that is deleted when the disk is full; < 0 for none. Default: 64 MiB
	MaxStateSize int           // maximum size of the state file in bytes. Default: unlimited

	// Free returns the free bytes on the volume of dir. Tests replace it.
	Free func(dir string) (uint64, error)
}

// DefaultLimits returns the values that zero Limits stand for.
func DefaultLimits() (l Limits) {
	l.SetDefaults()
	return l
}

// SetDefaults replaces zero fields with their defaults.
func (l *Limits) SetDefaults() {
	l.StallLimit = cmp.Or(l.StallLimit, 10*time.Minute)
	l.MinFree = cmp.Or(l.MinFree, 256<<20)
	l.Reserve = cmp.Or(l.Reserve, 64<<20)
	if l.Free == nil {
		l.Free = FreeBytes
	}
}

// ReserveBytes returns the size of the reserve file, or 0 if there is none.
func (l Limits) ReserveBytes() uint64 { return uint64(max(l.Reserve, 0)) }

// Dir is a node's data directory.
type Dir struct {
	*Watchdog // watches the storage calls in the directory
	Databases Databases

	path    string
	limits  Limits
	log     *slog.Logger
	probing chan struct{} // a semaphore for ProbeSync
	health  atomic.Pointer[health]

	free           atomic.Uint64 // free bytes at the last check
	low            atomic.Bool
	lacksInodes    atomic.Bool
	createdReserve atomic.Bool
	lowChecks      atomic.Int64 // consecutive checks that found space low
}

// Open creates the directory if necessary, checks that it accepts writes, and calls CheckSpace. It does not apply
// defaults, so call limits.SetDefaults first. While Run is running, onStall is called for the first storage call that
// hangs.
func Open(ctx context.Context, path string, limits Limits, log *slog.Logger, onStall func(error)) (*Dir, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	d := &Dir{Watchdog: NewWatchdog(limits.StallLimit, onStall), path: path, limits: limits, log: log}
	d.probing = make(chan struct{}, 1)
	d.health.Store(new(health))
	if err := d.probeAtStart(ctx); err != nil {
		return nil, err
	}
	d.CheckSpace()
	if d.free.Load() < startReserveBytes {
		if err := d.releaseStartReserve(); err != nil {
			log.Warn("failed to maintain the reserve file", "error", err)
		}
	}
	return d, nil
}

// Run monitors the free space, the storage calls and the health of the disk until ctx is cancelled.
func (d *Dir) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { d.watchCalls(ctx) })
	wg.Go(func() { d.watchHealth(ctx) })
	d.watchSpace(ctx)
}

// Quarantine renames a file or directory to KIND.REASON-TIMESTAMP in the data directory, and deletes earlier ones with
// the same kind and reason. It does nothing if path does not exist.
func (d *Dir) Quarantine(path, kind, reason string, now time.Time) error {
	prefix := filepath.Join(d.path, kind+"."+reason+"-")
	older, err := filepath.Glob(prefix + "*")
	if err != nil {
		return err
	}
	base := prefix + now.UTC().Format("20060102T150405.000000")
	name := base
	for i := 1; ; i++ { // the timestamp may not be unique
		if _, err := os.Lstat(name); errors.Is(err, fs.ErrNotExist) {
			break
		}
		name = fmt.Sprintf("%s-%d", base, i)
	}
	err = os.Rename(path, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, name := range older {
		err = errors.Join(err, os.RemoveAll(name))
	}
	return errors.Join(err, durable.SyncDir(d.path))
}
