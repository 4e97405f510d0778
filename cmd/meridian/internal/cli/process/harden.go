package process

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Harden disables core dumps and, on Linux, debugging by other processes of the same user, so that secrets in memory do
// not leak. It keeps the hard core limit, so that a child process can enable core dumps for itself.
func Harden() error {
	var limit unix.Rlimit
	err := unix.Getrlimit(unix.RLIMIT_CORE, &limit)
	return errors.Join(os.NewSyscallError("getrlimit", err), harden(unix.Rlimit{Max: limit.Max}))
}

// HardenPermanently is like Harden, but also sets the hard core limit to zero.
func HardenPermanently() error { return harden(unix.Rlimit{}) }

func harden(core unix.Rlimit) error {
	return errors.Join(os.NewSyscallError("setrlimit", unix.Setrlimit(unix.RLIMIT_CORE, &core)), setNotDumpable())
}
