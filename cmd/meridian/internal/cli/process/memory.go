package process

import (
	"os"
	"runtime/debug"

	"meridian/cmd/meridian/internal/config"
)

// TuneMemory sets the garbage collector's GOGC and memory limit, unless the environment sets them. A server or
// migration client has a small live heap, so with Go's default GOGC the collector would run constantly. The memory
// limit, by default three quarters of the available memory, makes a high GOGC safe.
func TuneMemory(m config.Memory) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(m.GOGC)
	}
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	limit := int64(m.Limit)
	if limit == 0 {
		limit = MachineMemory() / 4 * 3
	}
	if limit > 0 {
		debug.SetMemoryLimit(limit)
	}
}
