package repo

import (
	"go/ast"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"meridian/store/storetest/tier"
)

const adviceOnOrder = `The lines above name steps that seem to be in the wrong order. The rules are:
  release: use a value before you wipe it, close it or put it into a pool;
  lock:    use guarded fields and files only between the lock and the unlock;
  sync:    write, sync the data, rename or remove, and then sync the directory;
  check:   check a value before you store or save it;
  save:    save a change before you make it in memory.
Reorder the steps. If their order is right, add the line to the list, below a comment that gives the reason.
Remove a line that is gone.`

// Two steps in the wrong order often do harm only in a race, in a power loss or with rare input, which few tests
// produce. So this test checks all code of the binary against the rules in order_rules_test.go and
// order_saving_test.go.
func TestStepsAreInASafeOrder(t *testing.T) {
	tier.Slow(t)
	if runtime.GOOS != "linux" {
		t.Skip("the list describes the code for Linux")
	}
	t.Parallel()
	isInside := func(path string) bool { return strings.HasPrefix(path, "meridian/") }
	found := loadProgram(t, "meridian/cmd/meridian", isInside).findWrongOrder()
	checkFindings(t, found, "cmd/meridian/tests/repo/testdata/order-exceptions.txt", adviceOnOrder)
}

// The analysis must report exactly those lines of the sample package that have a comment such as "// want lock".
func TestAnalysisFindsStepsInTheWrongOrder(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	const sample = "cmd/meridian/tests/repo/testdata/order"
	want := map[int]string{}
	for i, line := range strings.Split(readFile(t, sample+"/sample.go"), "\n") {
		if _, rule, isMarked := strings.Cut(line, "// want "); isMarked {
			want[i+1] = rule
		}
	}
	isInside := func(path string) bool { return path == "meridian/"+sample }
	got := map[int]string{}
	for finding, position := range loadProgram(t, "meridian/"+sample, isInside).findWrongOrder() {
		got[position.Line], _, _ = strings.Cut(finding, ":")
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("findings by line of %s/sample.go (-want +got):\n%s", sample, diff)
	}
}

// orderCheck applies the rules to one function.
type orderCheck struct {
	*program
	function *ast.FuncDecl
	found    findings
}

// findWrongOrder returns findings of the form "RULE: FUNCTION WHAT IT DOES".
func (p *program) findWrongOrder() findings {
	found := findings{}
	var checks []orderCheck
	guarded := guardedFields{}
	for _, declaration := range p.declarations {
		if function, isFunction := declaration.(*ast.FuncDecl); isFunction && function.Body != nil {
			c := orderCheck{p, function, found}
			c.noteGuardedFields(guarded)
			checks = append(checks, c)
		}
	}
	for _, c := range checks {
		c.checkMutexes(guarded)
		c.checkAtomicUpdates()
		c.checkUnlock()
		c.checkPromisedSync()
		for step := range ast.Preorder(c.function.Body) {
			c.checkRelease(step)
			c.checkFileLock(step)
			c.checkSync(step)
			c.checkStore(step)
			c.checkDeferredRelease(step)
			c.checkEarlyChange(step)
			c.checkEarlySave(step)
		}
	}
	return found
}

func (c orderCheck) report(rule string, step ast.Node, what string) {
	finding := rule + ": " + shorten(fullName(c.info.Defs[c.function.Name])) + " " + what
	if _, isKnown := c.found[finding]; !isKnown {
		c.found[finding] = c.files.Position(step.Pos())
	}
}
