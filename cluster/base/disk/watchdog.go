package disk

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// watchTicks is the number of watchdog ticks in one stall limit.
const watchTicks = 20

// Watchdog tracks the storage calls in flight and reports one that exceeds the limit. It counts its own ticks instead
// of reading a clock. No ticks occur while the whole process is paused, so a stopped process or a suspended machine is
// not mistaken for a hung disk.
type Watchdog struct {
	limit   time.Duration
	onStall func(error)
	hang    atomic.Pointer[hang] // set by tests only

	mu      sync.Mutex
	tick    uint64
	calls   map[*Call]struct{}
	slowest finishedCall // see SlowestRecent
}

// Call is a storage call in flight.
type Call struct {
	name    string
	since   uint64 // the tick at which the call began
	started time.Time
}

// NewWatchdog returns a Watchdog that calls onStall for the first storage call that takes longer than limit. It reports
// nothing unless watchCalls is running, which [Dir.Run] does for the Dir's own Watchdog.
func NewWatchdog(limit time.Duration, onStall func(error)) *Watchdog {
	return &Watchdog{limit: limit, onStall: onStall, calls: make(map[*Call]struct{})}
}

// watchCalls ticks until ctx is cancelled or it has reported a stall.
func (w *Watchdog) watchCalls(ctx context.Context) {
	ticker := time.NewTicker(max(w.limit/watchTicks, time.Millisecond))
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			if name, ok := w.advance(); ok {
				w.onStall(fmt.Errorf("%w: %s has not returned for %v", ErrNoWrites, name, w.limit))
				return
			}
		}
	}
}

// advance counts one tick and returns the name of a call that has exceeded the limit, if there is one.
func (w *Watchdog) advance() (name string, over bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tick++
	for call := range w.calls {
		// Wait for one extra tick, because the first may come right after the call began.
		if w.tick-call.since > watchTicks {
			return call.name, true
		}
	}
	return "", false
}

// Enter registers the start of a storage call. The caller must pass the result to Leave.
func (w *Watchdog) Enter(name string) *Call {
	w.mu.Lock()
	call := &Call{name: name, since: w.tick, started: time.Now()}
	w.calls[call] = struct{}{}
	w.mu.Unlock()
	w.simulateFault(name)
	return call
}

// Leave registers that a storage call has returned.
func (w *Watchdog) Leave(call *Call) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.calls, call)
	w.recordDuration(call)
}

// hang blocks calls for a time that depends on the prefix of their name, or until released is closed.
type hang struct {
	delays   map[string]time.Duration
	released chan struct{}
}

// Delay simulates a slow or stalled disk for tests: every call whose name starts with a key of delays blocks for that
// time, or until release is called. The watchdog reports these calls like any others. They wait on a channel, so that a
// simulated clock keeps running.
func (w *Watchdog) Delay(delays map[string]time.Duration) (release func()) {
	h := &hang{delays: delays, released: make(chan struct{})}
	w.hang.Store(h)
	return sync.OnceFunc(func() {
		w.hang.CompareAndSwap(h, nil)
		close(h.released)
	})
}

// simulateFault blocks a call as Delay has requested.
func (w *Watchdog) simulateFault(name string) {
	h := w.hang.Load()
	if h == nil {
		return
	}
	for prefix, delay := range h.delays {
		if strings.HasPrefix(name, prefix) {
			select {
			case <-h.released:
			case <-time.After(delay):
			}
		}
	}
}
