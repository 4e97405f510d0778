//go:build faults

package storage

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"meridian/cluster/base/disk"
	"meridian/store/storetest/must"
)

// Meridian warns about a data directory on Btrfs, which cannot reserve space, but not about one on XFS or ext4.
func TestFileSystemThatCannotReserveSpaceIsNamed(t *testing.T) {
	for fs, want := range map[fileSystem]bool{btrfs: true, xfs: false, ext4: false} {
		warning := disk.FullVolumeWarning(filepath.Join(newVolume(t, t.TempDir(), fs).dir, "not", "created"))
		if (warning != "") != want || strings.Contains(warning, "Btrfs") != want {
			t.Errorf("%s: got the warning %q; want one that names Btrfs on btrfs, and none elsewhere", fs, warning)
		}
	}
}

// A new node runs on ext3, which does not support fallocate, so the node cannot reserve disk space that way. The test
// fills the volume to the last byte before each of 100 Decrypt calls, and all must succeed.
func TestNewNodeDecryptsOnAFullVolumeWithoutFallocate(t *testing.T) {
	n := newRegion(t, "east", fault{fileSystem: ext3}).nodes[0]
	k := n.newKey()
	filler, err := os.Create(filepath.Join(n.volume.dir, "filler"))
	must.OK(t, err)
	defer filler.Close()
	block := make([]byte, 1<<20)
	for range 100 {
		var err error
		for err == nil {
			_, err = filler.Write(block)
		}
		if !disk.IsFull(err) {
			t.Fatal(err)
		}
		must.OK(t, n.decrypt(k))
	}
}

// A node's volume is remounted with only 100 inodes, although it has free bytes. "meridian status" must report "no free
// inodes".
func TestStatusReportsExhaustedInodes(t *testing.T) {
	r := newRegion(t, "east", fault{})
	v := r.nodes[0].volume
	v.requireMounted()
	must.OK(t, unix.Mount("", v.dir, "", unix.MS_REMOUNT, "nr_inodes=100"))
	must.OK(t, eventually(func() error {
		status, err := r.status()
		if err == nil && !strings.Contains(describe(status), "no free inodes") {
			err = errors.New(describe(status))
		}
		return err
	}))
}
