package daemon

import (
	"meridian/cmd/meridian/internal/cli/process"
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
		s.log.Warn("The process's memory is not protected as it should be.",
			"event", "hardening_failed", "error", err.Error())
	}
	if devices := swapInUse(); len(devices) > 0 {
		s.log.Warn("Swap is on: keys in memory may be written to disk. "+
			"Switch it off, or forbid it to this service (MemorySwapMax=0).",
			"event", "swap_enabled", "devices", devices)
	}
	s.warnIfKeyMemoryUnlocked(keyMemoryLocked())
	process.TuneMemory(s.cfg.Memory)
	limitHeapGrowth(s.cfg.Memory.GOGC)
}

// warnIfKeyMemoryUnlocked logs a warning if the result of keyMemoryLocked is an error or false.
func (s *server) warnIfKeyMemoryUnlocked(locked bool, err error) {
	const event = "key_memory_unlocked"
	switch {
	case err != nil:
		s.log.Warn("Memory for keys cannot be reserved.", "event", event, "error", err.Error())
	case !locked:
		s.log.Warn("Memory for keys cannot be locked: they may be written to swap. "+
			"Raise the limit of locked memory (LimitMEMLOCK=, ulimit -l).",
			"event", event)
	}
}
