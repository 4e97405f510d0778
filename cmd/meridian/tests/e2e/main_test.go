// Package e2e tests the whole program through its command line and its API. Tests that start the binary need the build
// tag e2e, except for the demo, the released formats, the everyday scripts and the check of the monitoring queries.
package e2e

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"meridian/cmd/meridian/internal/command"
	"meridian/cmd/meridian/tests/harness"
)

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "meridian" { // the copy that TestEverydayScripts makes
		syscall.Umask(0o077) // as in the real binary
		os.Exit(command.Main(os.Args))
	}
	os.Exit(harness.Main(m))
}
