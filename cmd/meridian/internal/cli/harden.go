package cli

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Harden keeps the process's memory from leaving it as a core dump or through a
// debugger of the same user. The hard limit stays: a program of the user's that
// this one starts may switch core dumps on again for itself.
func Harden() error {
	var limit unix.Rlimit
	err := unix.Getrlimit(unix.RLIMIT_CORE, &limit)
	return errors.Join(os.NewSyscallError("getrlimit", err), harden(unix.Rlimit{Max: limit.Max}))
}

// HardenForGood is Harden without that way back.
func HardenForGood() error { return harden(unix.Rlimit{}) }

func harden(core unix.Rlimit) error {
	return errors.Join(os.NewSyscallError("setrlimit", unix.Setrlimit(unix.RLIMIT_CORE, &core)), undumpable())
}
