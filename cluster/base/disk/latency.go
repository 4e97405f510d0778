package disk

import "time"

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
