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

// allocate reserves size bytes of the volume for f and extends f to that size.
func allocate(f *os.File, size int64) error { return fallocate(f, 0, size) }

// Preallocate reserves size bytes of the volume for an empty file that is about to be written. The file's size stays 0
// if the file system supports that. Otherwise the file is filled with zeros.
func Preallocate(f *os.File, size int64) error { return fallocate(f, unix.FALLOC_FL_KEEP_SIZE, size) }

// fallocate calls fallocate(2) for the first size bytes of f and retries on EINTR. If the file system does not support
// the call, it falls back to WriteZeros.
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

// AllocateRange reserves space for a range of f, which may lie beyond its end, and changes neither its size nor its
// content. It returns errors.ErrUnsupported if the file system cannot guarantee later writes to f that way.
func AllocateRange(f *os.File, offset, size int64) error {
	var s unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &s); err != nil {
		return err
	}
	if copyOnWriteName(&s) != "" {
		return errors.ErrUnsupported
	}
	for {
		if err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, offset, size); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// copyOnWriteName returns the name of a file system that needs new space to overwrite a page, or "" for any other.
func copyOnWriteName(s *unix.Statfs_t) string {
	const zfsMagic = 0x2fc12fc1
	switch s.Type {
	case unix.BTRFS_SUPER_MAGIC:
		return "Btrfs"
	case zfsMagic:
		return "ZFS"
	}
	return ""
}
