//go:build !linux

package boottime

import "time"

// readBootClock falls back to the monotonic clock, which stops during a suspend. The lease layer then detects the
// suspend from the wall clock.
func readBootClock() time.Duration { return time.Since(start) }
