//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// stubbornProgram is a program for --exec that survives SIGTERM, and runs until its file is deleted. It prints one row,
// whose ciphertext replaces the %s. It reports its progress by creating files in its directory.
const stubbornProgram = `#!/bin/sh
cd "$(dirname "$0")" || exit
case $1 in
read)
	trap ': >got-sigterm' TERM
	mkdir first-reader 2>/dev/null || : >second-reader
	echo '{"id":"1","ciphertext":"%s","to":"alias/demo"}'
	;;
write)
	trap '' TERM
	read -r row && : >got-row
	;;
esac
while [ -e program ]; do sleep 0.1; done
`

// A second Ctrl-C ends a migration immediately, and kills its child programs even if they ignore SIGTERM.
func TestSecondInterruptKillsPrograms(t *testing.T) {
	d := startDev(t, "--regions", "2")
	source := d.client(d.ready().Regions[0])
	for _, tc := range []struct {
		name          string
		showsAlphabet bool   // if the row does not show its Base64 alphabet, the run starts a reader to search for it
		awaitedFile   string // the program creates it when the run is ready to be interrupted
	}{
		{name: "while the writer holds a row", showsAlphabet: true, awaitedFile: "got-row"},
		{name: "while a second reader runs", showsAlphabet: false, awaitedFile: "second-reader"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			awaitFile := func(name string) {
				t.Helper()
				if !clitest.Eventually(func() bool { _, err := os.Stat(filepath.Join(dir, name)); return err == nil }) {
					t.Fatalf("the program did not create the file %s", name)
				}
			}
			program := filepath.Join(dir, "program")
			script := fmt.Appendf(nil, stubbornProgram, drawCiphertext(t, source, tc.showsAlphabet))
			must.OK(t, os.WriteFile(program, script, 0o700))
			run, wait := startProgramRun(t, d, program)
			awaitFile(tc.awaitedFile)

			must.OK(t, run.Signal(os.Interrupt))
			awaitFile("got-sigterm")
			// The run handles the second signal only a moment after the first, so repeat it.
			if !clitest.Eventually(func() bool { return errors.Is(run.Signal(os.Interrupt), os.ErrProcessDone) }) {
				t.Fatal("the migration still runs after the second interrupt")
			}
			err := wait()
			exit, isExit := errors.AsType[*exec.ExitError](err)
			if !isExit || exit.Sys().(syscall.WaitStatus).Signal() != syscall.SIGINT {
				t.Errorf("the migration ended with %v, want SIGINT", err)
			}
			if !clitest.Eventually(func() bool { return len(harness.ProcessesWith(dir)) == 0 }) {
				t.Errorf("processes %v are left", harness.ProcessesWith(dir))
			}
		})
	}
}

// drawCiphertext returns a ciphertext in standard Base64, which contains + or / only if showsAlphabet is true. Each try
// uses a new key, because the ids in the header can contain these characters too.
func drawCiphertext(t *testing.T, region *client.Client, showsAlphabet bool) string {
	t.Helper()
	const maxTries = 2000 // a few percent of the ciphertexts contain neither character
	for range maxTries {
		var created struct{ KeyMetadata struct{ KeyID string } }
		_, err := region.Call(t.Context(), "CreateKey", nil, &created)
		must.OK(t, err)
		var encrypted struct{ CiphertextBlob string }
		params := map[string]string{"KeyId": created.KeyMetadata.KeyID, "Plaintext": "YQ=="}
		_, err = region.Call(t.Context(), "Encrypt", params, &encrypted)
		must.OK(t, err)
		if strings.ContainsAny(encrypted.CiphertextBlob, "+/") == showsAlphabet {
			return encrypted.CiphertextBlob
		}
	}
	t.Fatalf("none of %d ciphertexts has showsAlphabet = %t", maxTries, showsAlphabet)
	return ""
}

// startProgramRun starts a migration of a program's rows between the two regions of d. If the test fails, it logs the
// migration's output.
func startProgramRun(t *testing.T, d *devProcess, program string) (run *os.Process, wait func() error) {
	t.Helper()
	regions := d.ready().Regions
	c := exec.CommandContext(t.Context(), harness.Binary, "migrate", "run", "--exec", program, "--writers-stopped",
		"--journal", program+".journal", "--regions", d.readyFile, "--from", regions[0].ID, "--to", regions[1].ID,
		"--way", "plaintext", "--allow-plaintext")
	// With a pipe instead of a file, Wait would also wait for the programs that outlive the migration.
	stderr, err := os.Create(program + ".log")
	must.OK(t, err)
	defer func() { must.OK(t, stderr.Close()) }()
	c.Stderr = stderr
	must.OK(t, c.Start())
	wait = sync.OnceValue(c.Wait)
	go func() { _ = wait() }() // Signal notices the exit only after Wait. Later calls return the same result.
	t.Cleanup(func() {
		waitErr := wait()
		if t.Failed() {
			output, err := os.ReadFile(stderr.Name())
			must.OK(t, err)
			t.Logf("the migration ended with %v, and printed:\n%s", waitErr, output)
		}
	})
	return c.Process, wait
}
