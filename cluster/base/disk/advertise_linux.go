package disk

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// Advertise takes an open file description lock that other processes can test with [IsLockAdvertised]. The flock that
// decides who owns the file cannot serve this purpose, because testing a flock means taking it for a moment. On a file
// system without such locks, the owner is merely invisible to observers.
func (f *LockedFile) Advertise() { f.setAdvertisedLock(unix.F_WRLCK) }

func (f *LockedFile) stopAdvertising() { f.setAdvertisedLock(unix.F_UNLCK) }

func (f *LockedFile) setAdvertisedLock(lockType int16) {
	// The error is ignored because the flock still protects the file; see Advertise.
	_ = unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: lockType, Whence: io.SeekStart})
}

// IsLockAdvertised reports whether a process has called [LockedFile.Advertise] on the file, without taking any lock.
// known is false if the file system cannot tell.
func IsLockAdvertised(file *os.File) (locked, known bool) {
	other := unix.Flock_t{Type: unix.F_RDLCK, Whence: io.SeekStart}
	err := unix.FcntlFlock(file.Fd(), unix.F_OFD_GETLK, &other)
	return other.Type != unix.F_UNLCK, err == nil
}
