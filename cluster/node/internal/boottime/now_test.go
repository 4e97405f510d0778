package boottime

import (
	"sync"
	"testing"
	"time"
)

func TestNowAgreesWithTheKernelsBootClock(t *testing.T) {
	for range 1000 {
		before, now, after := readBootClock(), Now(), readBootClock()
		if now < before-maxWallDrift || now > after+maxWallDrift {
			t.Fatalf("Now returned %v, want between %v and %v", now, before, after)
		}
	}
}

// The function Now derives the time since boot from the monotonic clock and a cached offset. Its result must stay
// correct after the host was suspended, which stops only the monotonic clock. It must also stay correct after the wall
// clock was set.
func TestSleepIsCounted(t *testing.T) {
	defer lastOffsets.Store(nil)
	const slept = time.Hour
	Now() // This fills the cache of clock offsets, unless an earlier test already has.
	was := *lastOffsets.Load()
	// Simulate an hour's suspension: the cached offsets of the boot clock and the wall clock are both an hour too small.
	lastOffsets.Store(&clockOffsets{was.boot - slept, was.wall - slept})
	if now, want := Now(), readBootClock(); (now - want).Abs() > maxWallDrift {
		t.Errorf("after a sleep the clock is at %v, want %v", now, want)
	}
	// Simulate a wall clock that was set back by an hour: only the cached offset of the wall clock is wrong.
	lastOffsets.Store(&clockOffsets{was.boot, was.wall + slept})
	if now, want := Now(), readBootClock(); (now - want).Abs() > maxWallDrift {
		t.Errorf("after the wall clock was set the clock is at %v, want %v", now, want)
	}
}

// Many goroutines call the function Now, while its cached clock offsets are measured again and again. The time must
// never go back.
func TestNowNeverGoesBack(t *testing.T) {
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			before := Now()
			for i := range 20_000 {
				if i%100 == 0 {
					measureOffsets(0) // This caches a wrong wall clock offset, 0, which forces the next Now() to measure again.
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
