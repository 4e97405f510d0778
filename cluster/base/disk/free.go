package disk

import (
	cryptorand "crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"meridian/store/durable"
)

// FreeBytes returns the bytes available to an unprivileged process on the volume of dir.
func FreeBytes(dir string) (uint64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, err
	}
	return availableBytes(&s), nil
}

// OnSameVolume reports whether two directories are known to be on one file system.
func OnSameVolume(a, b string) bool {
	var statA, statB unix.Stat_t
	return unix.Stat(a, &statA) == nil && unix.Stat(b, &statB) == nil && statA.Dev == statB.Dev
}

// minFreeInodes is the number of files that a start, a snapshot and some hours of the audit log may need.
const minFreeInodes = 100

// lacksInodes reports whether the volume of dir is known to have almost no free inodes. A file system that has no fixed
// number of them reports none in total.
func lacksInodes(dir string) bool {
	var s unix.Statfs_t
	return unix.Statfs(dir, &s) == nil && s.Files > 0 && s.Ffree < minFreeInodes
}

// FullVolumeWarning returns a warning if the file system of one of the directories cannot reserve space, or "". The
// directories need not exist yet.
func FullVolumeWarning(dirs ...string) string {
	for _, dir := range dirs {
		var s unix.Statfs_t
		existing := dir
		for unix.Statfs(existing, &s) != nil && existing != filepath.Dir(existing) {
			existing = filepath.Dir(existing)
		}
		if name := copyOnWriteName(&s); name != "" {
			return dir + " is on " + name + ", which cannot reserve space, so a full volume would stop Decrypt and " +
				"revocations. Use XFS, or a volume that no other program fills"
		}
	}
	return ""
}

// IsFull reports whether err means that the volume is full or a quota is exhausted.
func IsFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// WriteZeros writes size zero bytes to f and syncs it. It is the fallback where space cannot be preallocated.
func WriteZeros(f *os.File, size int64) error { return fill(f, size, func([]byte) {}) }

// writeRandom fills f with random data, which a file system can neither compress nor store as a hole.
func writeRandom(f *os.File, size int64) error {
	return fill(f, size, func(block []byte) { cryptorand.Read(block) })
}

// fill writes size bytes to f, calling prepare on the buffer before each write, and then syncs f.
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

// occupiesSpace reports whether a file uses as much of its volume as its size says. On ZFS, a file from fallocate or a
// file of zeros uses none.
func occupiesSpace(info fs.FileInfo) bool { return AllocatedBytes(info) >= info.Size() }

// AllocatedBytes returns how much of its volume a file uses.
func AllocatedBytes(info fs.FileInfo) int64 {
	const blockBytes = 512
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return stat.Blocks * blockBytes
	}
	return info.Size()
}
