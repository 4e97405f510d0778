package api

import (
	"flag"
	"testing"

	"meridian/cluster/clustertest/mutant"
)

var tryPairMutants = flag.Bool("pair.mutants", false, "show that the simulation of pairs catches each planted bug")

// pairMutants each remove one rule. Their schedule, and the random ones, must then break the given invariant.
var pairMutants = []struct {
	name, schedule string
	violation      violation
	edit           mutant.Edit
}{
	{
		"a rejoin drops the versions of the returning region", "TestRejoinMergesTwoRegionsThatHaveTakenOver", ciphertextLost,
		mutant.Edit{Path: "store", Old: "k.Origin != originExternal && !s.takeVersions(k, share) ||", New: ""},
	},
	{
		"a rejoin ignores a cancellation", "TestRejoinCancelsDeletionThatTheReturningRegionHasCancelled", keptKeyDeleted,
		mutant.Edit{Path: "store/pair", Old: "isCancelled := !theirs", New: "isCancelled := false && !theirs"},
	},
	{
		"a rejoin keeps a replaced version", "TestRejoinDoesNotEncryptWithAReplacedVersion", replacedEncrypts,
		mutant.Edit{Path: "store/pair", Old: "return isNew || theirs.CreatedMs > ours.CreatedMs", New: "return false"},
	},
	{
		"the follower deletes a key on its own", "TestFollowerDeletesKeyOnlyWhenItsHomeHas", ciphertextLost,
		mutant.Edit{Path: "store/pair", Old: "return k.Pairing.IsPaired() && !replica", New: "return false && !replica"},
	},
	{
		"an enable lifts revocations that it has not seen", "TestEnableLiftsOnlyTheRevocationsThatItHasSeen", revokedServes,
		mutant.Edit{
			Path: "store/pair",
			Old:  "merged[i].LiftedMs = max(merged[i].LiftedMs, r.LiftedMs)",
			New:  "if merged[0].LiftedMs+r.LiftedMs > 0 { for _, m := range merged { m.LiftedMs = m.MadeMs } }",
		},
	},
	{
		"an older request is applied", "TestReplayedRequestsOfThePartnerChangeNothing", neverAllowed,
		mutant.Edit{Path: "store/pair", Old: "p.GetReceivedAsOf()) < 0", New: "p.GetReceivedAsOf()) < -1"},
	},
	{
		"a user is served during a transfer", "TestAllowIsNeverInForceBeforeAnEarlierDeny", neverAllowed,
		mutant.Edit{Path: "store", Old: "if !p.GetCatchingUp() || u.Pairing", New: "if true || u.Pairing"},
	},
	{
		"status ignores pending changes", "TestStatusIsNotReadyWhileChangesArePending", regionsDisagree,
		mutant.Edit{Path: "cluster/api/protocol", Old: "b.Pending.Total() == 0 && b.Problems", New: "b.Problems"},
	},
	{
		"a rejoin never ends", "TestRegionRejoinsWithItsDataFromBackupOrEmpty", isStuck,
		mutant.Edit{Path: "store/pair", Old: "(isFree || isPartner)", New: "isPartner && p.State == storepb.Pair_LOST"},
	},
}

// TestPairMutants shows, with -pair.mutants, that the simulation catches each bug. Without the flag it only checks that
// each can still be planted.
func TestPairMutants(t *testing.T) {
	for _, m := range pairMutants {
		t.Run(m.name, func(t *testing.T) {
			overlay := mutant.Overlay(t, []mutant.Edit{m.edit})
			if *tryPairMutants {
				mutant.RequireCaught(t, overlay, []string{m.schedule}, string(m.violation))
				// A random schedule may break another invariant first.
				mutant.RequireCaught(t, overlay, []string{"TestRandomPairSchedules"}, anyViolation, "-pair.seeds", "100")
			}
		})
	}
}
