package daemon

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"golang.org/x/sys/unix"

	"meridian/cluster/api/conns"
	"meridian/cluster/base/wait"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/config"
)

const (
	// reservedFiles is the number of file descriptors withheld from the API, for the other listeners, peer connections
	// and data files.
	reservedFiles = 512
	// Limits of the listen.ops listener.
	maxOpsConnections = 96
	maxOpsHeaderBytes = 16 << 10
	maxOpsMemory      = 4 << 20
	// maxHeapGrowth is how many bytes the heap may grow between two garbage collections. A large heap may grow by a
	// quarter instead, if that is more.
	maxHeapGrowth = 64 << 20
	// heapCheckInterval is about the time in which a flood can allocate maxHeapGrowth.
	heapCheckInterval = 50 * time.Millisecond
)

// connectionsForFileLimit returns how many API connections fit into an open-file limit. The API gets all descriptors
// but reservedFiles, and at least a quarter of them.
func connectionsForFileLimit(files int) int {
	return conns.MaxForFileLimit(max(files-reservedFiles, files/4))
}

// limitHeapGrowth recomputes the GC percentage until ctx is done, so that the heap grows by about
// maxHeapGrowth or a quarter, whichever is more. The percentage that suits a small heap would let callers occupy five
// times the memory that they are charged for. It does nothing if the operator has set GOGC, or memory.gogc above its
// default.
//
// It polls, because under load a runtime cleanup runs up to two collections late.
func limitHeapGrowth(ctx context.Context, gogc int) {
	if os.Getenv("GOGC") != "" || gogc > config.Defaults().Memory.GOGC {
		return
	}
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}}
	current := gogc
	for wait.Sleep(ctx, heapCheckInterval, nil) == nil {
		metrics.Read(live)
		percent := growthPercent(gogc, live[0].Value.Uint64()+live[1].Value.Uint64())
		if percent != current {
			debug.SetGCPercent(percent)
			current = percent
		}
	}
}

// growthPercent returns the GC percentage that lets a heap of live bytes grow by maxHeapGrowth, raised to at least 25
// and then capped at gogc.
func growthPercent(gogc int, live uint64) int {
	return int(min(uint64(gogc), max(25, 100*maxHeapGrowth/(live+1))))
}

// maxAPIConnections returns how many connections the API may hold: the configured number, or fewer, with a warning, if
// the open-file limit is too low for it.
func (s *server) maxAPIConnections() (int, error) {
	var files unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &files); err != nil {
		return 0, fmt.Errorf("reading the open file limit: %w", err)
	}
	l := &s.cfg.Limits
	wanted := cmp.Or(l.AllConnections, max(protocol.DefaultConnections, 2*l.ConnectionsPerAddress))
	possible := connectionsForFileLimit(int(min(files.Cur, math.MaxInt32)))
	if possible < wanted {
		s.log.Warn("The open file limit allows fewer connections than limits.connections. Raise it (LimitNOFILE=, ulimit -Hn).",
			"event", "few_files", "files", files.Cur, "connections", possible)
	}
	return min(wanted, possible), nil
}
