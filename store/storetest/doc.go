// Package storetest builds large state files for tests and benchmarks, and snapshots that look like those of a newer
// build.
//
// Only tests and the program's benchmark commands import it.
package storetest
