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

	"meridian/cluster/base/disk"
	"meridian/cluster/node/raftlog"
	"meridian/store/durable"
)

// A restore or recovery builds the new files inside the data directory, which may be a mount point and so cannot be
// swapped as a whole. One rename, from partialDir to StagedDir, is the commit point. Before it the directory is
// unchanged; after it, the next process that opens the directory moves the files into place.
const (
	partialDir  = "successor.partial"
	StagedDir   = "successor"
	NewFilesDir = "files" // a subdirectory of both

	// FormerPrefix begins the name of the subdirectory that keeps the replaced files.
	FormerPrefix = "before-recover-"
)

// Lock is an exclusive lock on a data directory. No node can start on the directory until the Lock is closed.
type Lock struct{ *disk.LockedFile }

// Acquire locks a data directory. It returns ErrInUse if another process holds the lock. A node holds the lock only
// while it opens its Raft log, so success does not show that no node is running; see InUse.
func Acquire(dir string) (Lock, error) {
	f, err := disk.LockDir(dir)
	if errors.Is(err, disk.ErrLocked) {
		err = fmt.Errorf("%w: a server start, restore or recovery is in progress in %s; wait for it to finish",
			raftlog.ErrInUse, dir)
	}
	return Lock{f}, err
}

// Path returns the path of a file in the locked directory.
func (f Lock) Path(name ...string) string {
	return filepath.Join(f.Name(), filepath.Join(name...))
}

// DiscardStaged removes any staged files, without taking the Lock. The caller must know that no configuration refers to
// them yet. It renames them first, so that a crash cannot leave an incomplete StagedDir.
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

// Stage calls build to write new files into an empty directory, and then commits them as the node's next files, which
// InstallStaged moves into place. It fails if files are already staged. If build fails, the data directory is
// unchanged.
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

// chownToOwner gives the files in tree to the owner of the data directory, if this process runs as root.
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

// InstallStaged moves the staged files into place, if there are any, and keeps the files that they replace under
// FormerPrefix. It resumes correctly after an interruption.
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
	replaced := append(
		names, RunningMarker, CorruptMarker, unrepairedMarker, SuspectMarker, readingMarker, RolledBackMarker, membersFile,
	)
	if err := moveAll(replaced, f.Name(), staged); err != nil {
		return err
	}
	if err := moveAll(names, newFiles, f.Name()); err != nil {
		return err
	}
	// staged now holds the replaced files. After a restore there are none, and it is simply removed.
	err = os.RemoveAll(newFiles)
	if err == nil && os.Remove(staged) != nil {
		err = os.Rename(staged, f.Path(FormerPrefix+time.Now().UTC().Format("20060102T150405.000")))
	}
	return cmp.Or(err, durable.Sync(f.File))
}

// moveAll moves those of the named files that exist, and syncs the target directory.
func moveAll(names []string, from, to string) error {
	for _, name := range names {
		if err := moveIfExists(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	return durable.SyncDir(to)
}

// InstallStaged locks dir and moves its staged files into place, as the next start of the node would.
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
