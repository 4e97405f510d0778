//go:build faults

package keyring

import (
	"flag"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"meridian/cluster/node/clustertest/mutant"
)

var tryMutants = flag.Bool("keyring.mutants", false, "run TestMutants")

// TestMutants checks that this suite can detect bugs in the keyring's rotation. Each case builds a server with one
// deliberate bug, and runs a test against it. A case has the bug's name, the test, a regular expression that the
// test's failure must match, and the source edits that introduce the bug.
func TestMutants(t *testing.T) {
	if !*tryMutants {
		t.Skip("builds two more servers: pass -keyring.mutants")
	}
	const dir = "cluster/keys/custody"
	const skipAccessKeys = " && s.Binding.Purpose != crypto.PurposeAccessKey {"
	for _, c := range []struct {
		bug, test, failure string
		edits              []mutant.Edit
	}{
		{
			"access-keys-are-not-rewrapped", "TestFeaturesAcrossRotation", "an earlier access key does not work",
			[]mutant.Edit{
				{Path: dir, Old: "&& epoch < r.current {", New: "&& epoch < r.current" + skipAccessKeys},
				{Path: dir, Old: "if s.Epoch() >= r.oldest {", New: "if s.Epoch() >= r.oldest" + skipAccessKeys},
			},
		},
		{
			"node-keys-are-replaced-once", "TestErasure", `after the rotation, the destroyed key is recovered .*"node/`,
			[]mutant.Edit{{
				Path: dir,
				Old:  "d.requireNewNodeKeys(storepb.KeyringRotation_REPLACE_NODE_KEYS_AGAIN)",
				New:  "d.Content.Rotation.Step = storepb.KeyringRotation_REPLACE_NODE_KEYS_AGAIN",
			}},
		},
	} {
		t.Run(c.bug, func(t *testing.T) {
			server := mutant.BuildServer(t, mutant.Set{c.bug: c.edits}.Plant(t, c.bug))
			test := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^"+c.test+"$", "-keyring.binary", server)
			out, err := test.CombinedOutput()
			if err == nil || !regexp.MustCompile(c.failure).Match(out) {
				t.Errorf("%s does not fail with %q: %v\n%s", c.test, c.failure, err, out)
			}
		})
	}
}
