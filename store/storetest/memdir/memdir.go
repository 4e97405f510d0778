// Package memdir gives tests temporary directories in memory. A store and a Raft log sync every commit, which on a disk
// takes much of a test's time and proves nothing unless the machine loses power.
//
// Use [testing.TB.TempDir] instead for a test of the file system's behaviour, and for programs that a test runs.
package memdir

import (
	"os"
	"syscall"
	"testing"
)

const (
	root = "/dev/shm"
	// minFree excludes the 64 MiB that a container has by default, which parallel tests could fill.
	minFree = 2 << 30
)

// New returns a directory that is removed when the test ends. The directory is on disk if the system has no large file
// system in memory, and for a benchmark, whose results must include the disk.
func New(tb testing.TB) string {
	tb.Helper()
	if _, isBenchmark := tb.(*testing.B); isBenchmark || !hasSpace() {
		return tb.TempDir()
	}
	dir, err := os.MkdirTemp(root, "meridian-test-")
	if err != nil {
		return tb.TempDir()
	}
	tb.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			tb.Errorf("removing the temporary directory: %v", err)
		}
	})
	return dir
}

func hasSpace() bool {
	var stat syscall.Statfs_t
	return syscall.Statfs(root, &stat) == nil && stat.Bavail*uint64(stat.Bsize) >= minFree
}
