package disk

import (
	"os"

	"golang.org/x/sys/unix"
)

// dropCache drops the clean pages of a file. The call is only advice, so its success would prove nothing either.
func dropCache(f *os.File) { _ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) }
