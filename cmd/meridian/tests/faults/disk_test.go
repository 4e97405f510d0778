//go:build faults

package faults

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"meridian/cluster/audit/auditlog"
)

// The system calls with which bbolt writes and syncs pages.
const (
	callWrite = "pwrite64"
	callSync  = "fdatasync"
)

// stateFiles returns the paths of a node's Raft log and state database.
func stateFiles(n *host) []string {
	return []string{filepath.Join(n.DataDir, "raft.db"), filepath.Join(n.DataDir, "state.db")}
}

// victim returns the leader if i is even, and otherwise a random follower.
func (r *run) victim(i int) *host {
	leader := r.region.leader()
	if i%2 == 0 {
		return leader
	}
	return r.region.without(leader)[r.rand.IntN(2)]
}

// slowDisk delays every sync of one node.
func slowDisk(r *run) {
	for i := range rounds(2, 20) {
		n := r.victim(i)
		delay := r.between(20*time.Millisecond, 200*time.Millisecond)
		var injected int
		// Calls to the slow node are allowed to fail, because a follower that cannot keep up gets no read lease.
		r.withFault("slow disk", []*host{n}, func() {
			t := r.trace(n, callSync, stateFiles(n), "-e", fmt.Sprintf("inject=%s:delay_exit=%d", callSync, delay.Microseconds()))
			r.runLoadFor(r.between(2*time.Second, 5*time.Second))
			t.detach()
			injected = t.injected()
		})
		if injected == 0 {
			r.Errorf("no sync of %s was delayed", n.ID)
		}
		r.runLoadFor(r.between(200*time.Millisecond, 2*time.Second))
	}
}

// hangDisk makes one node's syncs block forever. That node must exit, and the others must keep accepting writes.
func hangDisk(r *run) {
	const exitMessage = "storage_failed"
	var ended, resumed []time.Duration
	for i := range rounds(2, 20) {
		n := r.victim(i)
		others := r.region.without(n)
		r.withFault("hung disk", []*host{n}, func() {
			before := n.logged(exitMessage)
			began := time.Now()
			t := r.trace(n, callSync, stateFiles(n), "-e", "inject="+callSync+":delay_enter=600000000")
			writes := r.probeWrites(others)
			resumed = append(resumed, min(writes[0], writes[1]))
			// strace holds the thread whose sync it delays, so the server cannot finish exiting while strace runs.
			// Wait for the server to log its exit, and then kill strace.
			output := eventually(waitLimit, func() bool { return n.logged(exitMessage) > before || n.proc.dead() })
			took := time.Since(began)
			t.kill()
			if output && eventually(5*time.Second, func() bool { return !n.proc.Running() }) {
				ended = append(ended, took)
			} else {
				r.Errorf("%s keeps running although its disk hangs%s", n.ID, n.LogTail())
			}
			n.proc.kill()
			r.region.start(n)
			r.region.waitReady(n)
		})
		r.runLoadFor(r.between(200*time.Millisecond, 2*time.Second))
	}
	_, longest := spread(ended)
	r.addResult("process ended, longest", "%v", longest)
	_, longest = spread(resumed)
	r.addResult("writes resumed, longest", "%v", longest)
}

// failDisk fails a node's first write with EIO, then its second, and so on, and does the same for syncs. Each time, the
// node must exit. Finally it fails writes to the audit log, which the node must survive.
func failDisk(r *run) {
	steps := 12 // enough to cover several consecutive commits
	if *short {
		steps = 2
	}
	i := 0
	for _, call := range []string{callWrite, callSync} {
		for step := 1; step <= steps; step++ {
			for range rounds(1, 4) {
				n := r.victim(i)
				i++
				r.withFault(fmt.Sprintf("EIO at %s %d", call, step), []*host{n}, func() {
					t := r.trace(n, call, stateFiles(n), "-e", fmt.Sprintf("inject=%s:error=EIO:when=%d", call, step))
					select {
					case <-n.proc.Done():
						if ending := n.proc.ExitStatus(); !strings.HasPrefix(ending, "exit status") || ending == "exit status 0" {
							r.Errorf("%s ended with %s after EIO at %s %d, want a nonzero exit status%s",
								n.ID, ending, call, step, n.LogTail())
						}
					case <-time.After(20 * time.Second):
						r.Errorf("%s keeps running after EIO at %s %d; %d calls failed%s", n.ID, call, step, t.injected(), n.LogTail())
						n.proc.kill()
					}
					t.detach()
					r.region.start(n)
					r.region.waitReady(n)
				})
				r.runLoadFor(r.between(200*time.Millisecond, time.Second))
			}
		}
	}
	for i := range rounds(1, 8) {
		key := map[string]string{"KeyId": r.load.stable}
		r.failAuditLog(r.victim(i), auditlog.Uses, "GenerateDataKey", key)
		r.failAuditLog(r.victim(i+1), auditlog.Changes, "EnableKey", key)
	}
}
