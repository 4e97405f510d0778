package boottime

import (
	"sync"
	"testing"
	"time"
)

// TestNowIsTheKernels compares both ways to read the clock.
func TestNowIsTheKernels(t *testing.T) {
	for range 1000 {
		if before, now, after := readBootClock(), Now(), readBootClock(); now < before-maxWallDrift || now > after+maxWallDrift {
			t.Fatalf("%v, not from %v to %v", now, before, after)
		}
	}
}

// TestSleepIsCounted has the boot clock and the wall clock go on while the monotonic
// one stood still, as after a sleep of the host, and only the wall clock be set.
func TestSleepIsCounted(t *testing.T) {
	defer lastOffsets.Store(nil)
	const slept = time.Hour
	Now() // This measures the offsets, unless an earlier test has.
	was := *lastOffsets.Load()
	lastOffsets.Store(&clockOffsets{was.boot - slept, was.wall - slept})
	if now, want := Now(), readBootClock(); (now - want).Abs() > maxWallDrift {
		t.Errorf("after a sleep the clock is at %v, want %v", now, want)
	}
	lastOffsets.Store(&clockOffsets{was.boot, was.wall + slept})
	if now, want := Now(), readBootClock(); (now - want).Abs() > maxWallDrift {
		t.Errorf("after the wall clock was set the clock is at %v, want %v", now, want)
	}
}

// TestNowNeverGoesBack reads it from many goroutines while the distance is measured
// again and again.
func TestNowNeverGoesBack(t *testing.T) {
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			before := Now()
			for i := range 20_000 {
				if i%100 == 0 {
					measureOffsets(0) // the next look measures as well
				}
				now := Now()
				if now < before {
					t.Errorf("from %v back to %v", before, now)
					return
				}
				before = now
			}
		})
	}
	wg.Wait()
}

func TestNowAllocatesNothing(t *testing.T) {
	if n := testing.AllocsPerRun(100, func() { Now() }); n != 0 {
		t.Errorf("got %v allocations; want 0", n)
	}
}

func BenchmarkNow(b *testing.B) {
	for b.Loop() {
		Now()
	}
}
