//go:build !race

package migratetest

// RaceEnabled reports whether the race detector is on.
const RaceEnabled = false

// Seeds returns how many of n random seeds a test should try.
func Seeds(n int) int { return n }
