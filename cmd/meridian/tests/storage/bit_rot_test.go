//go:build faults

package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unsafe"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"meridian/cluster/backup"
	"meridian/cluster/base/disk"
	"meridian/cluster/node/raftlog"
	"meridian/store"
	"meridian/store/storetest/must"
)

// flipOnDevice flips a bit of a file in the image of the loop device. The page cache keeps the intact copy.
func (v volume) flipOnDevice(t *testing.T, path string, offset int64) {
	const fibmap = 1 // the ioctl that maps a file's block to the device's
	v.requireMounted()
	file, err := os.Open(path)
	must.OK(t, err)
	defer file.Close()
	must.OK(t, file.Sync())
	cached, err := io.ReadAll(file)
	must.OK(t, err)
	var stat unix.Statfs_t
	must.OK(t, unix.Statfs(path, &stat))
	block := int32(offset / stat.Bsize)
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, file.Fd(), fibmap, uintptr(unsafe.Pointer(&block))); errno != 0 {
		t.Fatal(errno)
	}
	image, err := os.OpenFile(filepath.Join(v.backing.dir, "image"), os.O_RDWR, 0)
	must.OK(t, err)
	at := int64(block)*stat.Bsize + offset%stat.Bsize
	stored := make([]byte, 1)
	_, err = image.ReadAt(stored, at)
	must.OK(t, err)
	if stored[0] != cached[offset] {
		t.Fatalf("the image has the byte %#x; want %#x", stored[0], cached[offset])
	}
	stored[0] ^= 1
	_, err = image.WriteAt(stored, at)
	must.OK(t, errors.Join(err, image.Close()))
}

// writeSnapshot opens a Raft snapshot store on a volume. It returns that store, and a snapshot in it that has been
// written but not yet closed.
func writeSnapshot(t *testing.T, v volume) (*raftlog.Snapshots, raft.SnapshotSink) {
	state, err := store.Open(store.Config{Path: filepath.Join(v.dir, "state.db")})
	must.OK(t, err)
	defer state.Close()
	view, err := state.Snapshot()
	must.OK(t, err)
	defer view.Close()
	snapshots, err := raftlog.OpenSnapshots(v.dir, disk.Limits{Free: disk.FreeBytes}, hclog.NewNullLogger())
	must.OK(t, err)
	sink, err := snapshots.Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{}, 1, new(raft.InmemTransport))
	must.OK(t, err)
	must.OK(t, view.Persist(sink))
	return snapshots, sink
}

// Snapshots and backups are verified by reading the device, so a flipped bit is found even if the page cache is intact.
// Each subtest writes a file to a loop device, and flips one bit at a byte offset in the device's image.
func TestFilesAreVerifiedFromTheDevice(t *testing.T) {
	unthrottled := func() bool { return true }
	for _, fs := range []fileSystem{ext4, xfs} {
		t.Run(string(fs)+"/new snapshot", func(t *testing.T) {
			v := newVolume(t, t.TempDir(), fs)
			snapshots, sink := writeSnapshot(t, v)
			v.flipOnDevice(t, filepath.Join(snapshots.Path(sink.ID()+".tmp"), "state.bin"), 1000)
			if err := sink.Close(); !errors.Is(err, store.ErrSnapshot) {
				t.Errorf("Close returned %v; want ErrSnapshot", err)
			}
		})
		for file, offset := range map[string]int64{"state.bin": 1000, "meta.json": 0} {
			t.Run(string(fs)+"/"+file, func(t *testing.T) {
				v := newVolume(t, t.TempDir(), fs)
				snapshots, sink := writeSnapshot(t, v)
				must.OK(t, sink.Close())
				must.OK(t, snapshots.Check(t.Context(), sink.ID(), unthrottled))
				v.flipOnDevice(t, filepath.Join(snapshots.Path(sink.ID()), file), offset)
				if snapshots.Check(t.Context(), sink.ID(), unthrottled) == nil {
					t.Error("the check has missed the flipped bit")
				}
			})
		}
		t.Run(string(fs)+"/new backup", func(t *testing.T) {
			v := newVolume(t, t.TempDir(), fs)
			p, err := backup.CreatePartial(filepath.Join(v.dir, "backup"))
			must.OK(t, err)
			defer p.Close()
			_, err = p.Write([]byte("backup"))
			must.OK(t, err)
			v.flipOnDevice(t, filepath.Join(v.dir, ".backup.partial"), 0)
			content, err := p.ReadBack()
			must.OK(t, err)
			got, err := io.ReadAll(content)
			must.OK(t, err)
			// Flipping the lowest bit of "b" gives "c".
			if !bytes.Equal(got, []byte("cackup")) {
				t.Errorf("read back %q; want the device's %q", got, "cackup")
			}
		})
	}
}

// On a running node, "backup check" and the periodic check of snapshots find a bit that has flipped on the device.
func TestBitThatFlipsOnTheDeviceIsFound(t *testing.T) {
	flags := []string{"--set", "raft.snapshot_interval=1s", "--set", "raft.snapshot_max_age=3s"}
	n := newRegion(t, "east", fault{fileSystem: xfs}, flags...).nodes[0]
	n.newKey()

	t.Run("by backup check", func(t *testing.T) {
		path := filepath.Join(n.volume.dir, "saved.backup")
		_, err := n.meridian("backup", "save", path)
		must.OK(t, err)
		_, err = n.meridian("backup", "check", path)
		must.OK(t, err)
		info, err := os.Stat(path)
		must.OK(t, err)
		n.volume.flipOnDevice(t, path, info.Size()/2)
		if _, err := n.meridian("backup", "check", path); err == nil {
			t.Error("the check has missed the flipped bit")
		}
	})

	t.Run("by the periodic check", func(t *testing.T) {
		const warning = "the newest snapshot is unusable"
		damaged := map[string]bool{}
		must.OK(t, eventually(func() error {
			log, err := os.ReadFile(n.LogFile)
			if err != nil || len(damaged) > 0 && strings.Contains(string(log), warning) {
				return err
			}
			// The node may take a newer snapshot before it checks the damaged one, so damage each one that appears.
			paths, err := filepath.Glob(filepath.Join(n.volume.dir, n.ID, "snapshots", "*[0-9]", "state.bin"))
			must.OK(t, err)
			for _, path := range paths {
				if !damaged[path] {
					n.volume.flipOnDevice(t, path, 1000)
					damaged[path] = true
				}
			}
			return fmt.Errorf("the log lacks %q after damage to %d snapshots", warning, len(damaged))
		}))
	})
}
