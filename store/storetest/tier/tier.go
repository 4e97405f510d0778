// Package tier lets a test leave repetition to the full tier of continuous integration: further seeds, larger sizes and
// the remaining combinations of a matrix. Every assertion must still run at least once without the flag -full.
//
// The section "repetitions" passes that flag to the tests of every package that imports this one.
package tier

import "flag"

var full = flag.Bool("full", false, "run the tests with all their seeds, sizes and combinations")

// Full reports whether the tests run with the flag -full.
func Full() bool { return *full }

// Size returns fullSize if the tests run with the flag -full, and quickSize otherwise.
func Size(quickSize, fullSize int) int {
	if Full() {
		return fullSize
	}
	return quickSize
}
