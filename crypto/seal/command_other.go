//go:build !unix

package seal

import "os/exec"

// runInProcessGroup runs a command. This platform has no process groups.
func runInProcessGroup(cmd *exec.Cmd) error { return cmd.Run() }
