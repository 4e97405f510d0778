package migrate

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/store/storetest/memdir"
)

// The concurrency limit halves when a region throttles, at most once a second, and then recovers slowly.
func TestLimiterHalvesWhenThrottledAndRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &fakeTraffic{}
		p := newAdaptiveLimiter(32, []TrafficSource{r})
		// step lets one second pass, with or without throttled calls, and returns the limit that results.
		step := func(throttle bool) int {
			time.Sleep(adaptInterval)
			if throttle {
				r.throttled.Add(1)
				r.throttled.Add(1)
			}
			if !p.tryAcquire() {
				t.Fatal("no slot is free")
			}
			p.release()
			return p.limit
		}
		for i, want := range []int{16, 8, 4, 2, 1, 1} {
			if got := step(true); got != want {
				t.Errorf("after %d throttled seconds the limit is %d, want %d", i+1, got, want)
			}
			r.throttled.Add(1)
			if !p.tryAcquire() || p.limit != want {
				t.Errorf("throttled again in the same second, the limit is %d, want %d", p.limit, want)
			}
			p.release()
		}
		// The limit recovers by a sixteenth of its maximum each second. It does not grow in the first second, because the
		// limiter only then notices the last throttled call.
		for i, want := range []int{1, 3, 5, 7} {
			if got := step(false); got != want {
				t.Errorf("after %d quiet seconds the limit is %d, want %d", i, got, want)
			}
		}
		for range 20 {
			step(false)
		}
		if p.limit != 32 {
			t.Errorf("the limit recovered to %d; want 32", p.limit)
		}
	})
}

// Acquiring a slot blocks until a slot is released, the limit grows, or the context ends.
func TestLimiterWaitsForAFreeSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &fakeTraffic{}
		p := newAdaptiveLimiter(2, []TrafficSource{r})
		for range 2 {
			if err := p.acquire(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		// Both slots are taken, so a third caller waits until its context ends.
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if err := p.acquire(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("acquiring a third of two slots: %v; want context.DeadlineExceeded", err)
		}
		// A waiting caller gets the slot that is released.
		taken := make(chan error, 1)
		go func() { taken <- p.acquire(t.Context()) }()
		synctest.Wait()
		p.release()
		if err := <-taken; err != nil {
			t.Error(err)
		}
		// Throttling lowers the limit to 1. One slot is still taken, so the next caller waits until the limit grows again.
		time.Sleep(adaptInterval)
		r.throttled.Add(1)
		p.release()
		go func() { taken <- p.acquire(t.Context()) }()
		synctest.Wait()
		select {
		case <-taken:
			t.Error("acquired a second slot although the limit is 1")
		default:
		}
		started := time.Now()
		if err := <-taken; err != nil || time.Since(started) > 2*adaptInterval {
			t.Errorf("waited %v for the limit to grow, %v; want at most %v and no error",
				time.Since(started), err, 2*adaptInterval)
		}
	})
}

// A run that is always throttled drops from 16 concurrent batches to 1, and still finishes.
func TestThrottledRunSlowsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &fakeTraffic{}
		running := make(chan struct{}, 16)
		most, late := 0, 0 // the peak concurrency during the first six seconds, and the peak after that
		lock := make(chan struct{}, 1)
		started := time.Now()
		method := &migratetest.Mirror{Size: 1, Before: func(int64) error {
			running <- struct{}{}
			lock <- struct{}{}
			if n := len(running); time.Since(started) > 6*adaptInterval {
				late = max(late, n)
			} else {
				most = max(most, n)
			}
			if time.Since(started) > 0 {
				r.throttled.Add(1)
			}
			<-lock
			time.Sleep(50 * time.Millisecond)
			<-running
			return nil
		}}
		cfg := testConfig(t, memdir.New(t), testInput(600), method)
		cfg.Parallel, cfg.Regions, cfg.CheckpointInterval = 16, []TrafficSource{r}, time.Second
		if last, err := Run(t.Context(), cfg); err != nil || !last.Done {
			t.Fatalf("Run returned %+v, %v; want Done = true and no error", last, err)
		}
		if most != 16 || late != 1 {
			t.Errorf("%d concurrent batches at first and %d at the end, want 16 and 1", most, late)
		}
	})
}

// The rows written so far are checkpointed on time, even while the next batch takes an hour.
func TestCheckpointWhileABatchTakesLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen []time.Duration
		started := time.Now()
		method := &migratetest.Mirror{Size: 1, Before: func(call int64) error {
			if call == 6 {
				time.Sleep(time.Hour)
			}
			return nil
		}}
		cfg := testConfig(t, memdir.New(t), bytes.Repeat([]byte(`{"ciphertext":"QUFB"}`+"\n"), 6), method)
		cfg.Parallel, cfg.CheckpointInterval = 1, time.Second
		cfg.Progress = func(c journal.Checkpoint) { seen = append(seen, time.Since(started)) }
		if last, err := Run(t.Context(), cfg); err != nil || last.Rows != 6 {
			t.Fatalf("Run returned %+v, %v; want Rows = 6 and no error", last, err)
		}
		if len(seen) != 3 || seen[0] != time.Second || seen[1] != time.Hour {
			t.Errorf("checkpoints after %v; want one after 1s, one after 1h, and one at the end of the input", seen)
		}
	})
}

// fakeTraffic is a TrafficSource whose throttle count the test sets.
type fakeTraffic struct{ throttled atomic.Int64 }

func (f *fakeTraffic) Traffic() journal.Traffic {
	return journal.Traffic{Throttled: f.throttled.Load()}
}
