//go:build !linux

package disk

import "os"

// allocate takes size bytes of the volume for f.
func allocate(f *os.File, size int64) error { return WriteZeros(f, size) }

// AllocateAhead takes size bytes of the volume for an empty file that is going to be written.
func AllocateAhead(f *os.File, size int64) error { return WriteZeros(f, size) }
