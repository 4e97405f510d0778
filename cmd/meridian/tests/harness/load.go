package harness

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"meridian/cluster/base/wait"
)

// Load runs the background clients of a test, and counts their successful calls. A suite supplies the calls, and
// decides which results are wrong.
type Load struct {
	Ctx context.Context // done once the load is stopped

	cancel  context.CancelFunc
	workers sync.WaitGroup

	mu        sync.Mutex
	succeeded map[string]int // by kind of call
}

// NewLoad returns a load without workers. It stops when the test ends.
func NewLoad(t testing.TB) *Load {
	l := &Load{succeeded: map[string]int{}}
	l.Ctx, l.cancel = context.WithCancel(t.Context())
	t.Cleanup(l.Stop)
	return l
}

// Go starts a worker, which must return once Ctx is done.
func (l *Load) Go(work func()) { l.workers.Go(work) }

// Repeat starts a worker that repeats a call, with a pause before each. A slow region thus gets fewer calls.
func (l *Load) Repeat(pause time.Duration, call func()) {
	l.Go(func() {
		for wait.Sleep(l.Ctx, pause, nil) == nil {
			call()
		}
	})
}

// Every starts a worker that makes a call at once, and then at most once in each interval.
func (l *Load) Every(interval time.Duration, call func()) {
	l.Go(func() {
		ticks := time.Tick(interval)
		for l.Ctx.Err() == nil {
			call()
			select {
			case <-ticks:
			case <-l.Ctx.Done():
			}
		}
	})
}

// Stop stops the workers and waits for them. It may be called more than once.
func (l *Load) Stop() {
	l.cancel()
	l.workers.Wait()
}

// Count records a successful call of the given kind.
func (l *Load) Count(kind string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.succeeded[kind]++
}

// Succeeded returns how many calls of a kind have been counted.
func (l *Load) Succeeded(kind string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.succeeded[kind]
}

// WaitForCalls waits until the given number of further calls of each kind have succeeded.
func (l *Load) WaitForCalls(t testing.TB, calls int, kinds ...string) {
	t.Helper()
	goals := map[string]int{}
	for _, kind := range kinds {
		goals[kind] = l.Succeeded(kind) + calls
	}
	Retry(t, "waiting for the load", func() error {
		for _, kind := range kinds {
			if missing := goals[kind] - l.Succeeded(kind); missing > 0 {
				return fmt.Errorf("%s: %d more calls must succeed", kind, missing)
			}
		}
		return nil
	})
}

// List collects the results of concurrent workers. The zero value is an empty list.
type List[T any] struct {
	mu    sync.Mutex
	items []T
	next  int
}

// Add appends items.
func (l *List[T]) Add(items ...T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.items = append(l.items, items...)
}

// All returns the items that have been added so far. The caller must not change them.
func (l *List[T]) All() []T {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.items)
}

// Next returns the items in turn. The list must not be empty.
func (l *List[T]) Next() T {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.next = (l.next + 1) % len(l.items)
	return l.items[l.next]
}
