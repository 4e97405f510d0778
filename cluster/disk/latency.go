package disk

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"meridian/cluster/wait"
)

// recentPeriod is how long SlowestRecent remembers a call after it has returned.
const recentPeriod = 5 * time.Second

// finishedCall is a storage call that has returned.
type finishedCall struct {
	took  time.Duration
	ended time.Time
}

// recordDuration keeps a call that has just returned, unless a recent one was slower. The caller must hold w.mu.
func (w *Watchdog) recordDuration(call *Call) {
	now := time.Now()
	took := now.Sub(call.started)
	if took >= w.slowest.took || now.Sub(w.slowest.ended) > recentPeriod {
		w.slowest = finishedCall{took: took, ended: now}
	}
}

// SlowestRecent returns the duration of the slowest storage call that is in flight or has returned in the last seconds.
func (w *Watchdog) SlowestRecent() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	var slowest time.Duration
	if time.Since(w.slowest.ended) <= recentPeriod {
		slowest = w.slowest.took
	}
	for call := range w.calls {
		slowest = max(slowest, time.Since(call.started))
	}
	return slowest
}

// ProbeSync returns an error unless a page can be written and synced within limit. It uses a file of its own, so it
// holds up no other storage call, and its failure is not fatal.
func (d *Dir) ProbeSync(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("a sync takes more than %v", limit))
	defer cancel()
	select {
	case d.probing <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return wait.Await(ctx, func() error {
		defer func() { <-d.probing }()
		d.simulateFault("probe")
		return writePage(filepath.Join(d.path, "probe"))
	})
}
