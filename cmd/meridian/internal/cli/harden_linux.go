package cli

import (
	"os"

	"golang.org/x/sys/unix"
)

// undumpable also holds where core dumps go to a program, for which no limit counts.
func undumpable() error {
	return os.NewSyscallError("prctl", unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0))
}
