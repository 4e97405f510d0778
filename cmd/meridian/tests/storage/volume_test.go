//go:build faults

package storage

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// volumeBytes is the size of a volume. It is well above what the defaults of disk.min_free and disk.reserve need.
const volumeBytes = 768 << 20

// volume is a file system in memory, so that the speed of the machine's own disk does not affect the tests.
type volume struct {
	t       *testing.T
	dir     string
	device  uint64
	backing *volume // holds the image of the loop device; nil for tmpfs
}

type fileSystem string

const (
	tmpfs fileSystem = ""     // does not support fsfreeze
	ext3  fileSystem = "ext3" // rejects fallocate
	btrfs fileSystem = "btrfs"
	ext4  fileSystem = "ext4"
	xfs   fileSystem = "xfs"
)

// newVolume mounts a tmpfs, or another file system on a loop device.
func newVolume(t *testing.T, dir string, fs fileSystem) volume {
	if fs != tmpfs {
		return newVolumeOn(newVolume(t, t.TempDir(), tmpfs), dir, fs, volumeBytes)
	}
	must.OK(t, os.MkdirAll(dir, 0o700))
	must.OK(t, unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", volumeBytes)))
	return mountedVolume(t, dir, nil)
}

// newVolumeOn mounts a loop device whose image is on another volume.
func newVolumeOn(backing volume, dir string, fs fileSystem, size int64) volume {
	t := backing.t
	image := filepath.Join(backing.dir, "image")
	must.OK(t, errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(image, nil, 0o600), os.Truncate(image, size)))
	run(t, "mkfs."+string(fs), "-q", image)
	run(t, "mount", "-o", "loop", image, dir)
	return mountedVolume(t, dir, &backing)
}

func mountedVolume(t *testing.T, dir string, backing *volume) volume {
	t.Cleanup(func() { must.OK(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	must.OK(t, os.Chmod(dir, 0o700))
	var stat unix.Stat_t
	must.OK(t, unix.Stat(dir, &stat))
	return volume{t, dir, stat.Dev, backing}
}

func (v volume) contains(path string) bool {
	var stat unix.Stat_t
	return unix.Stat(path, &stat) == nil && stat.Dev == v.device
}

// requireMounted fails the test unless the volume is mounted at v.dir. Otherwise a fault would freeze or fill one of
// the machine's own file systems.
func (v volume) requireMounted() {
	if !v.contains(v.dir) || v.contains(filepath.Dir(v.dir)) {
		v.t.Fatalf("%s is not the mount point of the test's volume", v.dir)
	}
}

// freeze makes every write to the volume hang. A process that is stuck in such a write cannot be killed, so the volume
// must be thawed even if the suite crashes. A separate process does that as soon as its standard input closes.
func (v volume) freeze() (end func()) {
	v.requireMounted()
	thaw := exec.Command("sh", "-c", `trap "" TERM; read -r line; mountpoint -q "$0" && fsfreeze --unfreeze "$0"`, v.dir)
	thaw.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	input, err := thaw.StdinPipe()
	must.OK(v.t, err)
	must.OK(v.t, thaw.Start())
	end = sync.OnceFunc(func() { must.OK(v.t, errors.Join(input.Close(), thaw.Wait())) })
	v.t.Cleanup(end)
	run(v.t, "fsfreeze", "--freeze", v.dir)
	return end
}

// fill fills the volume, and keeps filling any space that the node frees, until end is called.
func (v volume) fill() (end func()) {
	v.requireMounted()
	filler, err := os.Create(filepath.Join(v.dir, "filler"))
	must.OK(v.t, err)
	var size int64
	take := func() {
		for _, step := range []int64{1 << 20, 4096} {
			for unix.Fallocate(int(filler.Fd()), 0, size, step) == nil {
				size += step
			}
		}
	}
	isFull := func() bool {
		var stat unix.Statfs_t
		return unix.Statfs(v.dir, &stat) == nil && stat.Bavail == 0
	}
	must.OK(v.t, eventually(func() error {
		take()
		if !isFull() {
			return errors.New("the volume still has free space")
		}
		return nil
	}))
	filling := harness.NewLoad(v.t)
	filling.Every(5*time.Millisecond, func() {
		if !isFull() {
			take()
		}
	})
	end = sync.OnceFunc(func() {
		filling.Stop()
		must.OK(v.t, errors.Join(filler.Close(), os.Remove(filler.Name())))
	})
	v.t.Cleanup(end)
	return end
}
