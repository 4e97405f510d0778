package disk

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"meridian/store/durable"
)

// FreeBytes returns what an unprivileged process may still write below dir.
func FreeBytes(dir string) (uint64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, err
	}
	return s.Bavail * uint64(s.Bsize), nil
}

// IsFull reports whether an error is for want of room.
func IsFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// WriteZeros fills f, where space cannot be taken otherwise.
func WriteZeros(f *os.File, size int64) error {
	zeros := make([]byte, 1<<20)
	for size > 0 {
		n, err := f.Write(zeros[:min(size, int64(len(zeros)))])
		if err != nil {
			return err
		}
		size -= int64(n)
	}
	return durable.Sync(f)
}
