//go:build !linux

package durable

import (
	"errors"
	"os"
	"syscall"
)

// syncFileSystem flushes all file systems, and then waits for the disk that contains f.
func syncFileSystem(f *os.File) error { return errors.Join(syscall.Sync(), Sync(f)) }
