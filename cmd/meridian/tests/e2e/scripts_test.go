package e2e

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/tier"
)

// everydayScripts are the scripts in testdata/script that take the main path of each command.
var everydayScripts = []string{
	"backups", "cli_batch", "cli_export", "cli_failover", "cli_file_reencrypt", "cli_import", "cli_keys",
	"cli_migrate_folder", "cli_migrate_redo", "cli_migrate_ways", "cli_replicas", "cli_retire", "cli_sign",
	"cli_trust", "cli_users", "cli_versions", "dry_run_hosts", "login", "login_several", "migrate_new_key",
	"migrate_tag", "migrate_within", "region_handover", "region_pair", "user_allow", "users_travel", "workload",
	"workload_export",
}

// TestEverydayScripts tests the commands in the slow tier, which has no build tag. A copy of the test binary acts as
// meridian (see TestMain), so "go test -cover" counts the statements that the commands and their servers execute.
func TestEverydayScripts(t *testing.T) {
	tier.Slow(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	binary := filepath.Join(t.TempDir(), "meridian")
	if out, err := exec.Command("cp", self, binary).CombinedOutput(); err != nil {
		t.Fatalf("copying the test binary: %v\n%s", err, out)
	}
	var scripts []string
	for _, name := range everydayScripts {
		scripts = append(scripts, filepath.Join("testdata", "script", name+".txt"))
	}
	runScripts(t, scripts, binary)
}

// runScripts runs scripts whose commands a user could type. Each script has its own working and home directory, finds
// the binary first in its PATH, and gets the further variables in env.
func runScripts(t *testing.T, scripts []string, binary string, env ...string) {
	testscript.Run(t, testscript.Params{
		Files: withSchemaChecks(t, scripts),
		Setup: func(e *testscript.Env) error {
			runtime := filepath.Join(e.WorkDir, "run")
			if err := os.Mkdir(runtime, 0o700); err != nil {
				return err
			}
			e.Setenv("PATH", filepath.Dir(binary)+string(filepath.ListSeparator)+e.Getenv("PATH"))
			e.Setenv("XDG_RUNTIME_DIR", runtime)
			e.Setenv("MERIDIAN_DIR", runtime)
			e.Setenv("HOME", e.WorkDir)
			e.Setenv("NO_COLOR", "1")
			e.Vars = append(e.Vars, env...)
			return nil
		},
		Cmds: map[string]func(ts *testscript.TestScript, neg bool, args []string){
			"waitfile": waitFile,
			"exits":    exits,
			"execjson": execJSON,
			"ports":    portRows,
			"until":    until,
			"retry":    retryProgram,
			"authority": func(ts *testscript.TestScript, _ bool, args []string) {
				ts.Check(os.WriteFile(ts.MkAbs(args[0]), newCA(t), 0o600))
			},
			"textinputs": tryTextInputs,
			"rehearse":   rehearse,
			// "setenv NAME" sets a variable to the previous command's output.
			"setenv": func(ts *testscript.TestScript, _ bool, args []string) {
				ts.Setenv(args[0], strings.TrimSpace(ts.ReadFile("stdout")))
			},
			"issuer":   startIssuer,
			"provider": startProvider(t),
			"jwks":     writeKeySet(t),
			"token":    writeToken(t),
			"fetch":    fetch,
			"browse":   browse,
			"lapse":    lapse,
			"gone":     gone,
			"signed":   signedBy,
			"wrap":     wrapMaterial,
		},
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
	})
}

// waitFile waits until a file exists: waitfile FILE.
func waitFile(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: waitfile FILE")
	}
	if !clitest.Eventually(func() bool { _, err := os.Stat(ts.MkAbs(args[0])); return err == nil }) {
		ts.Fatalf("%s did not appear", args[0])
	}
}

