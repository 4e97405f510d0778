//go:build !linux

package outfile

// startWriteback does nothing outside Linux.
func startWriteback(fd int, offset, length int64) {}
