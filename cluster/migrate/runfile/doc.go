// Package runfile has the primitives that the files of a migration share: non-blocking advisory locks, which keep two
// processes from working on the same run, and checksummed lines, by which the journal and the undo log detect torn
// writes and corruption.
package runfile
