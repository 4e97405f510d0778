package simulation

import (
	"flag"
	"regexp"
	"testing"

	"meridian/cluster/node/clustertest/mutant"
)

var tryMutants = flag.Bool("simulation.mutants", false, "run a schedule with each mistake of TestMutants")

// catches maps the name of each planted bug in mutant.Members to the test that must fail with that bug, and to a
// pattern for the failure message.
var catches = map[string]struct{ test, failure string }{
	"no barrier":                    {"TestLeaderNeedsAMajorityWithoutTheNewcomer", "answers without an acknowledged write"},
	"a vote is left":                {"TestNoSecondVoteInAForgottenTerm", "has two leaders"},
	"no step":                       {"TestForgottenTermIsNotUsedAgain", "has two leaders"},
	"no memory":                     {"TestWitnessStartsLast", "answers without an acknowledged write"},
	"any log gets a vote":           {"TestWitnessRespondsAndDies", "answers without an acknowledged write"},
	"a restart forgives":            {"TestWitnessRespondsAndDies", "answers without an acknowledged write"},
	"old runs object":               {"TestHundredRestartsOnAFullDisk", "never: n. serves"},
	"the start is not raised":       {"TestOldDiskCatchesUpUnderALeader", "never: n. serves"},
	"all voters have to be up":      {"TestTwoQuickRestarts", "never: n. serves"},
	"the log is remembered":         {"TestOverwrittenEntriesAreNotMistakenForARollback", "never: n. serves"},
	"copies are let in":             {"TestCopies/follower,_0", "never: the copy ends"},
	"any address is let in":         {"TestMovedNodeWaitsUntilItIsReached", "an address that nobody calls"},
	"an unheard leader stays":       {"TestUnreachableLeader", "never: a leader"},
	"members of the log count":      {"TestOverwrittenConfigurationIsForgotten", "never: n. serves"},
	"removed with its lease":        {"TestRemovedWhileCutOff", "answers without an acknowledged write"},
	"two voters":                    {"TestRegionOfOneIsJoined", "never: n1 serves"},
	"one voter vouches for a move":  {"TestCopyBehindAPartition", "answers without an acknowledged write|the copy has taken part"},
	"dates count":                   {"TestAllHostsOffFor100Days", "never: a fresh"},
	"once alone, always alone":      {"TestFirstNodeGoesBack/a_non", "answers without an acknowledged write|never: it ends"},
	"forks go unseen":               {"TestAbandonedWitness/stopped16", "answers without an acknowledged write|never: the witness ends"},
	"healing takes too long":        {"TestLeaderGoesBackWithinOneRun", "answers without an acknowledged write"},
	"identities are not compared":   {"TestRecoverWhileTheOthersLive", "disturb each other|never: n. tells of"},
	"no reprieve":                   {"TestRestoreAfterACancelledDeletion", "answers without an acknowledged write|due .*; told"},
	"the survivor's log is dropped": {"TestRecoverTakesAll", "answers without an acknowledged write"},
	"the list is not kept up":       {"TestRestoreByTheList", "enabled again:"},
	"silent peers are empty":        {"TestStartDoesNotFoundBehindAPartition", "two regions exist"},
	"serves while forming":          {"TestStartDoesNotServeBeforeAllHaveJoined", "a region has served too early"},
	"lists are not compared":        {"TestStartWithDifferentLists", "two regions exist"},
	"every snapshot is installed":   {"TestSnapshotBelowWhatWasAcknowledged/in_the_log", "log ends before the state"},

	"leases grow with the heartbeat": {"TestLeaderWithAnotherHeartbeatIsCutOff", "answers without an acknowledged write"},
	"a leader assumes its own lease": {"TestLeaderWithAnotherHeartbeatIsCutOff", "answers without an acknowledged write"},
	"recover assumes its own lease":  {"TestRecoverWaitsForTheLeaseOfAnotherHeartbeat", "before the lost leader's lease"},
	"a late campaign is not awaited": {"TestNewestLogLeadsDespiteALongerHeartbeat", "answers without an acknowledged write"},
}

// TestMutants plants each known bug, and checks that its test fails. Without -simulation.mutants, it checks only that
// the bugs' edits still match the source.
func TestMutants(t *testing.T) {
	for name, edits := range mutant.Members {
		t.Run(name, func(t *testing.T) {
			mutant.Check(t, edits...)
			by := catches[name]
			if by.test == "" {
				t.Fatal("no schedule is named for it")
			}
			if !*tryMutants {
				return
			}
			bug := mutant.Members.Plant(t, name)
			out, err := bug.Go(t, "test", "-vet=off", "-run", by.test, ".").CombinedOutput()
			if err == nil || !regexp.MustCompile(by.failure).Match(out) {
				t.Errorf("%s does not fail with %q: %v\n%s", by.test, by.failure, err, out)
			}
		})
	}
}
