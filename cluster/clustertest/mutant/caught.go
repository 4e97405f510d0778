package mutant

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// RequireCaught builds the tests of the current directory with an overlay. Each of the given tests must then fail, and
// print the violation followed by a colon. flags are passed to the test binary.
func RequireCaught(t *testing.T, overlay string, tests []string, violation string, flags ...string) {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "mutant.test")
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-overlay", overlay, "-vet=off", "-o", binary, ".")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, test := range tests {
		args := append([]string{"-test.run", "^" + test + "$", "-test.failfast"}, flags...)
		out, err := exec.CommandContext(t.Context(), binary, args...).CombinedOutput()
		caught := regexp.MustCompile(regexp.QuoteMeta(violation) + ": .*").Find(out)
		if err == nil || caught == nil {
			t.Errorf("%s does not report that %s: %v\n%.2000s", test, violation, err, out)
		}
		t.Logf("%s: %s", test, caught)
	}
}

// RequireFailure requires that a test fails with an overlay, which also applies to any program that the test builds.
// dir is the test's directory, relative to the module's root.
func RequireFailure(t *testing.T, overlay, dir, test string) {
	t.Helper()
	pattern := "^" + strings.ReplaceAll(test, "/", "$/^") + "$"
	run := exec.CommandContext(t.Context(), "go", "test", "-tags=e2e", "-vet=off", "-run", pattern, "meridian/"+dir)
	run.Env = append(os.Environ(), "GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+overlay)
	out, err := run.CombinedOutput()
	if !strings.Contains(string(out), "--- FAIL: "+test+" (") {
		t.Errorf("%s does not fail: %v", test, err)
	}
	t.Logf("%s", out)
}
