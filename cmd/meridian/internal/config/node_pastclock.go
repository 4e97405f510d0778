//go:build pastclock

package config

import "time"

// This test build issues certificates with a clock that is 100 days behind, so they have been expired for ten days.
func init() { CertificateClock = func() time.Time { return time.Now().AddDate(0, 0, -100) } }
