package disk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

const (
	spaceCheckInterval = 5 * time.Second
	reserveName        = "reserve"

	// A released reserve leaves a small file that only a start deletes. A start creates files, and on XFS even an empty
	// one needs free space.
	startReserveName  = "reserve-for-start"
	startReserveBytes = 4 << 20
)

// FreeSpace returns the free bytes at the last check, and the threshold below which writes are rejected.
func (d *Dir) FreeSpace() (free, minFree uint64) { return d.free.Load(), d.limits.MinFree }

// Low reports whether the last check found free space below the threshold, so that writes must be rejected.
func (d *Dir) Low() bool { return d.low.Load() }

// LacksInodes reports whether the last check found that the volume can hold almost no further files.
func (d *Dir) LacksInodes() bool { return d.lacksInodes.Load() }

// StaysLow reports whether both of the last two checks found space low.
func (d *Dir) StaysLow() bool { return d.lowChecks.Load() > 1 }

// watchSpace calls CheckSpace periodically until ctx is cancelled.
func (d *Dir) watchSpace(ctx context.Context) {
	ticker := time.NewTicker(spaceCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			d.CheckSpace()
		}
	}
}

// CheckSpace measures the free space and updates Low. It deletes the reserve file when the volume is almost full, and
// creates it when there is enough space. If it cannot measure, it logs the error and keeps the previous values.
func (d *Dir) CheckSpace() {
	free, err := d.limits.Free(d.path)
	if err != nil {
		d.log.Error("failed to read the free space of the data directory", "dir", d.path, "error", err)
		return
	}
	d.free.Store(free)
	d.lacksInodes.Store(lacksInodes(d.path))
	low := free < d.limits.MinFree
	if low {
		d.lowChecks.Add(1)
	} else {
		d.lowChecks.Store(0)
	}
	if was := d.low.Swap(low); was != low {
		if low {
			d.log.Error("disk nearly full", "dir", d.path, "free_bytes", free, "low_water_bytes", d.limits.MinFree)
		} else {
			d.log.Info("disk has free space again", "dir", d.path, "free_bytes", free)
		}
	}
	switch {
	case d.limits.Reserve <= 0:
	case free < d.limits.MinFree/4:
		err = d.releaseReserve()
	case free > d.limits.MinFree+uint64(d.limits.Reserve):
		err = d.ensureReserve()
	}
	if err != nil {
		d.log.Warn("failed to maintain the reserve file", "error", err)
	}
}

// ReserveToLeave returns how many bytes a backup or snapshot must leave free for the reserve, if it begins with free
// bytes. dir is the data directory.
//
// That is the size of the reserve, unless the disk is well below it already and the reserve file exists. The file then
// counts as the reserve, because a large one would otherwise prevent all snapshots. An aborted backup leaves the disk
// just below the reserve, so the exception begins an eighth lower and does not apply to a retry.
func (l Limits) ReserveToLeave(dir string, free uint64) uint64 {
	reserve := l.ReserveBytes()
	if free >= reserve-reserve/8 {
		return reserve
	}
	if info, err := os.Stat(filepath.Join(dir, reserveName)); err == nil && info.Size() >= l.Reserve {
		return 0
	}
	return reserve
}

func (d *Dir) reservePath() string { return filepath.Join(d.path, reserveName) }

// ensureReserve creates the reserve file unless a complete one exists.
func (d *Dir) ensureReserve() error {
	// ZFS accounts for a file's blocks some seconds after they are written, so trust a reserve that this process
	// created.
	info, err := os.Stat(d.reservePath())
	if err == nil && info.Size() == d.limits.Reserve && (d.createdReserve.Load() || occupiesSpace(info)) {
		return nil
	}
	reserve, err := os.OpenFile(d.reservePath(), os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer reserve.Close()
	if err := occupySpace(reserve, d.limits.Reserve, allocate); err != nil {
		_ = os.Remove(d.reservePath())
		return fmt.Errorf("allocating %d bytes: %w", d.limits.Reserve, err)
	}
	d.createdReserve.Store(true)
	return d.releaseStartReserve()
}

// occupySpace makes an empty file use size bytes of its volume. If allocate does not achieve that, it writes random
// data.
func occupySpace(f *os.File, size int64, allocate func(*os.File, int64) error) error {
	if err := allocate(f, size); err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil || occupiesSpace(info) {
		return err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return writeRandom(f, size)
}

// releaseReserve frees the space of the reserve file, if that exists, apart from the part for the next start.
func (d *Dir) releaseReserve() error {
	kept := filepath.Join(d.path, startReserveName)
	err := os.Rename(d.reservePath(), kept)
	switch {
	case err == nil:
		err = os.Truncate(kept, min(d.limits.Reserve/8, startReserveBytes))
	case IsFull(err):
		err = os.Remove(d.reservePath())
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil:
		d.log.Error("disk full: released the reserve file", "dir", d.path, "bytes", d.limits.Reserve)
	}
	return err
}

// releaseStartReserve deletes the part for the next start, if it exists. It truncates the file first, because XFS frees
// the space of a deleted file only later.
func (d *Dir) releaseStartReserve() error {
	path := filepath.Join(d.path, startReserveName)
	err := os.Truncate(path, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(err, os.Remove(path))
}
