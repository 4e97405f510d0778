package durable

import (
	"os"

	"golang.org/x/sys/unix"
)

// syncFileSystem flushes the file system that contains f.
func syncFileSystem(f *os.File) error {
	if err := unix.Syncfs(int(f.Fd())); err != nil {
		return &os.PathError{Op: "syncfs", Path: f.Name(), Err: err}
	}
	return Sync(f) // before Linux 5.8, syncfs reports no failed write
}
