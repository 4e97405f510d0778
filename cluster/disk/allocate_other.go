//go:build !linux

package disk

import (
	"os"

	"golang.org/x/sys/unix"
)

func availableBytes(s *unix.Statfs_t) uint64 { return s.Bavail * uint64(s.Bsize) }

// allocate asks for size bytes of the volume for f.
func allocate(f *os.File, size int64) error { return WriteZeros(f, size) }

// AllocateAhead takes size bytes of the volume for an empty file that is going to be written.
func AllocateAhead(f *os.File, size int64) error { return WriteZeros(f, size) }
