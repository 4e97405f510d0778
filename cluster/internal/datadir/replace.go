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
	buildingDir  = "successor.partial"
	SuccessorDir = "successor"
	ArrivingDir  = "files" // within both

	// FormerPrefix begins the name of the folder that has the files from before.
	FormerPrefix = "before-recover-"
)

// lockedFolder is a data folder on which no node can start until it is closed.
type LockedFolder struct{ *os.File }

func LockFolder(dir string) (LockedFolder, error) {
	f, err := os.Open(dir)
	if err == nil && !disk.TryLock(f) {
		err = errors.Join(fmt.Errorf("%w: a start, a restore or a recover is at work in %s; wait for it", raftlog.ErrInUse, dir), f.Close())
	}
	return LockedFolder{f}, err
}

func (f LockedFolder) Path(name ...string) string {
	return filepath.Join(f.Name(), filepath.Join(name...))
}

// DiscardSuccessor takes one back to which no configuration leads yet, and never leaves a part of it.
func DiscardSuccessor(dir string) error {
	building := filepath.Join(dir, buildingDir)
	if err := os.RemoveAll(building); err != nil {
		return err
	}
	return cmp.Or(moveIfThere(filepath.Join(dir, SuccessorDir), building), os.RemoveAll(building))
}

func moveIfThere(from, to string) error {
	if err := os.Rename(from, to); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Decide has build write the successor's files, and makes them those of the node.
func (f LockedFolder) Decide(build func(dir string) error) error {
	building := f.Path(buildingDir)
	arriving := f.Path(buildingDir, ArrivingDir)
	for _, step := range []func() error{
		func() error { return cmp.Or(os.RemoveAll(building), os.MkdirAll(arriving, 0o700)) },
		func() error { return build(arriving) },
		func() error {
			return cmp.Or(f.giveToOwner(building), durable.SyncDir(arriving), durable.SyncDir(building))
		},
		func() error { return os.Rename(building, f.Path(SuccessorDir)) },
	} {
		if err := step(); err != nil {
			return errors.Join(err, os.RemoveAll(building))
		}
	}
	return durable.Sync(f.File)
}

// giveToOwner gives what root has made to the user whose folder this is.
func (f LockedFolder) giveToOwner(tree string) error {
	info, err := f.Stat()
	if err != nil || os.Geteuid() != 0 {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	return filepath.WalkDir(tree, func(path string, _ fs.DirEntry, err error) error {
		return cmp.Or(err, os.Lchown(path, int(owner.Uid), int(owner.Gid)))
	})
}

// ChangeOver moves the files of a successor into place, if there is one. It goes on where it was broken off.
func (f LockedFolder) ChangeOver() error {
	former := f.Path(SuccessorDir)
	arriving := f.Path(SuccessorDir, ArrivingDir)
	if !Present(former) {
		return nil
	}
	entries, err := os.ReadDir(arriving)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	if err := moveAll(append(names, RunningMarker, DamagedMarker, SuspectMarker, readingMarker, RolledBackMarker, membersFile), f.Name(), former); err != nil {
		return err
	}
	if err := moveAll(names, arriving, f.Name()); err != nil {
		return err
	}
	if err = os.RemoveAll(arriving); err == nil && os.Remove(former) != nil { // after a restore it is empty
		err = os.Rename(former, f.Path(FormerPrefix+time.Now().UTC().Format("20060102T150405.000")))
	}
	return cmp.Or(err, durable.Sync(f.File))
}

func moveAll(names []string, from, to string) error {
	for _, name := range names {
		if err := moveIfThere(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	return durable.SyncDir(to)
}

// ChangeOver moves the files of a Succession into place, as the start of the node would.
func ChangeOver(dir string) error {
	if !Present(dir, SuccessorDir) {
		return nil
	}
	folder, err := LockFolder(dir)
	if err != nil {
		return err
	}
	defer folder.Close()
	return folder.ChangeOver()
}
