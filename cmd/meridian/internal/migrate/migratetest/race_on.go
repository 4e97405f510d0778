//go:build race

package migratetest

// RaceEnabled reports whether the race detector is on.
const RaceEnabled = true

// Seeds returns how many of n random seeds a test should try: a third, because the race detector is slow.
func Seeds(n int) int { return max(n/3, 1) }
