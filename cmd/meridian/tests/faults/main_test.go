//go:build faults

// Package faults checks a region's consistency guarantees on real server processes. It runs three nodes with a proxy on
// every link, and 30 to 40 clients that write, read, encrypt and decrypt while a scenario injects faults.
// scenarios_test.go lists the scenarios, and docs/contributing/faults.md says how to run them.
//
// # Checks in every scenario
//
// The suite records every request, and verifies the history:
//
//   - No stale reads. Key descriptions serve as single-writer counters. A read returns a value between the last
//     acknowledged and the last started write, and never goes back on one node. No response has an index below an
//     acknowledged write or its node's earlier responses.
//   - Immediate effect. After a key's state or an alias changes, Encrypt on every node reflects the change or returns 503.
//   - Linearizable writes. Porcupine checks competing alias writes.
//   - Durability. After repair, every counter is read on every node.
//   - Complete audit logs. Every response to a known caller has records with the outcome that the client saw, except for
//     sampled rejections. Every started write has one outcome, and membership changes are recorded. "audit verify" passes
//     and accounts for every missing record.
//
// Unless -faults.safety is set, two time limits apply to each scenario that does not run concurrently with others:
//
//   - While a healthy majority is connected, no 30 seconds pass without an acknowledged write.
//   - Within 15 seconds after a fault is repaired, every running node reads and writes.
//
// A scenario fails if too few responses arrived during its faults, because it would then prove nothing.
// TestVerifyFindsViolations tests the checker of the history.
//
// # How faults are injected
//
//   - strace kills a command as it enters a system call on a given file. For backups, the kill points come from a trace
//     of the command. A full run uses every point, and -faults.short a sample.
//   - Slow links stretch each step of a membership change. The suite kills a node as soon as the leader logs the step.
//     A kill that comes too late is repeated.
//   - For a region in several sites, a second proxy on each link adds the distance, which no repair removes.
//   - The suite acts as a leader to produce uncommitted entries and late snapshots.
//   - TestClockSteps runs its nodes in one process, because a single process's clock cannot be stepped from outside.
package faults

import (
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"meridian/cmd/meridian/tests/harness"
)

// The flags of the suite.
var (
	short  = flag.Bool("faults.short", false, "few rounds of each scenario: minutes in all")
	safety = flag.Bool("faults.safety", false, "check only safety, and not the times and availability that depend on the machine's speed")
	share  = flag.Float64("faults.share", 1, "share of the rounds of the long form that are run")
	seed   = flag.Uint64("faults.seed", 0, "seed of the random choices; 0: a new one, which is printed")
	keep   = flag.String("faults.keep", filepath.Join(os.TempDir(), "meridian-faults"),
		"directory for histories and server logs of failed runs")
	results = flag.String("faults.results", "", "file to which the result of each scenario is appended, as a line of JSON")
)

func TestMain(m *testing.M) {
	flag.StringVar(&harness.Binary, "faults.binary", "", "the meridian binary; empty: built here")
	flag.Parse()
	if *seed == 0 {
		*seed = uint64(time.Now().UnixNano())
	}
	// The traced child of TestMigrationSyncs must create no files but those of its migration.
	if os.Getenv(movingIn) != "" {
		os.Exit(m.Run())
	}
	os.Exit(harness.Main(m))
}
