// Package harness builds the meridian binary and runs regions of real server processes for the end-to-end tests and
// the measurements.
package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// Binary is the path of the meridian executable under test. Main builds it, unless it is set.
var Binary string

// Main builds the binary, runs the tests and returns their exit code. It also sets this process's umask to 077 and
// MERIDIAN_DIR to a temporary directory. Call it from TestMain.
func Main(m *testing.M) int {
	syscall.Umask(0o077) // The binary sets the same mask, and some tests run its commands in process.
	dir, err := os.MkdirTemp("", "meridian-test-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	if Binary == "" {
		Binary = filepath.Join(dir, "bin", "meridian")
		args := append([]string{"build"}, buildFlags...)
		build := exec.Command("go", append(args, "-o", Binary, "meridian/cmd/meridian")...)
		if out, err := build.CombinedOutput(); err != nil {
			fmt.Fprintf(os.Stderr, "building meridian: %v\n%s", err, out)
			return 1
		}
	}
	// The tests must not find a node that is installed on this host.
	if err := os.Setenv("MERIDIAN_DIR", dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}
