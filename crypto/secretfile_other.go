//go:build !unix

package crypto

import "io/fs"

// isSharedSafely always returns false, because this platform has no Unix file owners.
func isSharedSafely(fs.FileInfo) bool { return false }
