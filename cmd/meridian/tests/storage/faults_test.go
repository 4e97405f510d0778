//go:build faults

package storage

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// fault says how to break one node, and what a region must still do however many of its nodes are broken.
type fault struct {
	name       string
	inject     func(*region, *node) (end func())
	intercepts []uint32
	needsExt4  bool
	lasts      time.Duration // before the kill, if longer than recoveryLimit

	decrypts    bool // before the kill, some node always decrypts and no process exits
	writes      bool // before the kill, writes succeed
	disables    bool // before the kill, each of many DisableKey calls is done or clearly refused, and some are done
	storesVotes bool // after the kill, the survivors decrypt and the killed node can start
}

func faults() []fault {
	return []fault{
		stalledSyncs(),
		slowSyncs(50 * time.Millisecond),
		slowSyncs(120 * time.Millisecond),
		slowSyncs(250 * time.Millisecond),
		slowSyncs(500 * time.Millisecond),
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

var frozen = fault{
	name:      "frozen",
	inject:    func(_ *region, n *node) func() { return n.volume.freeze() },
	needsExt4: true,
}

// readOnly fails system calls, because a volume cannot be remounted read-only while a file is open for writing.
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

// smallMTU affects the paths between the nodes, and not those to the clients.
func smallMTU(mtu int) fault {
	return fault{
		name:        fmt.Sprint("mtu-", mtu),
		inject:      func(r *region, n *node) func() { return limitPaths(n, r.without(n), mtu) },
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
