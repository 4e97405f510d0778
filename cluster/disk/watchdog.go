package disk

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// watchTicks is how many ticks of the watchdog make the stall limit.
const watchTicks = 20

// Watchdog knows every call to storage that is under way and reports one that
// takes longer than the limit. It counts its own ticks instead of reading a
// clock: while the whole process stands still there are no ticks, so a process
// that was stopped, or a machine that slept, is not taken for a hung disk.
type Watchdog struct {
	limit   time.Duration
	stalled func(error)
	hang    atomic.Pointer[hang] // set by tests only

	mu    sync.Mutex
	tick  uint64
	calls map[*Call]struct{}
}

// Call is one to storage.
type Call struct {
	name  string
	since uint64 // tick
}

// NewWatchdog makes one that tells stalled of the first call that takes longer than limit.
func NewWatchdog(limit time.Duration, stalled func(error)) *Watchdog {
	return &Watchdog{limit: limit, stalled: stalled, calls: make(map[*Call]struct{})}
}

// watchCalls ticks until ctx ends. A stall is reported once.
func (w *Watchdog) watchCalls(ctx context.Context) {
	ticker := time.NewTicker(max(w.limit/watchTicks, time.Millisecond))
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			if name, ok := w.advance(); ok {
				w.stalled(fmt.Errorf("%w: %s has not returned for %v", ErrNoWrites, name, w.limit))
				return
			}
		}
	}
}

// advance makes one tick and names a call that is over the limit.
func (w *Watchdog) advance() (name string, over bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tick++
	for call := range w.calls {
		// One more, because the first tick may come right after the call began.
		if w.tick-call.since > watchTicks {
			return call.name, true
		}
	}
	return "", false
}

// Enter notes that a call begins; the caller hands what it returns to Leave.
func (w *Watchdog) Enter(name string) *Call {
	if h := w.hang.Load(); h != nil && strings.HasPrefix(name, h.prefix) {
		<-h.released
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	call := &Call{name: name, since: w.tick}
	w.calls[call] = struct{}{}
	return call
}

// Leave notes that a call has returned.
func (w *Watchdog) Leave(call *Call) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.calls, call)
}

// hang blocks the calls whose names start with prefix until released is closed.
type hang struct {
	prefix   string
	released chan struct{}
}

// Hang simulates a stalled disk for tests: every call whose name starts with prefix blocks until release is called.
// The watchdog does not report these calls. They wait on a channel, so that a simulated clock keeps running.
func (w *Watchdog) Hang(prefix string) (release func()) {
	h := &hang{prefix: prefix, released: make(chan struct{})}
	w.hang.Store(h)
	return sync.OnceFunc(func() {
		w.hang.CompareAndSwap(h, nil)
		close(h.released)
	})
}
