package api

import (
	"flag"
	"slices"
	"testing"

	"meridian/cluster/node/clustertest/mutant"
)

var tryPairMutants = flag.Bool("pair.mutants", false, "show that the simulation of pairs catches each planted bug")

// pairMutant is a deliberate bug that disables one rule of the product. The field schedule names the test that must
// catch the bug. The field violation names the invariant that this test must report as broken.
type pairMutant struct {
	name, schedule string
	violation      violation
	edit           mutant.Edit
}

// pairMutants are bugs that two tests must each catch: the test that the entry names, and TestRandomPairSchedules.
var pairMutants = []pairMutant{
	{
		"a rejoin drops the versions of the returning region", "TestRejoinMergesTwoRegionsThatHaveTakenOver", isStuck,
		mutant.Edit{Path: "store", Old: "= s.mergeVersions(k, share)", New: "= true\nisReplaced = false"},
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
		mutant.Edit{Path: "cluster/protocol", Old: "b.Pending.Total() == 0 && b.Problems", New: "b.Problems"},
	},
	{
		"a rejoin never ends", "TestRegionRejoinsWithItsDataFromBackupOrEmpty", isStuck,
		mutant.Edit{Path: "store/pair", Old: "(isFree || isPartner)", New: "isPartner && p.State == storepb.Pair_LOST"},
	},
	{
		"a region purges on its own timer", "TestFollowerHoldsKeyThatItsHomeHasUndeleted", keptKeyPurged,
		mutant.Edit{Path: "store", Old: "isAlone || !p.MayShare(k.Pairing)", New: "isAlone || true"},
	},
}

