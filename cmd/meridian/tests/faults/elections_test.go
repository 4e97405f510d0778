//go:build faults && upgrade

package faults

import (
	"flag"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cmd/meridian/tests/harness"
)

var electionsTime = flag.Duration("elections.time", 10*time.Minute, "how long TestElectionsOnABusyMachine writes")

// Two regions take writes at the same time, while a busy loop runs on each core. The region that runs this build must
// have no more elections than the one that runs an earlier release.
func TestElectionsOnABusyMachine(t *testing.T) {
	if *earlier == "" {
		t.Fatal("-upgrade.from has to name the binary of an earlier release")
	}
	var finished atomic.Bool
	var loops sync.WaitGroup
	defer loops.Wait()
	defer finished.Store(true)
	cores := runtime.GOMAXPROCS(0)
	// The busy loops should compete with the servers, but must not starve the clients in this process.
	runtime.GOMAXPROCS(2 * cores)
	defer runtime.GOMAXPROCS(cores)
	for range cores {
		loops.Go(func() {
			for !finished.Load() {
			}
		})
	}

	var before, now int
	var regions sync.WaitGroup
	regions.Go(func() { t.Run("earlier", func(t *testing.T) { before = countElections(t, *earlier) }) })
	regions.Go(func() { t.Run("this", func(t *testing.T) { now = countElections(t, harness.Binary) }) })
	regions.Wait()
	t.Logf("elections in %v: %d with the earlier release, %d with this build", *electionsTime, before, now)
	if now > before {
		t.Errorf("this build had %d elections, want at most the earlier release's %d", now, before)
	}
}

// countElections runs a region of the given build under a write load, and returns by how much its Raft term rose.
func countElections(t *testing.T, build string) (elections int) {
	scenario{
		name: "busy machine", fault: "none", pass: "no more elections than with the earlier release",
		load: sizes{writers: 8}, untimed: true,
		prepare: func(r *run) { r.install(build, r.region.nodes...) },
		run: func(r *run) {
			first := r.term()
			r.runLoadFor(*electionsTime)
			elections = r.term() - first
		},
	}.start(t)
	return elections
}

// term returns the leader's term.
func (r *run) term() int {
	var term float64
	known := false
	if !eventually(waitLimit, func() bool {
		term, known = r.region.leader().metric("meridian_raft_term")
		return known
	}) {
		r.Fatal("the leader does not report its term")
	}
	return int(term)
}
