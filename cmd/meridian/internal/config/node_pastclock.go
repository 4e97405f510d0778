//go:build pastclock

package config

import "time"

// A build for tests, whose certificates have run out ten days before it makes them.
func init() { certificateClock = func() time.Time { return time.Now().AddDate(0, 0, -100) } }
