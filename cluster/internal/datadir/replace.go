package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"meridian/cluster/disk"
	"meridian/cluster/raftlog"
	"meridian/store/durable"
)

// The files of a successor are built within the data folder, which may be a mount point and so can't be exchanged as a whole. One
// rename decides: before it the folder is as it was, and after it the next to open the folder moves the files into place.
const (
	partialDir  = "successor.partial"
	StagedDir   = "successor"
	NewFilesDir = "files" // within both

	// FormerPrefix begins the name of the folder that has the files from before.
	FormerPrefix = "before-recover-"
)

// lockedFolder is a data folder on which no node can start until it is closed.
type Lock struct{ *os.File }

func Acquire(dir string) (Lock, error) {
	f, err := os.Open(dir)
	if err == nil && !disk.TryLock(f) {
		err = errors.Join(fmt.Errorf("%w: a start, a restore or a recover is at work in %s; wait for it", raftlog.ErrInUse, dir), f.Close())
	}
	return Lock{f}, err
}

func (f Lock) Path(name ...string) string {
	return filepath.Join(f.Name(), filepath.Join(name...))
}

// DiscardStaged takes one back to which no configuration leads yet, and never leaves a part of it.
func DiscardStaged(dir string) error {
	partial := filepath.Join(dir, partialDir)
	if err := os.RemoveAll(partial); err != nil {
		return err
	}
	return cmp.Or(moveIfExists(filepath.Join(dir, StagedDir), partial), os.RemoveAll(partial))
}

func moveIfExists(from, to string) error {
	if err := os.Rename(from, to); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Stage has build write the successor's files, and makes them those of the node.
func (f Lock) Stage(build func(dir string) error) error {
	partial := f.Path(partialDir)
	newFiles := f.Path(partialDir, NewFilesDir)
	for _, step := range []func() error{
		func() error { return cmp.Or(os.RemoveAll(partial), os.MkdirAll(newFiles, 0o700)) },
		func() error { return build(newFiles) },
		func() error {
			return cmp.Or(f.chownToOwner(partial), durable.SyncDir(newFiles), durable.SyncDir(partial))
		},
		func() error { return os.Rename(partial, f.Path(StagedDir)) },
	} {
		if err := step(); err != nil {
			return errors.Join(err, os.RemoveAll(partial))
		}
	}
	return durable.Sync(f.File)
}

// chownToOwner gives what root has made to the user whose folder this is.
func (f Lock) chownToOwner(tree string) error {
	info, err := f.Stat()
	if err != nil || os.Geteuid() != 0 {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	return filepath.WalkDir(tree, func(path string, _ fs.DirEntry, err error) error {
		return cmp.Or(err, os.Lchown(path, int(owner.Uid), int(owner.Gid)))
	})
}

// InstallStaged moves the files of a successor into place, if there is one. It goes on where it was broken off.
func (f Lock) InstallStaged() error {
	staged := f.Path(StagedDir)
	newFiles := f.Path(StagedDir, NewFilesDir)
	if !Exists(staged) {
		return nil
	}
	entries, err := os.ReadDir(newFiles)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	if err := moveAll(append(names, RunningMarker, CorruptMarker, SuspectMarker, readingMarker, RolledBackMarker, membersFile), f.Name(), staged); err != nil {
		return err
	}
	if err := moveAll(names, newFiles, f.Name()); err != nil {
		return err
	}
	if err = os.RemoveAll(newFiles); err == nil && os.Remove(staged) != nil { // after a restore it is empty
		err = os.Rename(staged, f.Path(FormerPrefix+time.Now().UTC().Format("20060102T150405.000")))
	}
	return cmp.Or(err, durable.Sync(f.File))
}

func moveAll(names []string, from, to string) error {
	for _, name := range names {
		if err := moveIfExists(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	return durable.SyncDir(to)
}

// InstallStaged moves the files of a Succession into place, as the start of the node would.
func InstallStaged(dir string) error {
	if !Exists(dir, StagedDir) {
		return nil
	}
	lock, err := Acquire(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	return lock.InstallStaged()
}
