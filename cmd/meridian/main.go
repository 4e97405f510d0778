// Command meridian is the server, its command-line client and its tools in one
// binary.
package main

import (
	"fmt"
	"os"
	"syscall"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/command"
)

func init() {
	if !command.RunsServer(os.Args[1:]) {
		return
	}
	if err := process.TuneScheduler(); err != nil {
		fmt.Fprintln(os.Stderr, "meridian:", err)
		os.Exit(clierr.ExitFailed)
	}
}

func main() {
	// Set the umask before any file is created, so that only the owner can access the files, whatever mode a library
	// asks for.
	syscall.Umask(0o077)
	// Nearly every command holds a secret in memory, at least that of an access key.
	if err := process.Harden(); err != nil {
		fmt.Fprintln(os.Stderr, "Warning: a core dump or a debugger may show what this process holds:", err)
	}
	os.Exit(command.Main(os.Args))
}
