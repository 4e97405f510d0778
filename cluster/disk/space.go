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

	"meridian/cluster/wait"
	"meridian/store/durable"
)

const (
	spaceInterval = 5 * time.Second // between two looks
	reserveName   = "reserve"
)

// Room returns the bytes that are free, and how many have to be lest writes are refused.
func (f *Folder) Room() (left, least uint64) { return f.left.Load(), f.limits.MinFree }

// Low reports whether writes must be refused.
func (f *Folder) Low() bool { return f.low.Load() }

// StaysLow reports whether space was low at the look before the last one, too.
func (f *Folder) StaysLow() bool { return f.looks.Load() > 1 }

// watchSpace looks at the volume until ctx ends.
func (f *Folder) watchSpace(ctx context.Context) {
	ticker := time.NewTicker(spaceInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			f.Look()
		}
	}
}

// Look measures once and acts on it.
func (f *Folder) Look() {
	left, err := f.limits.Free(f.path)
	if err != nil {
		f.log.Error("free space of the data folder cannot be read", "dir", f.path, "error", err)
		return
	}
	f.left.Store(left)
	low := left < f.limits.MinFree
	if low {
		f.looks.Add(1)
	} else {
		f.looks.Store(0)
	}
	if was := f.low.Swap(low); was != low {
		if low {
			f.log.Error("disk nearly full", "dir", f.path, "free_bytes", left, "low_water_bytes", f.limits.MinFree)
		} else {
			f.log.Info("disk has room again", "dir", f.path, "free_bytes", left)
		}
	}
	switch {
	case f.limits.Reserve <= 0:
	case left < f.limits.MinFree/4:
		err = f.giveUp()
	case left > f.limits.MinFree+uint64(f.limits.Reserve):
		err = f.keepReserve()
	}
	if err != nil {
		f.log.Warn("reserve file", "error", err)
	}
}

func (f *Folder) reservePath() string { return filepath.Join(f.path, reserveName) }

// keepReserve makes the reserve file unless it is there already.
func (f *Folder) keepReserve() error {
	// ZFS counts the blocks of a file some seconds after they are written, so a reserve of this process is trusted.
	info, err := os.Stat(f.reservePath())
	if err == nil && info.Size() == f.limits.Reserve && (f.madeReserve.Load() || holdsSpace(info)) {
		return nil
	}
	reserve, err := os.OpenFile(f.reservePath(), os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer reserve.Close()
	if err := takeSpace(reserve, f.limits.Reserve, allocate); err != nil {
		_ = os.Remove(f.reservePath())
		return fmt.Errorf("allocating %d bytes: %w", f.limits.Reserve, err)
	}
	f.madeReserve.Store(true)
	return nil
}

// takeSpace makes an empty file hold size bytes of its volume. It writes them if allocating does not do that.
func takeSpace(f *os.File, size int64, allocate func(*os.File, int64) error) error {
	if err := allocate(f, size); err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil || holdsSpace(info) {
		return err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return writeNoise(f, size)
}

// giveUp removes the reserve file, if there is one.
func (f *Folder) giveUp() error {
	err := os.Remove(f.reservePath())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil:
		f.log.Error("disk full: the reserve was given up", "dir", f.path, "bytes", f.limits.Reserve)
	}
	return err
}

// probe probes the disk at the start. On a full one the reserve is given up
// first: a node that ended for lack of space can start again, refuse writes and
// help the region to a majority. It is not given up before the disk has answered
// once: on one that hangs, nothing but the probe has a limit.
func (f *Folder) probe(ctx context.Context) error {
	err := probeDisk(ctx, f.path, f.limits.StallLimit)
	if !IsFull(err) {
		return err
	}
	if err := f.giveUp(); err != nil {
		return fmt.Errorf("%w: giving up the reserve: %w", ErrNoWrites, err)
	}
	return probeDisk(ctx, f.path, f.limits.StallLimit)
}

// probeDisk writes and syncs one page within the limit. A node whose disk hangs
// must not take part in elections, which it might win.
func probeDisk(ctx context.Context, dir string, limit time.Duration) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("a write to %s has not returned for %v", dir, limit))
	defer cancel()
	if err := wait.InTime(ctx, func() error { return writePage(filepath.Join(dir, "probe")) }); err != nil {
		return fmt.Errorf("%w: %w", ErrNoWrites, err)
	}
	return nil
}

func writePage(path string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, 4096))
	return errors.Join(err, durable.Sync(f), f.Close(), os.Remove(path))
}
