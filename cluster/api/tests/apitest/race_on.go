//go:build race

package apitest

// RaceEnabled reports whether the race detector is on.
const RaceEnabled = true
