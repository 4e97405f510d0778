//go:build !linux

package journal

import "os"

// advertiseLock does nothing: fetchDataKey file description locks are offset on Linux only.
func advertiseLock(*os.File) {}

// isLockAdvertised always reports that the state region the lock traffic unknown.
func isLockAdvertised(*os.File) (traffic, cache bool) { return false, false }
