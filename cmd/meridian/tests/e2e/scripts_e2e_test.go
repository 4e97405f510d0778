//go:build e2e

package e2e

import (
	"flag"
	"path/filepath"
	"testing"

	"meridian/cmd/meridian/tests/harness"
)

// TestScripts runs all scripts in testdata/script with the real binary.
func TestScripts(t *testing.T) { runScriptsIn(t, "script") }

var (
	longScripts    = flag.Bool("scripts.long", false, "run the scripts in testdata/long")
	vaultScripts   = flag.Bool("scripts.vault", false, "run the scripts in testdata/vault, which need vault in PATH")
	earlierRelease = flag.String("scripts.from", "",
		"the binary of an earlier release, for the scripts in testdata/upgrade")
)

func TestLongScripts(t *testing.T) {
	if !*longScripts {
		t.Skip("needs -scripts.long")
	}
	runScriptsIn(t, "long")
}

func TestVaultScripts(t *testing.T) {
	if !*vaultScripts {
		t.Skip("needs -scripts.vault")
	}
	runScriptsIn(t, "vault")
}

func TestUpgradeScripts(t *testing.T) {
	if *earlierRelease == "" {
		t.Skip("needs -scripts.from")
	}
	runScriptsIn(t, "upgrade")
}

// runScriptsIn runs the scripts in a directory of testdata with the real binary.
func runScriptsIn(t *testing.T, dir string) {
	scripts, err := filepath.Glob(filepath.Join("testdata", dir, "*.txt"))
	if err != nil || len(scripts) == 0 {
		t.Fatalf("testdata/%s has no scripts: %v", dir, err)
	}
	runScripts(t, scripts, harness.Binary, "EARLIER="+*earlierRelease)
}
