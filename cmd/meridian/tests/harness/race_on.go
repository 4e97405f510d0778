//go:build race

package harness

// buildFlags enable the race detector in the binary under test, because the tests run with it.
var buildFlags = []string{"-race"}
