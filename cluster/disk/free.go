package disk

import (
	cryptorand "crypto/rand"
	"errors"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"meridian/store/durable"
)

// FreeBytes returns what an unprivileged process may still write below dir.
func FreeBytes(dir string) (uint64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, err
	}
	return availableBytes(&s), nil
}

// IsFull reports whether an error is for want of room.
func IsFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// WriteZeros fills f, where space cannot be taken otherwise.
func WriteZeros(f *os.File, size int64) error { return fill(f, size, func([]byte) {}) }

// writeNoise fills f with data that a file system cannot compress or leave out.
func writeNoise(f *os.File, size int64) error {
	return fill(f, size, func(block []byte) { cryptorand.Read(block) })
}

func fill(f *os.File, size int64, prepare func(block []byte)) error {
	block := make([]byte, 1<<20)
	for size > 0 {
		prepare(block)
		n, err := f.Write(block[:min(size, int64(len(block)))])
		if err != nil {
			return err
		}
		size -= int64(n)
	}
	return durable.Sync(f)
}

// holdsSpace reports whether a file takes as much of its volume as its size says. On ZFS, a file from fallocate or a
// file of zeros takes none.
func holdsSpace(info fs.FileInfo) bool {
	const blockBytes = 512
	stat, ok := info.Sys().(*syscall.Stat_t)
	return !ok || stat.Blocks*blockBytes >= info.Size()
}
