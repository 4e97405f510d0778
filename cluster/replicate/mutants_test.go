package replicate

import (
	"flag"
	"testing"

	"meridian/cluster/node/clustertest/mutant"
)

var tryMutants = flag.Bool("replicate.mutants", false, "show that the simulation catches each planted bug")

// mutants are deliberate bugs, each of which breaks one rule of replication. The field schedule names the test that
// must catch the bug, and the field violation is the message with which that test must fail.
var mutants = []struct {
	name, schedule, violation string
	random                    bool // the bug is also found by TestRandomSchedules
	edit                      mutant.Edit
}{
	{
		"a version is used before every region has it", "TestReplicaIsCutOffDuringRotation", ciphertextLost, true,
		mutant.Edit{Path: "cluster/replicate", Old: "{ return o.Report.GetComplete() }", New: "{ return true }"},
	},
	{
		"a switch ignores the revision", "TestRegionIsAddedBetweenAcknowledgementAndSwitch", ciphertextLost, true,
		mutant.Edit{Path: "store/replica", Old: " && r.Revision == revision", New: ""},
	},
	{
		"an older global change is applied", "TestMessagesAreReplayedAndReordered", disabledServes, true,
		mutant.Edit{Path: "store/replica", Old: "!IsLater(order, r.Order)",
			New: "order == nil || proto.Equal(order, r.Order)"},
	},
	{
		"older properties are applied", "TestMessagesAreReplayedAndReordered", stateGoesBack, true,
		mutant.Edit{Path: "store/replica", Old: "m.Revision < r.Revision && r.Author == m.From",
			New: "false && r == nil"},
	},
	{
		"a removal keeps the pending version", "TestRemovalAbandonsPendingVersion", removedGetsKey, true,
		mutant.Edit{Path: "store/replica", Old: "Others(r, region)\n\t\tk.NextVersion = nil", New: "Others(r, region)"},
	},
	{
		"a region returns without the revocations", "TestRevocationDuringOutageReachesReturningRegion", revokedReturns, true,
		mutant.Edit{Path: "cluster/replicate", Old: "returned || replica.IsBlocked(k.Replication)",
			New: "replica.IsBlocked(k.Replication)"},
	},
	{
		"a replica uses a version with the command that adds it", "TestRestoredReplicaStoresVersionBeforeUsingIt",
		ciphertextLost, false,
		mutant.Edit{Path: "store/replica", Old: "isComplete && m.UseVersions", New: "isComplete"},
	},
	{
		"the leader switches before its own nodes have the version", "TestLeaderWaitsForItsOwnSlowNode",
		ciphertextLost, false,
		mutant.Edit{Path: "cluster/replicate", Old: "s.cfg.Region.Propose(ctx, barrier)", New: "barrier, error(nil)"},
	},
	{
		"a retried version is acknowledged without a command", "TestAcknowledgementOfRetryWaitsForSlowNode",
		ciphertextLost, false,
		acknowledgeFromPreview,
	},
	{
		"a retried global change is acknowledged without a command", "TestAcknowledgementOfOrderWaitsForSlowNode",
		disabledServes, false,
		acknowledgeFromPreview,
	},
	{
		"a rejected key holds back its batch", "TestRejectedKeyHoldsBackNoOther", regionsDisagree, true,
		mutant.Edit{Path: "cluster/replicate", Old: "if len(batch) == 1 || !isRejected(err)",
			New: "if len(batch) > 0 || !isRejected(err)"},
	},
}

var acknowledgeFromPreview = mutant.Edit{
	Path: "cluster/replicate",
	Old:  "if err != nil || !changes && !(confirm && slices.ContainsFunc(reports, hasKey)) {",
	New: `if err != nil || !changes {
		for _, r := range slices.Clone(reports) {
			r.Final = hasKey(r) && r.Rejection == 0
			r.Complete = r.Final && len(r.MissingVersions) == 0
		}`,
}

// With the flag -replicate.mutants, TestMutants checks that the simulation catches each of the deliberate bugs. Without
// the flag, it only checks that each bug's edit still applies to the source.
func TestMutants(t *testing.T) {
	bugs := mutant.Set{}
	for _, m := range mutants {
		bugs[m.name] = []mutant.Edit{m.edit}
	}
	for _, m := range mutants {
		t.Run(m.name, func(t *testing.T) {
			mutant.Check(t, m.edit)
			if !*tryMutants {
				return
			}
			tests := []string{m.schedule}
			if m.random {
				tests = append(tests, "TestRandomSchedules")
			}
			mutant.RequireCaught(t, bugs.Plant(t, m.name), tests, m.violation, "-replicate.seeds", "200")
		})
	}
}
