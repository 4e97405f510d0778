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

// ErrNoWrites says that the folder cannot be written in time.
var ErrNoWrites = errors.New("cluster: the disk does not take writes")

// Limits are those of the folder's volume. Zero sizes and durations mean their defaults.
type Limits struct {
	StallLimit   time.Duration // a call to storage that takes longer ends the process. Default: 10 s
	MinFree      uint64        // bytes; below, writes are refused before they are proposed. Default: 256 MiB
	Reserve      int64         // bytes of a file kept to be given up when the disk is full; < 0: none. Default: 64 MiB
	MaxStateSize int           // bytes of the state file. Default: no bound

	// Free returns the bytes that are free on the volume of a folder. A seam
	// for tests.
	Free func(dir string) (uint64, error)
}

// SetDefaults fills in what is zero.
func (l *Limits) SetDefaults() {
	l.StallLimit = cmp.Or(l.StallLimit, 10*time.Second)
	l.MinFree = cmp.Or(l.MinFree, 256<<20)
	l.Reserve = cmp.Or(l.Reserve, 64<<20)
	if l.Free == nil {
		l.Free = FreeBytes
	}
}

// Folder is a node's data folder.
type Folder struct {
	*Watchdog // over the calls to storage there

	path   string
	limits Limits
	log    *slog.Logger

	left        atomic.Uint64 // bytes that are free
	low         atomic.Bool
	madeReserve atomic.Bool
	looks       atomic.Int64 // in a row that found space low
}

// Open makes the folder if it is missing, and tries whether it takes writes. stalled is told when a call to storage hangs.
func Open(ctx context.Context, path string, limits Limits, log *slog.Logger, stalled func(error)) (*Folder, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, fmt.Errorf("data folder: %w", err)
	}
	f := &Folder{Watchdog: NewWatchdog(limits.StallLimit, stalled), path: path, limits: limits, log: log}
	if err := f.probe(ctx); err != nil {
		return nil, err
	}
	f.Look()
	return f, nil
}

// Run watches space and calls until ctx ends.
func (f *Folder) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { f.watchCalls(ctx) })
	f.watchSpace(ctx)
}

// SetAside keeps a file or folder under a name that says why, in place of an
// earlier one of the same kind that was set aside for the same reason.
func (f *Folder) SetAside(path, kind, why string, now time.Time) error {
	prefix := filepath.Join(f.path, kind+"."+why+"-")
	older, err := filepath.Glob(prefix + "*")
	if err != nil {
		return err
	}
	at := prefix + now.UTC().Format("20060102T150405.000000")
	name := at
	for i := 1; ; i++ { // several may be set aside within a moment
		if _, err := os.Lstat(name); errors.Is(err, fs.ErrNotExist) {
			break
		}
		name = fmt.Sprintf("%s-%d", at, i)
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
	return errors.Join(err, durable.SyncDir(f.path))
}
