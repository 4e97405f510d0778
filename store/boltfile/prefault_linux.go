package boltfile

import "golang.org/x/sys/unix"

// prefault reads mapped pages in a system call. If that fails, as it does before Linux 5.14, the access itself reads
// them, and reports any damage.
func prefault(pages []byte) { _ = unix.Madvise(pages, unix.MADV_POPULATE_READ) }