// rarePairMutants are bugs that show only after rare events, so TestRandomPairSchedules may miss them. Each must be
// caught only by the test that its entry names.
var rarePairMutants = []pairMutant{
	{
		"the follower ignores its home's copy", "TestFollowerHoldsKeyThatItsHomeHasUndeleted", keptKeyPurged,
		mutant.Edit{Path: "cluster/replicate", Old: "isKeptAtHome := ", New: "isKeptAtHome := false && "},
	},
	{
		"the follower purges first", "TestFollowerPurgesOnlyAfterItsHome", purgedAlone,
		mutant.Edit{Path: "cluster/replicate", Old: "return o.Report.Final\n", New: "return true\n"},
	},
	{
		"a pending change holds no purge", "TestHomeHoldsKeyUntilItsDeletionIsDelivered", purgedAlone,
		mutant.Edit{Path: "cluster/replicate", Old: "if isDelivered &&", New: "if isDelivered ||"},
	},
	{
		"a purge ignores the partner's state", "TestHomeHoldsKeyUnlessItsPartnerIsActive", purgedAlone,
		mutant.Edit{Path: "cluster/replicate", Old: " || !areInStep(p, x.report)", New: ""},
	},
	{
		"a survivor purges immediately", "TestSurvivorPurgesThreeDaysAfterItsTakeover", purgedAlone,
		mutant.Edit{Path: "store", Old: ">= UndeleteWindow", New: ">= 0"},
	},
	{
		"a survivor purges while it merges", "TestSurvivorDoesNotPurgeWhileItMerges", purgedAlone,
		mutant.Edit{Path: "store", Old: "== storepb.Pair_SURVIVOR && now.Sub", New: "> storepb.Pair_ACTIVE && now.Sub"},
	},
	{
		"held keys block the others", "TestNeitherHeldKeysNorPendingChangesDelayOtherPurges", isStuck,
		mutant.Edit{Path: "cluster/node/jobs", Old: "now, math.MaxInt)", New: "now, min(BatchSize, math.MaxInt))"},
	},
	{
		"a lost region's deletion disables a kept key", "TestLostRegionHoldsKeyThatTheSurvivorHasKept", keptKeyDeleted,
		mutant.Edit{Path: "store", Old: "pair.Revocations{{Region: d.region.Region}}", New: "nil"},
	},
	{
		"an undelete misses a restored copy", "TestHomeUndeletesCopyThatARestoreHasDeleted", keptKeyPurged,
		mutant.Edit{Path: "store", Old: "s.awaitHome(crypto.KeyID(item.Name))", New: ""},
	},
	{
		"a rejoin deletes a live key", "TestRejoinNeedsConsentToDeleteAKeyThatIsNotPendingDeletion", rejoinErases,
		mutant.Edit{Path: "cluster/replicate", Old: "case !pair.IsKept(c):", New: "case true:"},
	},
	{
		"a rejoin shortens the life of material", "TestRejoinNeedsConsentToShortenTheLifeOfMaterial", rejoinErases,
		mutant.Edit{Path: "store/pair", Old: "return theirs.end() >", New: "return !ours.Exists && theirs.end() >"},
	},
	{
		"the merge relies on the review", "TestMergeWaitsAtAKeyThatWasPurgedAfterTheReview", rejoinErases,
		mutant.Edit{Path: "store/pair", Old: "next.KeepsKeys = c.KeepKeys", New: ""},
	},
	{
		"a survivor deletes during a rejoin", "TestSurvivorPostponesADeletionAtEachStepOfARejoin", rejoinErases,
		mutant.Edit{Path: "store", Old: "&& !isConverting {", New: "|| isConverting {"},
	},
	{
		"a returning region cancels too late", "TestReturningRegionRejectsACancellationThatTheMergeCouldMiss", keptKeyDeleted,
		mutant.Edit{Path: "store", Old: "a.requireNotReturning(k.Pairing.GetLocal())", New: "nil"},
	},
	{
		"a copied key repeats its deletion", "TestRejoinDoesNotRepeatTheDeletionOfAKeyThatItCopies", keptKeyDeleted,
		mutant.Edit{Path: "store", Old: "if repeatsDeletion &&", New: "if false && repeatsDeletion &&"},
	},
	{
		"versions of a deleted copy go unnoticed", "TestVersionsOfACopyThatWasDeletedDuringTheRejoinAreReported", ciphertextLost,
		mutant.Edit{Path: "store", Old: "plan.Extra > 0 &&", New: "false &&"},
	},
	{
		"a restored region records nothing", "TestRejoinKeepsRevocationsMadeAfterARestoreFromBeforeThePairing", revokedServes,
		mutant.Edit{Path: "store", Old: "return restored != 0 &&", New: "return false &&"},
	},
	{
		"an unpair ends the takeover", "TestSurvivorThatHasUnpairedStillReportsItsTakeover", revokedServes,
		mutant.Edit{Path: "store", Old: "a.featureLevel() >= fenceLevel", New: "false"},
	},
	{
		"a new access key does not wait", "TestAccessKeyIsNeverInForceBeforeAnEarlierRevocationOfAKey", neverAllowed,
		mutant.Edit{Path: "cluster/access", Old: " && !p.HoldsAccessKey(k)", New: ""},
	},
	{
		"a rejoin forgets a replica", "TestRejoinKeepsReplicaThatTheSurvivorNeverKnew", replicaForgotten,
		mutant.Edit{Path: "store", Old: "s.mergeRegions(k, share)", New: ""},
	},
	{
		"a rejoin adds a removed replica", "TestRejoinAddsNoReplicaThatWasRemoved", removedReturns,
		mutant.Edit{Path: "store", Old: "r.RemovedRegions = removed", New: ""},
	},
	{
		"a survivor follows no third region", "TestSurvivorGetsTheVersionsOfAThirdRegionThatIsAhead", isStuck,
		mutant.Edit{Path: "store", Old: "return isThird &&", New: "return false && isThird &&"},
	},
}

// With -pair.mutants, this test plants each bug in the product's source, and requires that the pair simulation catches
// it. Without the flag, it only checks that each edit still applies to the source.
func TestPairMutants(t *testing.T) {
	for i, m := range slices.Concat(pairMutants, rarePairMutants, handoverMutants) {
		t.Run(m.name, func(t *testing.T) {
			mutant.Check(t, m.edit)
			if !*tryPairMutants {
				return
			}
			bug := pairBugs().Plant(t, m.name)
			mutant.RequireCaught(t, bug, []string{m.schedule}, string(m.violation))
			if i < len(pairMutants) {
				// Accept any violation here, because a random run may break a different invariant first.
				mutant.RequireCaught(t, bug, []string{"TestRandomPairSchedules"}, anyViolation, "-pair.seeds", "100")
			}
		})
	}
}

// pairBugs returns all the bugs that this package plants.
func pairBugs() mutant.Set {
	bugs := mutant.Set{}
	for _, m := range slices.Concat(pairMutants, rarePairMutants, handoverMutants) {
		bugs[m.name] = []mutant.Edit{m.edit}
	}
	for _, m := range oneNameMutants {
		bugs[m.name] = []mutant.Edit{m.edit}
	}
	return bugs
}
