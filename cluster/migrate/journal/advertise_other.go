//go:build !linux

package journal

import "os"

// advertiseLock does nothing: open file description locks are used on Linux only.
func advertiseLock(*os.File) {}

// isLockAdvertised always reports that the state of the lock is unknown.
func isLockAdvertised(*os.File) (locked, known bool) { return false, false }
