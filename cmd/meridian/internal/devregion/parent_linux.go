package devregion

import (
	"os/exec"
	"syscall"
)

// dieWithParent makes the kernel kill the child when this process dies. It also puts the child in its own process
// group, so that Ctrl-C reaches only this process, which then stops the child gracefully.
func dieWithParent(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
