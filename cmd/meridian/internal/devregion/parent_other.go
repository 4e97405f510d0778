//go:build !linux

package devregion

import (
	"os/exec"
	"syscall"
)

// dieWithParent only puts the child in its own process group, so that Ctrl-C reaches only this process, which then
// stops the child gracefully. On these systems the child learns of this process's death only through
// process.ParentPipe.
func dieWithParent(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
}
