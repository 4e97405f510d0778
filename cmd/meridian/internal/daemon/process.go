package daemon

import (
	"context"
	"path/filepath"
	"sync"

	"meridian/cluster/node/raftlog"
	"meridian/cluster/node/settings"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/pagecache"
	"meridian/crypto"
)

// keyMemoryLocked allocates a trial key arena and reports whether it could be locked into RAM.
func keyMemoryLocked() (bool, error) {
	arena, err := crypto.NewArena(crypto.KeyBytes)
	if err != nil {
		return false, err
	}
	defer arena.Close()
	return arena.Locked(), nil
}

// prepareProcess applies the process-wide settings: memory hardening and garbage collector tuning. It warns if key
// material could be written to swap.
func (s *server) prepareProcess() {
	if err := process.HardenPermanently(); err != nil {
		s.log.Warn("Failed to protect the process's memory.",
			"event", "hardening_failed", "error", err.Error())
	}
	if devices := swapInUse(); len(devices) > 0 {
		s.log.Warn("Swap is enabled: keys in memory may be written to disk. Disable swap on the host or for this "+
			"service (MemorySwapMax=0).",
			"event", "swap_enabled", "devices", devices)
	}
	s.warnIfKeyMemoryUnlocked(keyMemoryLocked())
	process.TuneMemory(s.cfg.Memory)
}

// warnIfKeyMemoryUnlocked logs a warning if the result of keyMemoryLocked is an error or false.
func (s *server) warnIfKeyMemoryUnlocked(locked bool, err error) {
	const event = "key_memory_unlocked"
	switch {
	case err != nil:
		s.log.Warn("Failed to reserve memory for keys.", "event", event, "error", err.Error())
	case !locked:
		s.log.Warn("Failed to lock memory for keys: they may be written to swap. Raise the locked memory limit "+
			"(LimitMEMLOCK=, ulimit -l).",
			"event", event)
	}
}

// lockFiles keeps the state and the Raft log in memory. They get an eighth of the memory, which is half of the part
// that the heap's default limit leaves.
func (s *server) lockFiles(ctx context.Context) (unlock func()) {
	state := filepath.Join(s.cfg.Node.Data, settings.StateFile)
	raftLog := filepath.Join(s.cfg.Node.Data, raftlog.File)
	return startTask(ctx, func(ctx context.Context) {
		pagecache.KeepLocked(ctx, s.log, process.MachineMemory()/8, state, raftLog)
	})
}

// startTask runs task in the background. stop cancels the task's context, and waits for it to return.
func startTask(ctx context.Context, task func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { task(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}
