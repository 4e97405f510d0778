//go:build !linux

package disk

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

func availableBytes(s *unix.Statfs_t) uint64 { return s.Bavail * uint64(s.Bsize) }

// allocate reserves size bytes of the volume for f by writing zeros.
func allocate(f *os.File, size int64) error { return WriteZeros(f, size) }

// Preallocate reserves size bytes of the volume for an empty file that is about to be written, by writing zeros.
func Preallocate(f *os.File, size int64) error { return WriteZeros(f, size) }

// AllocateRange returns errors.ErrUnsupported, because it needs fallocate(2).
func AllocateRange(*os.File, int64, int64) error { return errors.ErrUnsupported }

func copyOnWriteName(*unix.Statfs_t) string { return "" }
