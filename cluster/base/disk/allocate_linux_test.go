package disk

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// statfs counts free space in units of Frsize. On virtiofs, Bsize is much larger and would overstate it.
func TestFreeSpaceCountsFragments(t *testing.T) {
	virtiofs := unix.Statfs_t{Bavail: 10, Bsize: 1 << 20, Frsize: 4096}
	if got := availableBytes(&virtiofs); got != 40960 {
		t.Errorf("got %d bytes; want 40960", got)
	}
}

// On ZFS, fallocate only sets a file's size, and zeros take no space. The file that reserves disk space for emergencies
// must then be filled with nonzero data.
func TestReserveHoldsSpaceWhereAllocatingDoesNot(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), reserveName))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	const size = 1<<20 + 4096
	if err := occupySpace(f, size, (*os.File).Truncate); err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(f.Name())
	if err != nil || len(content) != size || bytes.Contains(content, make([]byte, 64)) {
		t.Errorf("the reserve has %d bytes (error %v); want %d, without runs of zeros", len(content), err, size)
	}
}
