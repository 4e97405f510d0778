//go:build faults

package storage

import (
	"fmt"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"meridian/cmd/meridian/tests/harness"
)

// fault describes how to break one node. Its last four fields are guarantees that hold however many nodes are broken.
type fault struct {
	name       string
	inject     func(*region, *node) (end func())
	intercepts []uint32
	fileSystem fileSystem
	canPause   bool // the volume needs a device that can pause
	// How long the fault lasts before the test kills the leader. Set only if that must be longer than recoveryLimit.
	lasts time.Duration

	// The remaining fields say what must still work under the fault. TestSweep kills the leader while the fault lasts, so
	// some of them apply only before or after that kill.
	decrypts    bool
	writes      bool // until the leader is killed, writes succeed
	disables    bool // until the leader is killed, some DisableKey calls succeed, and the rest report a full disk
	storesVotes bool // after the leader is killed, the other nodes decrypt, and the killed node can restart
}

func faults() []fault {
	return []fault{
		stalledSyncs(),
		slowSyncs(50 * time.Millisecond),
		slowSyncs(120 * time.Millisecond),
		slowSyncs(250 * time.Millisecond),
		slowSyncs(500 * time.Millisecond),
		pausedDevice(xfs),
		pausedDevice(ext4),
		frozen,
		readOnly,
		full,
		smallMTU(1280),
		smallMTU(1420),
		smallMTU(1450),
	}
}

func stalledSyncs() fault {
	return fault{
		name:       "stalled",
		inject:     func(_ *region, n *node) func() { return n.syscalls.inject(time.Hour, 0) },
		intercepts: syncCalls,
		lasts:      *stall,
		decrypts:   true,
	}
}

func slowSyncs(delay time.Duration) fault {
	return fault{
		name:        fmt.Sprint("slow-", delay),
		inject:      func(_ *region, n *node) func() { return n.syscalls.inject(delay, 0) },
		intercepts:  syncCalls,
		decrypts:    true,
		writes:      true,
		storesVotes: true,
	}
}

// pausedDevice blocks all writes to the block device, as a storage system does during its failover. The file system
// itself is not frozen. On ext4, a write to the audit log still blocks, because it waits for the file system's journal.
// So only on XFS must the node keep decrypting.
func pausedDevice(fs fileSystem) fault {
	return fault{
		name:       "paused-" + string(fs),
		inject:     func(_ *region, n *node) func() { return n.volume.backing.freeze() },
		fileSystem: fs,
		canPause:   true,
		decrypts:   fs == xfs,
	}
}

func (f fault) newVolume(t *testing.T, dir string) volume {
	if f.canPause {
		return newVolumeOn(newVolume(t, t.TempDir(), ext4), dir, f.fileSystem, volumeBytes*7/8)
	}
	return newVolume(t, dir, f.fileSystem)
}

var frozen = fault{
	name:       "frozen",
	inject:     func(_ *region, n *node) func() { return n.volume.freeze() },
	fileSystem: ext4,
}

// readOnly simulates a read-only volume by failing the node's writes with EROFS. A real remount is impossible while a
// file is open for writing.
var readOnly = fault{
	name:       "read-only",
	inject:     func(_ *region, n *node) func() { return n.syscalls.inject(0, unix.EROFS) },
	intercepts: writeCalls,
}

var full = fault{
	name:        "full",
	inject:      func(_ *region, n *node) func() { return n.volume.fill() },
	decrypts:    true,
	disables:    true,
	storesVotes: true,
}

// smallMTU limits the packet size on the network paths between the nodes. The paths to the clients are not affected.
func smallMTU(mtu int) fault {
	return fault{
		name:        fmt.Sprint("mtu-", mtu),
		inject:      func(r *region, n *node) func() { return limitPaths(n, harness.Without(r.nodes, n), mtu) },
		decrypts:    true,
		writes:      true,
		storesVotes: true,
	}
}

// apply injects the fault on some nodes of a region.
func (f fault) apply(r *region, nodes []*node) (end func()) {
	var ends []func()
	for _, n := range nodes {
		ends = append(ends, f.inject(r, n))
	}
	return endAll(ends)
}

func endAll(ends []func()) func() {
	return func() {
		for _, end := range ends {
			end()
		}
	}
}
