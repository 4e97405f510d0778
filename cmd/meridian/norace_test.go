//go:build !race

package main

// buildFlags are empty without the race detector; see race_test.go.
var buildFlags []string
