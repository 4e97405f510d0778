package disk

import (
	"errors"
	"os"
	"syscall"
)

// TryLock has a file or folder for the caller alone until it is closed. It reports false if another has it, or has renamed it since
// it was opened. Where the file system knows no locks, nobody is kept out.
func TryLock(f *os.File) bool {
	if errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		return false
	}
	locked, errLocked := f.Stat()
	named, errNamed := os.Stat(f.Name())
	return errLocked == nil && errNamed == nil && os.SameFile(locked, named)
}
