package server

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"

	"golang.org/x/sys/unix"

	"meridian/cluster/api"
	"meridian/cluster/api/conns"
	"meridian/cmd/meridian/internal/config"
)

const (
	// reservedFiles are not for the API: they are for the other listeners, other nodes and the data.
	reservedFiles = 512
	// Of listen.ops.
	opsConnections = 96
	opsHeadBytes   = 16 << 10
	opsMemory      = 4 << 20
	// mostGarbage is what the heap grows by between two collections, or a quarter if that is more.
	mostGarbage = 64 << 20
)

// connections is how many the API serves.
func (s *server) connections() (int, error) {
	var files unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &files); err != nil {
		return 0, fmt.Errorf("the limit of open files: %w", err)
	}
	l := &s.cfg.Limits
	wanted := cmp.Or(l.AllConnections, max(api.DefaultConnections, 2*l.Connections))
	possible := connectionsWithin(int(min(files.Cur, math.MaxInt32)))
	if possible < wanted {
		s.log.Warn("The limit of open files allows fewer connections than limits.connections. Raise it (LimitNOFILE=, ulimit -Hn).",
			"event", "few_files", "files", files.Cur, "connections", possible)
	}
	return min(wanted, possible), nil
}

func connectionsWithin(files int) int { return conns.Within(max(files-reservedFiles, files/4)) }

// boundGarbage sets the collector's percentage anew after each collection. What is right for a small heap would let callers
// take five times the memory that they are charged. Who sets more than the default, or GOGC, gets just that.
func boundGarbage(gogc int) {
	if os.Getenv("GOGC") != "" || gogc > config.Defaults().Memory.GOGC {
		return
	}
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}}
	metrics.Read(live)
	debug.SetGCPercent(growthPercent(gogc, live[0].Value.Uint64()+live[1].Value.Uint64()))
	runtime.AddCleanup(new(*byte), boundGarbage, gogc)
}

func growthPercent(gogc int, live uint64) int {
	return int(min(uint64(gogc), max(25, 100*mostGarbage/(live+1))))
}
