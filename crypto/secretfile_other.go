//go:build !unix

package crypto

import "io/fs"

// isSharedByRoot always returns false, because this platform has no Unix file owners.
func isSharedByRoot(fs.FileInfo) bool { return false }
