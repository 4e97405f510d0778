// Package boottime reads the clock that leases are counted on: the time since the
// host was booted, suspend included (CLOCK_BOOTTIME).
//
// Every answer looks at it once, and asking the kernel takes up to 1.3 µs. So it is
// counted by Go's monotonic clock, which stands still while the host sleeps, and a
// distance that is read anew whenever the wall clock has moved against that clock:
// a sleep shows there, as does a wall clock that is set.
//
// It imports nothing of the project.
package boottime
