package mutant

import (
	"os/exec"
	"path/filepath"
	"regexp"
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
