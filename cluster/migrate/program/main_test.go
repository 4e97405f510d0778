package program

import (
	"fmt"
	"log"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
)

// leaveProcessArg makes the test binary call leaveProcess. It stands in for the program setsid, which macOS lacks.
const leaveProcessArg = "leave-process"

func TestMain(m *testing.M) {
	if !slices.Contains(os.Args, leaveProcessArg) {
		m.Run()
	} else if err := leaveProcess(); err != nil {
		log.Fatal(err)
	}
}

// leaveProcess starts a child in a new session, and leaves it running. The child inherits stdout and stderr, and so
// keeps them open. Its pid is appended to the file "left".
func leaveProcess() error {
	left, err := os.OpenFile("left", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer left.Close()
	child := exec.Command("sleep", "120")
	child.Stdout = os.Stdout
	child.Stderr = os.Stderr
	child.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := child.Start(); err != nil {
		return err
	}
	_, err = fmt.Fprintln(left, child.Process.Pid)
	return err
}
