package mutant

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// BuildFlags are flags of the go command that plant one bug.
type BuildFlags []string

// Go returns a go command with the flags. They also apply to any go command that it starts.
func (b BuildFlags) Go(t testing.TB, args ...string) *exec.Cmd {
	flags := os.Getenv("GOFLAGS")
	for _, flag := range b {
		flags += ` "` + flag + `"` // A path can contain spaces.
	}
	command := exec.CommandContext(t.Context(), "go", args...)
	command.Env = append(os.Environ(), "GOFLAGS="+flags)
	return command
}

// BuildServer builds meridian with a bug, and returns its path.
func BuildServer(t *testing.T, bug BuildFlags) string {
	t.Helper()
	server := filepath.Join(t.TempDir(), "meridian")
	if out, err := bug.Go(t, "build", "-o", server, "meridian/cmd/meridian").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return server
}

// RequireCaught builds the tests of the current directory with a bug. Each of the given tests must then fail, and
// print the violation followed by a colon. flags are passed to the test binary.
func RequireCaught(t *testing.T, bug BuildFlags, tests []string, violation string, flags ...string) {
	t.Helper()
	for _, test := range tests {
		args := append([]string{"test", "-vet=off", "-failfast", "-run", "^" + test + "$", "."}, flags...)
		out, err := bug.Go(t, args...).CombinedOutput()
		caught := regexp.MustCompile(regexp.QuoteMeta(violation) + ": .*").Find(out)
		if err == nil || caught == nil {
			t.Errorf("%s does not report that %s: %v\n%.2000s", test, violation, err, out)
		}
		t.Logf("%s: %s", test, caught)
	}
}

// RequireFailure runs a test with a planted bug, and requires that the test fails. The bug is also planted in any
// program that the test builds. dir is the test's directory, relative to the module's root.
func RequireFailure(t *testing.T, bug BuildFlags, dir, test string) {
	t.Helper()
	pattern := "^" + strings.ReplaceAll(test, "/", "$/^") + "$"
	out, err := bug.Go(t, "test", "-tags=e2e", "-vet=off", "-run", pattern, "meridian/"+dir).CombinedOutput()
	if !strings.Contains(string(out), "--- FAIL: "+test+" (") {
		t.Errorf("%s does not fail: %v", test, err)
	}
	t.Logf("%s", out)
}
