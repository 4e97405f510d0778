package boottime

import (
	"sync"
	"sync/atomic"
	"time"
)

// distance is how far two clocks are ahead of the monotonic one, which begins with
// the process.
type distance struct{ boot, wall time.Duration }

var (
	start     = time.Now()
	last      atomic.Pointer[distance]
	measuring sync.Mutex
)

// apart is by how much the wall clock may move against the monotonic one before the
// boot clock is read: far less than leases allow for.
const apart = time.Millisecond

// Now is the time since the host was booted, suspend included.
func Now() time.Duration {
	now := time.Now()
	elapsed := now.Sub(start)
	wall := time.Duration(now.UnixNano()) - elapsed
	d := last.Load()
	if d == nil || (wall-d.wall).Abs() > apart {
		d = measure(wall)
	}
	return elapsed + d.boot
}

// measure reads the boot clock. It is never behind what it was: a sleep only ever
// takes it further ahead.
func measure(wall time.Duration) *distance {
	measuring.Lock()
	defer measuring.Unlock()
	const tries = 8 // the process may be paused between the readings
	boot := time.Duration(0)
	best := time.Hour
	for range tries {
		before := time.Since(start)
		now := system()
		took := time.Since(start) - before
		if took < best {
			boot = now - before
			best = took
		}
		if best <= apart/10 {
			break
		}
	}
	if old := last.Load(); old != nil {
		boot = max(boot, old.boot)
	}
	d := &distance{boot, wall}
	last.Store(d)
	return d
}