// exits runs a program and checks its exit code: exits CODE PROGRAM ARGUMENT...
func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE PROGRAM [ARGUMENT...]")
	}
	err := execAndCheck(ts, args[1:])
	code := "0"
	if exit, ok := err.(*exec.ExitError); ok {
		code = fmt.Sprint(exit.ExitCode())
	} else if err != nil {
		ts.Fatalf("%v", err)
	}
	if code != args[0] {
		ts.Fatalf("%s ended with exit code %s, want %s", strings.Join(args[1:], " "), code, args[0])
	}
}

// retryProgram runs a program until it succeeds: retry PROGRAM ARGUMENT...
func retryProgram(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: retry PROGRAM [ARGUMENT...]")
	}
	if !clitest.Eventually(func() bool { return execAndCheck(ts, args) == nil }) {
		ts.Fatalf("%s did not succeed", strings.Join(args, " "))
	}
}

// gone is the script command "gone TEXT". It waits until no process has TEXT in its command line.
func gone(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: gone TEXT")
	}
	if !clitest.Eventually(func() bool { return len(harness.ProcessesWith(args[0])) == 0 }) {
		ts.Fatalf("processes %v are left", harness.ProcessesWith(args[0]))
	}
}

// portRows is the script command "ports NAME...". For each NAME, it reserves three consecutive ports, and stores the
// first in the environment variable of that name. Like the package devregion, it reserves a TCP port by holding the UDP
// port of the same number.
func portRows(ts *testscript.TestScript, _ bool, names []string) {
	reserve := func(port int) bool {
		address := fmt.Sprint("127.0.0.1:", port)
		held, err := net.ListenPacket("udp", address)
		if err != nil {
			return false
		}
		ts.Defer(func() { _ = held.Close() })
		l, err := net.Listen("tcp", address)
		return err == nil && l.Close() == nil
	}
	for _, name := range names {
		for ts.Getenv(name) == "" {
			if port := 15_000 + rand.IntN(17_000); reserve(port) && reserve(port+1) && reserve(port+2) {
				ts.Setenv(name, strconv.Itoa(port))
			}
		}
	}
}

// until is the script command "until TEXT FILE". It waits until FILE contains TEXT.
func until(ts *testscript.TestScript, _ bool, args []string) {
	waitFile(ts, false, args[1:])
	if !clitest.Eventually(func() bool { return strings.Contains(ts.ReadFile(args[1]), args[0]) }) {
		ts.Fatalf("no %q in:\n%s", args[0], ts.ReadFile(args[1]))
	}
}

// browse is the script command "browse FILE [PAGE]". It opens the console's one-time URL, which it reads from FILE, and
// prints a page. If the command is negated with "!", the console must reject the URL.
func browse(ts *testscript.TestScript, neg bool, args []string) {
	until(ts, false, []string{"\n", args[0]})
	jar, err := cookiejar.New(nil)
	ts.Check(err)
	browser := &http.Client{Jar: jar}
	resp, err := browser.Get(strings.TrimSpace(ts.ReadFile(args[0])))
	ts.Check(err)
	if len(args) > 1 {
		ts.Check(resp.Body.Close())
		resp, err = browser.Get(resp.Request.URL.String() + args[1])
		ts.Check(err)
	}
	defer resp.Body.Close()
	_, err = io.Copy(ts.Stdout(), resp.Body)
	ts.Check(err)
	if neg && resp.StatusCode != http.StatusForbidden || !neg && resp.StatusCode != http.StatusOK {
		ts.Fatalf("the console responded with status %d", resp.StatusCode)
	}
}

// fetch is the script command "fetch STATUS URL". It requests URL until the response has the HTTP status STATUS.
func fetch(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: fetch STATUS URL")
	}
	hasStatus := func() bool {
		resp, err := http.Get(args[1])
		return err == nil && resp.Body.Close() == nil && strconv.Itoa(resp.StatusCode) == args[0]
	}
	if !clitest.Eventually(hasStatus) {
		ts.Fatalf("%s did not respond with status %s", args[1], args[0])
	}
}
