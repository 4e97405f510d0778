package api

import "meridian/cluster/node/clustertest/mutant"

// handoverMutants are deliberate bugs. TestPairMutants injects each one, and checks that the test named in its entry
// catches it. Each bug removes one rule of a handover, in which one region of a pair (the giver) transfers the
// ownership of its keys and users to the other (the taker).
var handoverMutants = []pairMutant{
	{
		"the giver starts alone", "TestHandoverNeedsAReadyPairAndBothRegions", isStuck,
		mutant.Edit{Path: "cluster/replicate", Old: "case isGiver && (theirs.ID", New: "case false && (theirs.ID"},
	},
	{
		"a handover ignores problems", "TestHandoverNeedsAReadyPairAndBothRegions", isStuck,
		mutant.Edit{Path: "cluster/replicate", Old: "there.Problems > 0", New: "there.Problems < 0"},
	},
	{
		"opposite handovers wait for each other", "TestOppositeHandoversEndEachOther", isStuck,
		mutant.Edit{Path: "store/pair", Old: " || theirs.To != ours.To", New: ""},
	},
	{
		"the giver accepts changes", "TestHandoverPausesOtherChanges", writeLost,
		mutant.Edit{Path: "store", Old: "case h.PausesChanges(), h.IsRunning()", New: "case h.IsRunning()"},
	},
	{
		"the giver creates objects", "TestHandoverPausesOtherChanges", writeLost,
		mutant.Edit{Path: "store", Old: "!isLocal && a.pair().GetHandover()", New: "false && a.pair().GetHandover()"},
	},
	{
		"the taker's error is final", "TestHandoverMovesTheNameAndEndsReplays", callFails,
		mutant.Edit{Path: "cluster/api/actions", Old: "() && pair.Handover.IsRunning()", New: "() && false"},
	},
	{
		"a purge ignores a handover", "TestNoKeyIsPurgedWhileItCannotBeUndeleted", erasedTooEarly,
		mutant.Edit{Path: "store", Old: "if a.pair().PostponesErasure", New: "if false && a.pair().PostponesErasure"},
	},
	{
		"a purge follows a handover at once", "TestNoKeyIsPurgedWhileItCannotBeUndeleted", erasedTooEarly,
		mutant.Edit{Path: "store/storepb", Old: " || nowMs < p.GetHeldUntilMs()", New: ""},
	},
	{
		"a deletion ignores a handover", "TestTakerFinishesADeletionThatFellDueDuringTheHandover", erasedTooEarly,
		mutant.Edit{Path: "store", Old: "isPostponed := ", New: "isPostponed := false && "},
	},
	{
		"the giver ignores the taker's problems", "TestProblemStopsAHandoverOnlyWhileItCanBeCancelled", writeLost,
		mutant.Edit{
			Path: "cluster/replicate",
			Old:  "hasProblem := taker.ProblemCount > uint64(len(taker.Problems)) ||",
			New:  "hasProblem := false &&",
		},
	},
	{
		"a batch passes an undelivered change", "TestBatchWaitsForAChangeThatWasMadeAfterTheDelivery", writeLost,
		mutant.Edit{Path: "store", Old: "return m.from == m.regionID() &&", New: "return false &&"},
	},
	{
		"the giver keeps the name", "TestHandoverMovesTheNameAndEndsReplays", writeReplayed,
		mutant.Edit{Path: "store", Old: "p.KeepsName = false", New: "p.KeepsName = true"},
	},
	{
		"the taker starts early", "TestTakerWaitsForTheEndOfATransfer", twoHomes,
		mutant.Edit{Path: "store/pair", Old: " || h.Id != r.Given", New: ""},
	},
	{
		"the taker lacks the name", "TestHandoverMovesTheNameAndEndsReplays", callFails,
		mutant.Edit{Path: "store/pair", Old: "p.KeepsName = true", New: "p.KeepsName = false"},
	},
	{
		"the taker ignores the giver's clock", "TestHandoverMovesTheNameAndEndsReplays", writeReplayed,
		mutant.Edit{Path: "store/pair", Old: "max(now, sentMs)", New: "now"},
	},
	{
		"the taker ignores a client's clock", "TestHandoverMovesTheNameAndEndsReplays", writeReplayed,
		mutant.Edit{Path: "cluster/replicate", Old: "r.Postdated = p.Postdated", New: ""},
	},
	{
		"the taker applies an authorized replay", "TestWriteThatWasAuthorizedBeforeAHandoverIsCheckedAgain", writeReplayed,
		mutant.Edit{Path: "store", Old: "isTakeover = !isGiver", New: "isTakeover = false"},
	},
	{
		"the taker forgets a rotation", "TestHandoverDeliversTheLastChangesFirst", isStuck,
		mutant.Edit{Path: "store", Old: "isUnfinished := len(k.NextVersion) > 0 ||", New: "isUnfinished :="},
	},
	{
		"a moving policy counts as missing", "TestBothRegionsServeAtEveryStepOfAHandover", callFails,
		mutant.Edit{Path: "store", Old: "isMoving := ", New: "isMoving := false && "},
	},
	{
		"a handover outlasts a takeover", "TestEitherRegionCanBeLostInEachPhaseOfAHandover", isStuck,
		mutant.Edit{
			Path: "store/pair",
			Old:  "if p.Handover.IsRunning() {\n\t\tendHandover(p, storepb.Handover_CANCELLED, now)\n\t}\n\tp.Handover = nil",
			New:  "",
		},
	},
	{
		"a cancellation comes too late", "TestOnlyTheGiverCancelsAndOnlyUntilItsFirstBatch", noHome,
		mutant.Edit{Path: "store/storepb", Old: " && h.Moved == 0", New: ""},
	},
	{
		"a key with a third region moves", "TestKeyWithAThirdRegionKeepsItsHome", replicaForgotten,
		mutant.Edit{Path: "store", Old: " || m.hasThirdRegion(old)", New: ""},
	},
}
