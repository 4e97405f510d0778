package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// binary is the meridian executable that tests run, built once.
var binary string

func TestMain(m *testing.M) {
	syscall.Umask(0o077) // as main does
	os.Exit(buildAndRun(m))
}

func buildAndRun(m *testing.M) int {
	dir, err := os.MkdirTemp("", "meridian-test-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	binary = filepath.Join(dir, "bin", "meridian")
	build := exec.Command("go", append(append([]string{"build"}, buildFlags...), "-o", binary, ".")...)
	if out, err := build.CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "building meridian: %v\n%s", err, out)
		return 1
	}
	if err := os.Setenv("MERIDIAN_DIR", dir); err != nil { // not the node of the host that runs the tests
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}
