package runfile

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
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
func OpenLocked(path string, flags int) (*os.File, error) {
	file, err := os.OpenFile(path, flags, 0o600)
	if err != nil {
		return nil, err
	}
	if err := lockNamed(file); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// lockNamed locks a file and checks that its path still refers to it. Another process may have renamed the file between
// the open and the lock, and then it no longer belongs to this run.
func lockNamed(file *os.File) error {
	if err := flock(file, unix.LOCK_EX); err != nil {
		return err
	}
	opened, err := file.Stat()
	if err != nil {
		return err
	}
	if named, err := os.Stat(file.Name()); err != nil || !os.SameFile(opened, named) {
		return ErrInUse
	}
	return nil
}

// flock takes a lock without waiting. It returns [ErrInUse] if a conflicting lock is held.
func flock(file *os.File, how int) error {
	err := unix.Flock(int(file.Fd()), how|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return ErrInUse
	}
	return err
}

// LockDir locks a directory until the returned file is closed, or returns [ErrDirInUse] instead of waiting. Processes
// that change disjoint sets of files take a shared lock, which excludes only processes that want an exclusive lock.
func LockDir(root *os.Root, shared bool) (*os.File, error) {
	dir, err := root.Open(".")
	if err != nil {
		return nil, err
	}
	how := unix.LOCK_EX
	if shared {
		how = unix.LOCK_SH
	}
	if err = flock(dir, how); errors.Is(err, ErrInUse) {
		err = fmt.Errorf("%s: %w", root.Name(), ErrDirInUse)
	}
	if err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}
