package repo

import (
	"flag"
	"testing"

	"meridian/cluster/node/clustertest/mutant"
)

var tryMutants = flag.Bool("mutants", false, "show that a test fails for each planted bug")

// lifecycleMutants are deliberate bugs in code that no simulation covers, so each names the test that must catch it.
// That code handles the loss of a paired region, regions that replace a lost one, and the expiry of certificates and
// access keys. A bug's name describes the wrong behavior. In those names, the "survivor" is the region that has
// declared its partner lost and replaced it.
var lifecycleMutants = []struct {
	name      string
	dir, test string // the package directory and name of the test that must fail
	edit      mutant.Edit
}{
	{
		"a new partner ends a former name",
		"cmd/meridian/tests/e2e", "TestScripts/region_restored_survivor",
		mutant.Edit{
			Path: "cmd/meridian/internal/pairing",
			Old:  "r.status.KeepsName && former",
			New:  "false && former",
		},
	},
	{
		"any region may be the survivor",
		"cmd/meridian/tests/e2e", "TestScripts/region_restored_survivor",
		mutant.Edit{
			Path: "cmd/meridian/internal/pairing",
			Old:  "case rs.Here.IsSurvivor(), !rs.There.canSurvive():",
			New:  "case true:",
		},
	},
	{
		"a rejoin shows only one choice",
		"cmd/meridian/tests/e2e", "TestScripts/region_restored_survivor",
		mutant.Edit{Path: "cmd/meridian/internal/pairing", Old: "if isClear ||", New: "if isClear || true ||"},
	},
	{
		"a third region blocks the takeover",
		"cmd/meridian/tests/e2e", "TestScripts/region_third_ahead",
		mutant.Edit{
			Path: "cmd/meridian/internal/replicas",
			Old:  "case len(ahead)+len(removed) == 0:",
			New:  "case true:",
		},
	},
	{
		"a third region blocks the rejoin",
		"cmd/meridian/tests/e2e", "TestScripts/region_third_ahead",
		mutant.Edit{
			Path: "cmd/meridian/internal/command/region",
			Old:  "len(result.Unfinished) == 0 ||",
			New:  "true ||",
		},
	},
	{
		"a removed replica follows again",
		"cmd/meridian/tests/e2e", "TestScripts/region_third_ahead",
		mutant.Edit{
			Path: "cmd/meridian/internal/replicas",
			Old:  "&& !there.MultiRegion.Has(region) {\n\t\td.home",
			New:  "&& false {\n\t\td.home",
		},
	},
	{
		"former hosts keep their access keys",
		"cmd/meridian/tests/e2e", "TestScripts/region_takeover",
		mutant.Edit{
			Path: "cmd/meridian/internal/command/region",
			Old:  "if !p.There.WasRebuilt() {",
			New:  "if true {",
		},
	},
	{
		"operate covers every action",
		"cluster/api", "TestGrantCoversTheReadsOfATakeover",
		mutant.Edit{
			Path: "cluster/api/actions",
			Old:  "return isRead && c.Identity",
			New:  "return (isRead || true) && c.Identity",
		},
	},
	{
		"a stored ARN ends with its region",
		"cluster/api", "TestStoredARNsOutliveTheirRegion",
		mutant.Edit{Path: "cluster/api/actions", Old: "ciphertextKey.Replication == nil", New: "true"},
	},
	{
		"the end of a CA is not announced",
		"cluster/node/internal/simulation", "TestExpiredCAsAreReportedAndReplaced",
		mutant.Edit{Path: "cluster/node/internal/certs", Old: ", CAEnd: a.NotAfter()", New: ""},
	},
	{
		"the end of a bridge is not announced",
		"cluster/membership/authority", "TestBridgeEndsWhenTheNextOldRootStopsWorking",
		mutant.Edit{
			Path: "cluster/membership/authority",
			Old:  "end = Earlier(end, cert.NotAfter)\n\t\tprevious",
			New:  "previous",
		},
	},
	{
		"short-lived access keys are announced",
		"store", "TestAccessKeyExpiriesCoverUsableLongLivedKeys",
		mutant.Edit{Path: "store", Old: "k.CreatedMs+lifetime.Milliseconds()", New: "k.CreatedMs"},
	},
	{
		"each status reads all access keys",
		"cluster", "TestAccessKeyExpiriesAreReadAtABoundedRate",
		mutant.Edit{Path: "cluster", Old: " || bootTime < c.nextRead", New: ""},
	},
	{
		"status announces an expiry late",
		"cmd/meridian/internal/regionstatus", "TestEachKindOfExpiryTakesOneLineAndLeavesTheRegionHealthy",
		mutant.Edit{
			Path: "cmd/meridian/internal/regionstatus",
			Old:  "<= protocol.ExpiryNotice",
			New:  "<= protocol.ExpiryNotice/2",
		},
	},
	{
		"each command accepts an expired certificate",
		"cmd/meridian/internal/command", "TestOnlyRepairsOnTheHostAcceptItsExpiredCertificate",
		mutant.Edit{
			Path: "cmd/meridian/internal/cli",
			Old:  "return slices.Contains(paths, c.CommandPath())",
			New:  "return true || slices.Contains(paths, c.CommandPath())",
		},
	},
	{
		"an expired certificate stops a failover",
		"cluster/api/client", "TestAnExpiredCertificateFailsOver",
		mutant.Edit{Path: "cluster/api/client", Old: "if isCertificateExpired(err) {", New: "if false {"},
	},
	{
		"a survivor cannot undelete a key with a third region",
		"cluster/api", "TestSurvivorUndeletesAKeyWithAThirdRegion",
		mutant.Edit{Path: "store/softdelete.go", Old: "isSurvivor := ", New: "isSurvivor := false && "},
	},
	{
		"a kept rotation waits for a region that has it",
		"cluster/api", "TestRejoinKeepsARotationWithoutWaitingForAThirdRegionThatHasIt",
		mutant.Edit{Path: "store", Old: "case s.mayLackPrimary(k, share):", New: "case true:"},
	},
	{
		"a restored survivor drops material unasked",
		"cluster/api", "TestRejoinNeedsConsentForMaterialThatHadExpiredInARestoredSurvivor",
		mutant.Edit{
			Path: "cluster/replicate",
			Old:  "case rejectsMaterial &&",
			New:  "case false && rejectsMaterial &&",
		},
	},
	{
		"a lost key's revocation is not sent",
		"cluster/api", "TestRevocationOfAKeyThatARestoreHasLostOutlastsAnUnpair",
		mutant.Edit{Path: "store", Old: "hasOwnRevocation := ", New: "hasOwnRevocation := false && "},
	},
	{
		"the deletion of a promoted copy stays local",
		"cluster/api", "TestDeletionOfAPromotedCopyReachesTheReturningRegion",
		mutant.Edit{Path: "store", Old: "isOwnDeletion := ", New: "isOwnDeletion := false && "},
	},
	{
		"an unpair undoes a later change",
		"cluster/api", "TestStateChangesDoNotDependOnTheProgressOfAnUnpair",
		mutant.Edit{Path: "store", Old: "a.featureLevel() < earlyReleaseLevel", New: "true"},
	},
	{
		"a restore from before the pairing keeps a low level",
		"store", "TestRestoreFromBeforeThePairingRaisesTheLevel",
		mutant.Edit{Path: "store", Old: "{Level: FloorLevel}", New: "{Level: PairLevel}"},
	},
}

// Each entry of lifecycleMutants is a source edit that introduces a bug. With -mutants, the entry's test must fail with
// that edit. Without the flag, this test only checks that each edit still applies to the source.
func TestLifecycleMutants(t *testing.T) {
	bugs := mutant.Set{}
	for _, m := range lifecycleMutants {
		bugs[m.name] = []mutant.Edit{m.edit}
	}
	for _, m := range lifecycleMutants {
		t.Run(m.name, func(t *testing.T) {
			mutant.Check(t, m.edit)
			if *tryMutants {
				mutant.RequireFailure(t, bugs.Plant(t, m.name), m.dir, m.test)
			}
		})
	}
}
