package journal

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// advertiseLock takes an open file description lock that other processes can test with [isLockAdvertised]. The flock
// that decides who owns the journal cannot serve this purpose, because testing a flock means taking it for a moment.
// The lock lasts until the file is closed. On a file system without such locks the run is merely invisible to
// observers.
func advertiseLock(file *os.File) {
	_ = unix.FcntlFlock(file.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart})
}

// isLockAdvertised reports whether a process has called [advertiseLock] on the file, without taking any lock. known is
// false if the file system cannot tell.
func isLockAdvertised(file *os.File) (locked, known bool) {
	other := unix.Flock_t{Type: unix.F_RDLCK, Whence: io.SeekStart}
	err := unix.FcntlFlock(file.Fd(), unix.F_OFD_GETLK, &other)
	return other.Type != unix.F_UNLCK, err == nil
}
