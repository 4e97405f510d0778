//go:build !unix

package filegroup

import "io/fs"

// IsTrusted always returns false, because this platform has no Unix file owners.
func IsTrusted(fs.FileInfo) bool { return false }
