package datadir

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/base/disk"
	"meridian/cluster/base/wait"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/node/settings"
	"meridian/store/boltfile"
)

const (
	// maxForRevocations is the part of a file's headroom that revocations may use. A small reserve lowers it.
	maxForRevocations = 10 << 20
	// minHeadroom is the part that revocations must leave for elections, restarts and the writes in flight.
	minHeadroom = 6 << 20

	busyCheckInterval = 50 * time.Millisecond
	idleCheckInterval = time.Second
)

// Headroom keeps space allocated behind the last page of the Raft log and of the state. Unlike the space of the reserve
// file, no other program can take it. A node whose disk is full therefore still votes and stores revocations.
type Headroom struct {
	dir    string
	limits disk.Limits
	disk   *disk.Dir
	log    *slog.Logger

	written chan struct{}
	usedUp  atomic.Bool

	warnUnsupported sync.Once
}

// NewHeadroom returns the Headroom of a data directory. log should be rate-limited.
func NewHeadroom(dir string, limits disk.Limits, volume *disk.Dir, log *slog.Logger) *Headroom {
	return &Headroom{dir: dir, limits: limits, disk: volume, log: log, written: make(chan struct{}, 1)}
}

// IsUsedUp reports whether the node has no space even for a revocation. It does not wait for the disk.
func (h *Headroom) IsUsedUp() bool { return h.usedUp.Load() }

// NotifyWrite makes Run check the files soon. It does not block.
func (h *Headroom) NotifyWrite() { wait.Signal(h.written) }

// Run calls Check after writes, and periodically, until ctx is done.
func (h *Headroom) Run(ctx context.Context) {
	for wait.Sleep(ctx, busyCheckInterval, nil) == nil && wait.Sleep(ctx, idleCheckInterval, h.written) == nil {
		h.Check()
	}
}

// Check replenishes the headroom and updates IsUsedUp. Without headroom, as on a file system that cannot allocate it,
// only the free space counts.
func (h *Headroom) Check() {
	inLog, errLog := h.replenish(raftlog.File)
	inState, errState := h.replenish(settings.StateFile)
	free, errFree := h.limits.Free(h.dir)
	err := errors.Join(errLog, errState, errFree)
	isFull := disk.IsFull(err) || errFree == nil && free < min(minHeadroom, h.limits.MinFree)
	switch {
	case isFull && !h.disk.Low():
		h.disk.CheckSpace() // Other writes must stop now, and not at the next periodic check.
	case err != nil && !isFull:
		h.log.Warn("failed to allocate space for revocations", "error", err)
	}
	h.usedUp.Store(isFull && min(inLog, inState) < minHeadroom)
}

// replenish allocates the headroom of a file again once a part of it is used. It returns the file's headroom, also
// if the disk is full. It opens the file each time, because a snapshot replaces the state.
func (h *Headroom) replenish(name string) (int64, error) {
	if h.limits.Reserve <= 0 {
		return 0, nil
	}
	forRevocations := min(h.limits.Reserve/4, maxForRevocations)
	wanted := minHeadroom + forRevocations
	file, err := os.OpenFile(filepath.Join(h.dir, name), os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	used, errUsed := boltfile.UsedSize(file)
	info, errInfo := file.Stat()
	if err := errors.Join(errUsed, errInfo); err != nil {
		return 0, err
	}
	headroom := disk.AllocatedBytes(info) - used
	if headroom >= wanted-forRevocations/8 {
		return headroom, nil
	}
	switch err := disk.AllocateRange(file, used, wanted); {
	case errors.Is(err, errors.ErrUnsupported):
		h.warnUnsupported.Do(func() {
			if disk.FullVolumeWarning(h.dir) == "" { // the server logs that one
				h.log.Warn("the file system cannot reserve space for revocations", "dir", h.dir)
			}
		})
		return 0, nil
	case err != nil:
		return headroom, err
	}
	return wanted, nil
}
