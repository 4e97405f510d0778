//go:build faults

package storage

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"meridian/cluster/protocol"
	"meridian/store/storetest/must"
)

// A node keeps decrypting while its block device is paused, even if the kernel evicts its files from the page cache.
// Each subtest evicts one file. The risk is a goroutine that hangs in a page fault on the paused device: the next
// garbage collection would wait for it, and stop the whole process. memory.gogc=10 makes collections frequent.
func TestPausedDeviceWithAColdPageCache(t *testing.T) {
	for _, file := range []string{"state.db", "raft.db", "usage.db"} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			f := pausedDevice(xfs)
			r := newRegion(t, "east", f, "--set", "memory.gogc=10")
			n := r.nodes[0]
			var keys []key
			for range 300 {
				keys = append(keys, n.newKey())
			}
			must.OK(t, eventually(func() error { // The node first writes usage.db after a minute.
				_, err := os.Stat(filepath.Join(n.volume.dir, n.ID, "usage.db"))
				return err
			}))
			n.readAll(t.Context(), keys) // This gives the node time to finish saving usage.db.

			// Grow the files just before the pause, so that the node has had no time to mlock their newest pages.
			for range 15 {
				keys = append(keys, n.newKey())
			}

			// Pause the device under load, and keep evicting the file and reading all keys for 30 s.
			l := startLoad(r, keys[0])
			end := f.apply(r, r.nodes)
			began := time.Now()
			l.Every(time.Second, func() { n.evict(file) })
			if _, err := n.write(); err == nil {
				t.Error("a write succeeded on paused devices")
			}
			l.Every(time.Second, func() { n.readAll(l.Ctx, keys) })
			time.Sleep(recoveryLimit)
			gap := l.longestGap("Decrypt", since(began))
			end()
			l.Stop()
			if gap > gapLimit {
				t.Errorf("no node decrypted for %v; want at most %v", gap, gapLimit)
			}
			l.checkHealthResponds()
		})
	}
}

// readAll requests each key's versions and usage, so that the node reads its database files. It ignores the results,
// because these calls may fail or block while the device is paused.
func (n *node) readAll(ctx context.Context, keys []key) {
	for _, k := range keys {
		params := map[string]string{"KeyId": k.id}
		_, _ = n.client.Call(ctx, "ListKeyVersions", params, nil)
		_, _ = n.client.CallMeridian(ctx, protocol.ActionDescribeKeyUse, params, nil)
	}
}

// evict asks the kernel to drop one of the node's files from memory.
func (n *node) evict(name string) {
	path := filepath.Join(n.volume.dir, n.ID, name)
	must.OK(n.t, n.pageOut(path))
	file, err := os.Open(path)
	must.OK(n.t, err)
	defer file.Close()
	// Keep the file's first pages in the cache. They would stay there on a real node too, because each transaction reads
	// them.
	must.OK(n.t, unix.Fadvise(int(file.Fd()), 16<<10, 0, unix.FADV_DONTNEED))
}

// pageOut makes the kernel reclaim the pages of a file that the node has memory-mapped, except for pages under mlock.
func (n *node) pageOut(path string) error {
	pid := int(n.syscalls.pid.Load())
	maps, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/maps")
	if err != nil {
		return err
	}
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer unix.Close(process)
	for line := range strings.Lines(string(maps)) {
		if !strings.HasSuffix(line, path+"\n") {
			continue
		}
		var start, end uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &start, &end); err != nil {
			return err
		}
		area := unix.RemoteIovec{Base: start, Len: int(min(end-start, volumeBytes))}
		_, _, errno := unix.Syscall6(unix.SYS_PROCESS_MADVISE,
			uintptr(process), uintptr(unsafe.Pointer(&area)), 1, unix.MADV_PAGEOUT, 0, 0)
		isLockedOrGone := errno == unix.EINVAL || errno == unix.ENOMEM
		if errno != 0 && !isLockedOrGone {
			return errno
		}
	}
	return nil
}
