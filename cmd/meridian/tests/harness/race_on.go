//go:build race

package harness

// buildFlags give the binary under test the race detector, as the tests have it.
var buildFlags = []string{"-race"}
