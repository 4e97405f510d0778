// Package boottime reads the clock on which leases are measured: the time since the host booted, including suspend
// (CLOCK_BOOTTIME).
//
// Every response reads this clock once, and the system call takes up to 1.3 µs. So the value is computed from Go's
// monotonic clock, which stops during a suspend, plus a cached offset. The offset is measured again whenever the wall
// clock has moved relative to the monotonic clock, as it does after a suspend or when it is set.
//
// It imports nothing of the project.
package boottime
