package disk

import (
	"errors"
	"os"
	"syscall"
)

// ErrLocked means that another owner has locked a file, or that the file was renamed or removed after it was opened.
var ErrLocked = errors.New("the file is locked by another process")

// LockMode says whether a lock excludes all other locks, or only exclusive ones.
type LockMode int

// The modes of a lock.
const (
	Exclusive LockMode = syscall.LOCK_EX
	Shared    LockMode = syscall.LOCK_SH
)

// LockedFile is an open file or directory that holds a flock until it is closed.
type LockedFile struct {
	*os.File
	// Unenforced is the error of a file system that has no locks. The lock then excludes no other process.
	Unenforced error
}

// TryLock locks f without blocking, and takes ownership of it. If the file is in use, TryLock closes f and returns
// ErrLocked. On a file system without locks, it succeeds and sets Unenforced.
func TryLock(f *os.File, mode LockMode) (*LockedFile, error) {
	locked := &LockedFile{File: f}
	locked.Unenforced = syscall.Flock(int(f.Fd()), int(mode)|syscall.LOCK_NB)
	if errors.Is(locked.Unenforced, syscall.EWOULDBLOCK) || !locked.IsAtPath() {
		return nil, errors.Join(ErrLocked, locked.Close())
	}
	return locked, nil
}

// LockDir opens a directory and locks it exclusively, as TryLock does.
func LockDir(dir string) (*LockedFile, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	return TryLock(f, Exclusive)
}

// IsAtPath reports whether the path under which the file was opened still refers to it.
func (f *LockedFile) IsAtPath() bool {
	opened, errOpened := f.Stat()
	named, errNamed := os.Stat(f.Name())
	return errOpened == nil && errNamed == nil && os.SameFile(opened, named)
}

// Close releases the lock and closes the file. Closing alone would not be enough: while another goroutine starts a
// program, the child process has a copy of every descriptor, and that copy would keep the lock for a moment.
func (f *LockedFile) Close() error {
	f.stopAdvertising()
	_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN) // it fails only if there is no lock to release
	return f.File.Close()
}
