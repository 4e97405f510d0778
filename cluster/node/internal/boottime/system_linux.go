package boottime

import (
	"time"

	"golang.org/x/sys/unix"
)

// readBootClock reads CLOCK_BOOTTIME from the kernel.
func readBootClock() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		panic("CLOCK_BOOTTIME cannot be read: " + err.Error()) // every Linux that Go runs on has it
	}
	return time.Duration(t.Nano())
}
