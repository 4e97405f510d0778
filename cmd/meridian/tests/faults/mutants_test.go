//go:build faults

package faults

import (
	"flag"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"meridian/cluster/node/clustertest/mutant"
)

var tryMutants = flag.Bool("faults.mutants", false, "run TestMutants")

// accessMistakes are deliberate bugs in authorization, as source edits.
var accessMistakes = mutant.Set{
	// A write's permissions are not checked again when it is applied.
	"writes are judged once": {{Path: "store", Old: "!a.isAuthorizationCurrent(c.Grounds)", New: "false"}},
	// A node without a read lease denies callers based on its stale state, instead of returning 503.
	"refusals need no lease": {{Path: "cluster/access", Old: "u.read(ctx, cluster.ReadOptions{AtOnce: true}",
		New: "u.read(ctx, cluster.ReadOptions{Stale: true}"}},
}

// TestMutants checks that the fault scenarios about members, leases and users can detect bugs. Each case builds a
// server with one deliberate bug, and runs one subtest of TestFaults against it, which must fail. A row has the
// subtest's name, the bug's name in mutant.Members or accessMistakes, and a regular expression for the failure message.
func TestMutants(t *testing.T) {
	if !*tryMutants {
		t.Skip("builds more servers: pass -faults.mutants")
	}
	bugs := maps.Clone(mutant.Members)
	maps.Copy(bugs, accessMistakes)
	for _, c := range []struct{ scenario, mistake, failure string }{
		{"old-disk", "no memory", "elect a leader that lacks"},
		{"old-disk-of-a-leader", "any log gets a vote", "elect a leader that lacks"},
		{"many-restarts", "old runs object", "is not ready: .*rolled back"},
		{"overwritten-entries", "the log is remembered", "is not ready: .*rolled back"},
		{"copied-folder", "copies are let in", "is not refused"},
		{"moved-node", "any address is let in", "does not say"},
		{"unreachable-leader", "an unheard leader stays", "no node leads"},
		{"configuration-taken-back", "members of the log count", "is not ready"},
		{"late-snapshot", "every snapshot is installed", "log ends before the state"},
		{"longest-lease-cut-off", "leases grow with the heartbeat", "after DisableKey had returned"},
		{"longest-lease-cut-off", "a leader assumes its own lease", "after DisableKey had returned"},
		{"rights-withdrawn", "writes are judged once", "was applied at index"},
		{"rights-withdrawn", "refusals need no lease", "alone for longer than a lease, answered"},
	} {
		t.Run(c.scenario, func(t *testing.T) {
			server := mutant.BuildServer(t, bugs.Plant(t, c.mistake))
			// Go parallel only after the build, because parallel builds would each compile the shared packages again.
			t.Parallel()
			out, err := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^TestFaults$/^"+c.scenario+"$",
				"-faults.binary", server, "-faults.keep", t.TempDir()).CombinedOutput()
			if err == nil || !regexp.MustCompile(c.failure).Match(out) {
				t.Errorf("with the bug %q, the scenario does not fail with %q: %v\n%s", c.mistake, c.failure, err, out)
			}
		})
	}
}
