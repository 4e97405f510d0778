//go:build measure

package measure

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// retryInterval is how often a caller tries while a cluster does not serve, and so the resolution of a measured stall.
const retryInterval = 200 * time.Millisecond

// retryTimeout limits each of those tries. It is short so that calls to a lost leader cannot hold up its successor.
const retryTimeout = 1500 * time.Millisecond

// callEvery starts a call at each interval, whether or not the earlier ones have returned. A call that hangs thus hides
// no recovery. The function stop cancels the calls, and waits for them.
func callEvery(ctx context.Context, interval time.Duration, call func(ctx context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	group.Go(func() {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for ctx.Err() == nil {
			group.Go(func() { call(ctx) })
			select {
			case <-ticker.C:
			case <-ctx.Done():
			}
		}
	})
	return func() {
		cancel()
		group.Wait()
	}
}

// awaitSuccess starts a call every retryInterval until one succeeds.
func awaitSuccess(ctx context.Context, call func(ctx context.Context) error) error {
	results := make(chan error)
	stop := callEvery(ctx, retryInterval, func(ctx context.Context) {
		attempt, cancel := context.WithTimeout(ctx, retryTimeout)
		defer cancel()
		select {
		case results <- call(attempt):
		case <-ctx.Done():
		}
	})
	defer stop()
	deadline := time.Now().Add(sitesPatience)
	for {
		err := <-results
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("no success in %v: %w", sitesPatience, err)
		}
	}
}

// stallWatch finds the longest time between successful calls.
type stallWatch struct {
	mu      sync.Mutex
	last    time.Time
	longest time.Duration
}

// served records a successful call, and returns the longest stall so far.
func (w *stallWatch) served() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.longest = max(w.longest, time.Since(w.last))
	w.last = time.Now()
	return w.longest
}
