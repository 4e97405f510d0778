package process

import (
	"os"

	"golang.org/x/sys/unix"
)

// setNotDumpable blocks ptrace and core dumps, including dumps that are piped to a program, which ignore RLIMIT_CORE.
func setNotDumpable() error {
	return os.NewSyscallError("prctl", unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0))
}
