package disk

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// allocate takes size bytes of the volume for f.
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
