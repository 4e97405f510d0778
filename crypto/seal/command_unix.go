//go:build unix

package seal

import (
	"os/exec"
	"syscall"
)

// runInProcessGroup runs a command in a new process group. If the command is cancelled or fails, it kills the whole
// group, so that retries do not pile up the children of a script.
func runInProcessGroup(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Start(); err != nil {
		return err
	}
	err := cmd.Wait()
	if err != nil {
		_ = cmd.Cancel() // usually the group is already empty
	}
	return err
}
