package disk

import (
	"errors"
	"os"
	"syscall"
)

// TryLock takes an exclusive flock on a file or directory without blocking. The lock lasts until f is closed. It
// returns false if the lock is already held, or if f was renamed or removed after it was opened. On a file system
// without locks, it excludes no other process.
func TryLock(f *os.File) bool {
	if errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		return false
	}
	locked, errLocked := f.Stat()
	named, errNamed := os.Stat(f.Name())
	return errLocked == nil && errNamed == nil && os.SameFile(locked, named)
}
