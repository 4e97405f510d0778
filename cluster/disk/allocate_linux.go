package disk

import (
	"cmp"
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// availableBytes uses the fragment size, which is the unit of the block counts. Bsize is only the preferred size of a
// transfer: 1 MiB on virtiofs.
func availableBytes(s *unix.Statfs_t) uint64 { return s.Bavail * uint64(cmp.Or(s.Frsize, s.Bsize)) }

// allocate asks for size bytes of the volume for f.
func allocate(f *os.File, size int64) error { return fallocate(f, 0, size) }

// AllocateAhead takes size bytes of the volume for an empty file that is going to be written. It stays empty where the file system
// can do that, and else has zeros.
func AllocateAhead(f *os.File, size int64) error { return fallocate(f, unix.FALLOC_FL_KEEP_SIZE, size) }

func fallocate(f *os.File, mode uint32, size int64) error {
	for {
		switch err := unix.Fallocate(int(f.Fd()), mode, 0, size); {
		case errors.Is(err, unix.EOPNOTSUPP):
			return WriteZeros(f, size)
		case !errors.Is(err, unix.EINTR):
			return err
		}
	}
}
