package boottime

import (
	"sync"
	"sync/atomic"
	"time"
)

// clockOffsets holds how far the boot clock and the wall clock are ahead of the monotonic time since start.
type clockOffsets struct{ boot, wall time.Duration }

var (
	start       = time.Now()
	lastOffsets atomic.Pointer[clockOffsets]
	measuring   sync.Mutex
)

// maxWallDrift is how far the wall clock may move relative to the monotonic clock before the boot clock is read again.
// It is far below the margin of a lease.
const maxWallDrift = time.Millisecond

// Now returns the time since the host booted, including suspend.
func Now() time.Duration {
	now := time.Now()
	elapsed := now.Sub(start)
	wall := time.Duration(now.UnixNano()) - elapsed
	d := lastOffsets.Load()
	if d == nil || (wall-d.wall).Abs() > maxWallDrift {
		d = measureOffsets(wall)
	}
	return elapsed + d.boot
}

// measureOffsets measures the boot clock's offset and caches it together with the given wall clock offset. The boot
// offset never decreases, since a suspend can only increase it.
func measureOffsets(wall time.Duration) *clockOffsets {
	measuring.Lock()
	defer measuring.Unlock()
	const tries = 8 // the process may be paused between the readings
	boot := time.Duration(0)
	best := time.Hour
	for range tries {
		before := time.Since(start)
		now := readBootClock()
		took := time.Since(start) - before
		if took < best {
			boot = now - before
			best = took
		}
		if best <= maxWallDrift/10 {
			break
		}
	}
	if old := lastOffsets.Load(); old != nil {
		boot = max(boot, old.boot)
	}
	d := &clockOffsets{boot, wall}
	lastOffsets.Store(d)
	return d
}
