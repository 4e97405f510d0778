package lease

import "time"

// Instant is a reading of the boot clock of one server: the time since it
// booted, suspend included (CLOCK_BOOTTIME). Instants of different servers are
// never compared.
type Instant = time.Duration

// Never is an instant before all others.
const Never Instant = -1 << 62

// Clock is the package's only source of time.
type Clock interface {
	// Boot reads CLOCK_BOOTTIME.
	Boot() Instant
	// Wall reads the wall clock, in any fixed epoch. Only its movement against
	// the boot clock matters.
	Wall() time.Duration
}

// clocksJumped reports whether the offset between the wall clock and the boot clock has changed by more than the margin
// since the last check (rule 1). That happens when a suspended virtual machine's boot clock was stopped. The caller
// must then drop its grants.
func (n *Node) clocksJumped(now Instant) bool {
	if n.offsetDrift(int64(n.cfg.Clock.Wall()-now)) == 0 {
		return false
	}
	// The process may have been paused between the two readings.
	low, high := n.measureOffset()
	return n.offsetDrift(low) > 0 || n.offsetDrift(high) < 0
}

// offsetDrift compares a clock offset with the last recorded one. It returns 0 if they are within the margin, 1 if
// offset is higher, and -1 if it is lower.
func (n *Node) offsetDrift(offset int64) int {
	switch d := offset - n.clockOffset.Load(); {
	case d > int64(n.cfg.Margin):
		return 1
	case d < -int64(n.cfg.Margin):
		return -1
	}
	return 0
}

// measureOffset returns bounds for the current offset of the wall clock from the boot clock. It reads the wall clock
// between two readings of the boot clock, and retries if the process was paused in between.
func (n *Node) measureOffset() (low, high int64) {
	for range 4 {
		before := n.cfg.Clock.Boot()
		wall := n.cfg.Clock.Wall()
		after := n.cfg.Clock.Boot()
		low = int64(wall - after)
		high = int64(wall - before)
		if high-low <= int64(n.cfg.Margin)/8 {
			break
		}
	}
	return low, high
}

// checkClocks records the current clock offset. If the clocks have jumped, it drops everything that depends on the boot
// clock and makes a renewal due. The caller holds mu.
func (n *Node) checkClocks(now Instant) {
	jumped := n.clocksJumped(now)
	low, high := n.measureOffset()
	n.clockOffset.Store(low + (high-low)/2)
	if !jumped {
		return
	}
	n.dropGrants()
	if n.leader != nil {
		clear(n.leader.echoes)
	}
	n.renewAt = now
}
