package api

import (
	"testing"

	"meridian/cluster/node/clustertest/mutant"
)

// oneNameMutants lists bugs to plant in the product's source. Two paired regions can share one DNS name, so that
// clients keep their settings after a failover. Each bug breaks a rule that this depends on, and must make the named
// test fail.
var oneNameMutants = []struct {
	name, test string
	edit       mutant.Edit
}{
	{
		"a survivor loses the name in an unpair", "TestSurvivorKeepsThePartnersName",
		mutant.Edit{Path: "store/pair", Old: "|| p.KeepsPartnerName() && !next.IsSuspended()", New: ""},
	},
	{
		"a disable needs a takeover", "TestDisableIsAcceptedUnderEitherName",
		mutant.Edit{Path: "cluster/api/actions", Old: "case c.onlyDisables() && ", New: "case false && "},
	},
	{
		"a response has the serving region's ARNs", "TestResponsesUseTheARNsThatTheRequestUsed",
		mutant.Edit{Path: "cluster/api/actions", Old: "return PartnerNaming(c.namedPartner)", New: "return c.ownNaming()"},
	},
	{
		"a write that names no region can be replayed", "TestTakeoverEndsReplays",
		mutant.Edit{Path: "cluster/api/actions", Old: "return c.checkNotReplayed(v)", New: "return nil"},
	},
	{
		"a policy keeps the partner's ARNs", "TestPolicyThatNamesThePartnerHoldsInBothRegions",
		mutant.Edit{Path: "cluster/api/actions", Old: "if pair == nil || isLocal {", New: "if true {"},
	},
	{
		"a lost region passes the load balancer's check", "TestLoadBalancerGetsOnlyRegionsThatServeThePair",
		mutant.Edit{Path: "cluster/api", Old: "p.GetState() == storepb.Pair_ACTIVE ||", New: "p.GetState() != storepb.Pair_NONE ||"},
	},
	{
		"a rebuilt region keeps its new default key", "TestRebuiltRegionGetsItsDefaultKeyBack",
		mutant.Edit{Path: "cluster/api/actions/replicas", Old: "change.DefaultKey = id[:]", New: "_ = id"},
	},
	{
		"a pair is ready without the AWS API", "TestPairIsReadyOnlyIfEitherRegionCanReplaceTheOther",
		mutant.Edit{Path: "cluster/replicate", Old: "servesAWS && lacking", New: "!servesAWS && lacking"},
	},
	{
		"an untrusted partner counts as an older one", "TestRegionStoresThePartnersFeatureLevel",
		mutant.Edit{Path: "cluster/replicate", Old: "_, errAsk = s.callPartner(ctx, pairCall{})", New: "errAsk = nil"},
	},
}

// TestOneNameMutants checks that each bug in oneNameMutants can still be planted, that is, the source still has the
// text that it replaces. With -pair.mutants, it also builds the code with each bug, and requires that the named test
// fails.
func TestOneNameMutants(t *testing.T) {
	for _, m := range oneNameMutants {
		t.Run(m.name, func(t *testing.T) {
			mutant.Check(t, m.edit)
			if *tryPairMutants {
				mutant.RequireCaught(t, pairBugs().Plant(t, m.name), []string{m.test}, "--- FAIL")
			}
		})
	}
}
