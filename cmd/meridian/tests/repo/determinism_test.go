package repo

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const adviceOnOutsideCode = `All nodes must get the same state and result from a command, whichever build they run.
Before you add a line, consider whether the outcome can depend on:
  - the version of Go or of a library: Unicode tables (also behind %q, case and white space), the input that a parser
    accepts, the text of an error, or the order of equal elements after a sort;
  - the release, as the number of an enum's values does;
  - the host: its clock, time zone, environment, processor or FIPS mode;
  - chance: random numbers, the order of a map, or the scheduling of goroutines.
If it can, compute the value before the command is proposed and put it into the command, or freeze the behavior as
store/workload/characters.go does. If it cannot, edit the list.`

const adviceOnTexts = `The state hash covers the texts in results and records. If a released command stores another text,
even with a corrected spelling, nodes stop with "the state differs" during a rolling upgrade.
Edit the list only for a text that belongs to a new feature level, or that affects no result and no record.`

// Store.Apply, the Raft state machine, must give the same result in every build. The test analyzes the source to find
// what Apply can reach, and compares that with two lists, so that each change gets a review. apply-outside.txt lists
// the library functions and nondeterministic constructs. apply-texts.txt lists the string constants.
func TestStateMachineReachesOnlyListedCodeAndTexts(t *testing.T) {
	t.Parallel()
	isInside := func(path string) bool {
		// Do not analyze package boltfile: it only verifies database pages, and its code differs between operating systems.
		return strings.HasPrefix(path, "meridian/") && path != "meridian/store/boltfile"
	}
	reached := loadProgram(t, "meridian/store", isInside).reachFrom("(*meridian/store.Store).Apply")
	checkFindings(t, reached.outside, "store/testdata/apply-outside.txt", adviceOnOutsideCode)
	checkFindings(t, reached.texts, "store/testdata/apply-texts.txt", adviceOnTexts)
}

// checkFindings compares the findings of the source analysis with the list in a file, which has one on each line. The
// flag -update does not rewrite that file, because a person has to review each new line. A line that starts with
// "# " is a comment.
func checkFindings(t *testing.T, found findings, path, advice string) {
	t.Helper()
	listed := strings.Split(strings.TrimSpace(readFile(t, path)), "\n")
	listed = slices.DeleteFunc(listed, func(line string) bool { return strings.HasPrefix(line, "# ") })
	var differences strings.Builder
	for _, finding := range slices.Sorted(maps.Keys(found)) {
		if !slices.Contains(listed, finding) {
			fmt.Fprintf(&differences, "new:  %s\n      at %s\n", finding, found[finding])
		}
	}
	for _, line := range listed {
		if _, isFound := found[line]; !isFound {
			fmt.Fprintf(&differences, "gone: %s\n", line)
		}
	}
	if differences.Len() > 0 {
		t.Errorf("the analysis of the source differs from %s:\n\n%s\n%s", path, &differences, advice)
	}
}

// reachFrom, the analysis that checks Store.Apply for determinism, runs here on the sample package testdata/reach. It
// must report exactly the library functions, nondeterministic constructs and strings that the sample's Apply reaches.
// Some are reached only indirectly: os.Clearenv through an interface, os.TempDir through a String method that fmt
// calls, and strings.ToLower through a variable.
func TestReachFindsIndirectUses(t *testing.T) {
	t.Parallel()
	const sample = "meridian/cmd/meridian/tests/repo/testdata/reach"
	isInside := func(path string) bool { return path == sample }
	reached := loadProgram(t, sample, isInside).reachFrom(sample + ".Apply")
	wantOutside := []string{
		"%q in " + sample + ".Apply",
		"(io.Closer).Close",
		"errors.New",
		"floating point in " + sample + ".Apply",
		"fmt.Println",
		"fmt.Sprintf",
		"go or select in " + sample + ".Apply",
		"os.Clearenv",
		"os.TempDir",
		"range over a map in " + sample + ".Apply",
		"strings.ToLower in " + sample + ".normalize",
	}
	if diff := cmp.Diff(wantOutside, slices.Sorted(maps.Keys(reached.outside))); diff != "" {
		t.Errorf("outside code (-want +got):\n%s", diff)
	}
	wantTexts := []string{`"name %q in %s"`}
	if diff := cmp.Diff(wantTexts, slices.Sorted(maps.Keys(reached.texts))); diff != "" {
		t.Errorf("texts (-want +got):\n%s", diff)
	}
}
