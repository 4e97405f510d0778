//go:build !race

package harness

// buildFlags are empty without the race detector; see race_on.go.
var buildFlags []string
