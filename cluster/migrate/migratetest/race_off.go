//go:build !race

package migratetest

// RaceEnabled reports whether the race detector is on.
const RaceEnabled = false
