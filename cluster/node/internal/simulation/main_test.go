// These tests make thousands of TLS handshakes, so they turn off the slower post-quantum key exchange. The tests of
// package node keep it on.
//go:debug tlsmlkem=0

package simulation

import (
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // A simulated region has a small heap and allocates quickly.
	m.Run()
}

// quickTests are the tests that always run. Together they cover joining, changes of address, keyring rotation, restore
// and recovery. The package's other tests run only when slow tests are enabled.
var quickTests = []string{
	"TestAllAddressesChangeOneByOne",
	"TestExpiredCAsAreReportedAndReplaced",
	"TestIdleNodeFindsDamage",
	"TestLeaderWithAnotherHeartbeatIsCutOff",
	"TestRecoverTakesAllThatTheSurvivorHas",
	"TestRecoverWhileTheOthersLiveBehindAPartition",
	"TestRecoveryKeyIsReplacedWhileAMemberIsAway",
	"TestRestoreFindsNodesThatJoinedAfterTheBackup",
	"TestRotationDuringABackup",
	"TestRulesForHolders",
	"TestStartDoesNotFoundBehindAPartition",
	"TestStartingNodeReportsWhatItWaitsFor",
	"TestWriteThatWasWrappedBeforeARotation",
}
