//go:build !linux

package boottime

import "time"

// system stands still while the host sleeps, where there is no clock that goes on;
// the lease layer then notices the sleep by the wall clock.
func system() time.Duration { return time.Since(start) }
