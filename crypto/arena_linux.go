package crypto

import (
	"os"

	"golang.org/x/sys/unix"
)

// mapMemory maps at least size bytes of anonymous memory, in whole pages. Each protection is best effort, because an
// unprivileged process in a container may not be allowed to lock memory and old kernels lack some madvise flags.
func mapMemory(size int) (memory []byte, locked bool, err error) {
	page := os.Getpagesize()
	size = (size + page - 1) / page * page
	memory, err = unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return nil, false, err
	}
	locked = unix.Mlock(memory) == nil
	_ = unix.Madvise(memory, unix.MADV_DONTDUMP)
	_ = unix.Madvise(memory, unix.MADV_WIPEONFORK)
	return memory, locked, nil
}

func unmapMemory(memory []byte) {
	// Unmapping our own mapping cannot fail, and the caller has already wiped the bytes.
	_ = unix.Munmap(memory)
}
