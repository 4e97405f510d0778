package outfile

import "golang.org/x/sys/unix"

// startWriteback asks the kernel to store a range of a file, and does not wait for that.
func startWriteback(fd int, offset, length int64) {
	// The call is only a hint. The final sync stores whatever is left, and reports every failed write.
	_ = unix.SyncFileRange(fd, offset, length, unix.SYNC_FILE_RANGE_WRITE)
}
