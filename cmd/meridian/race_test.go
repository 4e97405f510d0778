//go:build race

package main

// buildFlags give the binary under test the race detector, as the tests have it.
var buildFlags = []string{"-race"}
