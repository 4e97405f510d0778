// Package wait has small helpers for waiting: cancellable sleep, wake-up signals, exponential backoff, write
// throttling, and timeouts for calls that may never return.
package wait

import (
	"context"
	mathrand "math/rand/v2"
	"time"

	"github.com/cenkalti/backoff/v7"
)

// Sleep waits until d has passed, early is signaled or ctx is cancelled, and returns ctx.Err(). early may be nil.
func Sleep(ctx context.Context, d time.Duration, early <-chan struct{}) error {
	select {
	case <-time.After(d):
	case <-early:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// Backoff is an exponential backoff for retry loops. The first wait is Min, and each further wait doubles up to Max.
// Every wait has a jitter of ±25%. Create it as a struct literal; it is not safe for concurrent use.
type Backoff struct {
	Min, Max  time.Duration
	intervals backoff.ExponentialBackOff
}

// Wait sleeps for the next interval. It returns false if ctx is cancelled.
func (b *Backoff) Wait(ctx context.Context) bool { return b.WaitOr(ctx, nil) }

// WaitOr is like Wait, but also returns when early is signaled.
func (b *Backoff) WaitOr(ctx context.Context, early <-chan struct{}) bool {
	// The parameters are set on each call because a Backoff has no constructor.
	b.intervals.InitialInterval = b.Min
	b.intervals.MaxInterval = b.Max
	b.intervals.Multiplier = 2
	b.intervals.RandomizationFactor = 0.25
	return Sleep(ctx, b.intervals.NextBackOff(), early) == nil
}

// Reset makes the next wait the shortest one again.
func (b *Backoff) Reset() { b.intervals = backoff.ExponentialBackOff{} }

// Jitter returns a random duration within ±25% of d.
func Jitter(d time.Duration) time.Duration {
	return d*3/4 + time.Duration(mathrand.Int64N(int64(d)/2+1))
}

// Signal does a non-blocking send on c. With a buffer of one, the receiver wakes up now or on its next receive, and
// repeated signals coalesce.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Await runs f in a goroutine and returns its error, or the cause of ctx if ctx is cancelled first. In that case f
// keeps running. It is for calls that may never return, such as I/O on a hung disk.
func Await(ctx context.Context, f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
