// Package pagecache keeps the files that bbolt has mapped in memory.
//
// The Go runtime cannot preempt a goroutine in a page fault. If the page must come from a device that has paused, the
// next garbage collection therefore stops the whole process until the device resumes.
//
// bbolt's own option Mlock has no bound, and fails a write when it cannot lock. This package locks a second mapping of
// each file instead, so that a failure affects nothing else.
package pagecache
