package runfile

import (
	"errors"
	"fmt"
	"os"

	"meridian/cluster/base/disk"
)

var (
	// ErrInUse means that another process is working on the same run.
	ErrInUse = errors.New("another process is working on this run")
	// ErrOutputInUse means that another run is writing the same output file.
	ErrOutputInUse = errors.New("another run is writing this file; give each run its own output")
	// ErrDirInUse means that another run or a rollback is changing files in the same directory.
	ErrDirInUse = errors.New("another run or rollback is using this directory; try again when it has finished")
)

// OpenLocked opens a file and holds an exclusive lock on it until it is closed. It returns [ErrInUse] instead of
// waiting, and also if the file is renamed or removed before it is locked. A file that it creates has mode 0600.
func OpenLocked(path string, flags int) (*disk.LockedFile, error) {
	file, err := os.OpenFile(path, flags, 0o600)
	if err != nil {
		return nil, err
	}
	return lock(file, disk.Exclusive, ErrInUse)
}

// lock returns errInUse if the file is locked. It also fails on a file system without locks, where two runs could
// overwrite each other's work.
func lock(file *os.File, mode disk.LockMode, errInUse error) (*disk.LockedFile, error) {
	locked, err := disk.TryLock(file, mode)
	if err != nil {
		return nil, errInUse
	}
	if locked.Unenforced != nil {
		return nil, errors.Join(locked.Unenforced, locked.Close())
	}
	return locked, nil
}

// LockDir locks a directory until the returned file is closed, or returns [ErrDirInUse] instead of waiting. Processes
// that change disjoint sets of files take a shared lock, which excludes only processes that want an exclusive lock.
func LockDir(root *os.Root, shared bool) (*disk.LockedFile, error) {
	dir, err := root.Open(".")
	if err != nil {
		return nil, err
	}
	mode := disk.Exclusive
	if shared {
		mode = disk.Shared
	}
	return lock(dir, mode, fmt.Errorf("%s: %w", root.Name(), ErrDirInUse))
}
