//go:build faults

package faults

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	verifier "meridian/cluster/audit/verify"
)

// losePower simulates a simultaneous power loss on all three machines under load. It records the servers' file writes
// with strace, kills them, and rebuilds their files: a random part of the unsynced writes is lost, and the last write
// may be torn. The region is restarted several times from each recording, with different writes lost.
func losePower(r *run) {
	variants := rounds(2, 8)
	lost := 0
	files := 0
	careful := r.region.nodes[0]
	careful.args = []string{"--set", "audit.sync=always"}
	r.syncsAlways = careful.member
	for range rounds(1, 10) {
		r.withFault("lose power", r.region.nodes, func() {
			r.load.history.hold(func() {
				r.region.stop(r.region.nodes...)
				for _, n := range r.region.nodes {
					r.must(copyFresh(n.DataDir, n.DataDir+".base"))
				}
				r.region.prefix = func(n *host) []string { return record(n.LogFile + ".record") }
				r.region.start(r.region.nodes...)
				r.region.prefix = nil
				r.region.waitReady(r.region.nodes...)
			})
			// Wait until a node signs its audit log again (a checkpoint), so that the log has both signed and unsigned
			// records of the load.
			n := oneOf(r, r.region.without(careful))
			signed := r.signedUses(n)
			r.retry(func() error { return checkEqual("a new checkpoint of "+n.ID, r.signedUses(n) > signed+100, true) })
			r.runLoadFor(r.between(200*time.Millisecond, time.Second))
			r.region.kill(r.region.nodes...)
			r.load.history.hold(func() {
				recordings := map[*host]map[string]*recording{}
				for _, n := range r.region.nodes {
					recordings[n] = r.recorded(n)
					r.must(copyFresh(n.DataDir, n.DataDir+".end"))
					for _, path := range stateFiles(n) {
						files++
						if f := recordings[n][path]; f.durable < len(f.changes) {
							lost++
						}
					}
				}
				for variant := range variants {
					for _, n := range r.region.nodes {
						r.must(copyFresh(n.DataDir+".base", n.DataDir))
						for _, path := range stateFiles(n) {
							r.must(recordings[n][path].rebuild(path, r.rand))
						}
						r.rebuildAuditLog(n, n.DataDir+".base", n.DataDir+".end", recordings[n])
					}
					r.region.start(r.region.nodes...)
					r.region.waitReady(r.region.nodes...)
					if variant < variants-1 {
						r.checkVariant()
					}
				}
			})
		})
		r.runLoadFor(time.Second)
	}
	r.addResult("files with writes lost", "%d of %d", lost, files)
}

// checkVariant checks the region after one simulated power loss, that is, one random choice of lost disk writes. It
// reads back the values that the test's clients wrote, and verifies them against the history of client operations. It
// then kills the servers to check their audit logs.
func (r *run) checkVariant() {
	r.Helper()
	// Keep these reads out of the shared history, because an unacknowledged write may survive one simulated power loss
	// and not the next.
	after := &history{began: r.load.history.began}
	r.readAll(after)
	ops := append(r.load.history.all(), after.all()...)
	for _, text := range verify(ops).violations {
		r.Error(text)
	}
	r.checkAuditLogs(ops)
}

// recorded returns the recorded changes to a node's files, by path.
func (r *run) recorded(n *host) map[string]*recording {
	r.Helper()
	log, err := os.Open(n.LogFile + ".record")
	r.must(err)
	defer log.Close()
	all, err := replay(log)
	r.must(err)
	for _, path := range stateFiles(n) {
		if all[path] == nil {
			r.Fatalf("nothing that %s wrote to %s was recorded", n.ID, path)
		}
	}
	return all
}

// wantRecordsLost checks that the simulated power loss removed at least one audit record. Otherwise the scenario would
// not have tested how lost records are reported.
func wantRecordsLost(r *run, _ *verifier.Result) {
	if r.missing == 0 {
		r.Error("no audit record was lost, want at least one")
	}
}

// copyFresh replaces a directory with a copy of its sibling.
func copyFresh(from, to string) error {
	if filepath.Dir(from) != filepath.Dir(to) {
		return errors.New("the directories are not siblings")
	}
	return errors.Join(os.RemoveAll(to), copyDir(from, to))
}
