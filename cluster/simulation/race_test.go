//go:build race

package simulation

import "runtime"

// Go 1.26 runs a timer of a simulated clock that is due at once on the thread that made it, under a context of the race detector
// that all timers of that clock share. Two threads in it at a time crash the detector. It finds races on one processor as well.
func init() { runtime.GOMAXPROCS(1) }
