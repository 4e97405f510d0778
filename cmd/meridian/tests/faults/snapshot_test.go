//go:build faults

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

// snapshotSettings make a node take Raft snapshots often, and keep only a short log after each.
var snapshotSettings = []string{"raft.snapshot_threshold=150", "raft.snapshot_interval=1s", "raft.snapshot_max_age=1h",
	"raft.trailing_logs=100"}

// snapshotStep is a system call with which a follower installs a snapshot. Either file or text identifies the call.
type snapshotStep struct {
	call string
	file string // the call's path within the data directory
	text string // a part of the call's line in the trace, for paths in the snapshot's directory, whose name varies
	skip int    // the number of earlier calls with that text
}

// snapshotSteps lists the steps in order. The follower is killed as it enters one of them.
var snapshotSteps = []snapshotStep{
	{call: "mkdirat", text: `.tmp"`},                 // create the snapshot's directory
	{call: "fsync", text: ".tmp/state.bin"},          // sync its data
	{call: "fsync", text: ".tmp/meta.json", skip: 1}, // sync its final metadata
	{call: "renameat", text: `.tmp"`},                // give the directory its final name
	{call: "fsync", file: "snapshots"},               // sync the rename
	{call: "fsync", file: "state.db.new"},
	{call: "renameat", file: "state.db.new"},
	{call: "fsync", file: "."},
	{call: "fsync", file: "state.db"}, // grow the new state file
}

// A follower logs these messages for each snapshot from its leader. If it is killed between the two, its next start
// installs the snapshot without the second message.
const (
	receivedMessage  = "copied to local snapshot"
	installedMessage = "Installed remote snapshot"
)

// lagBehind makes a follower fall so far behind that it needs a snapshot, and kills it while it installs the snapshot.
// A long test run kills it at each of snapshotSteps, and a short run only at some.
func lagBehind(r *run) {
	received := 0
	killed := map[int]bool{}
	first := r.rand.IntN(len(snapshotSteps))
	steps := rounds(2, 45)
	for i := range steps {
		step := (first + 3*i + i/3) % len(snapshotSteps)
		// Try up to ten times, because the call can return before the kill, and the state file may not need to grow.
		for attempt := 0; attempt == 0 || attempt < 10 && !killed[step]; attempt++ {
			wasKilled, snapshots := r.lagOnce(step)
			received += snapshots
			killed[step] = killed[step] || wasKilled
			r.runLoadFor(r.between(200*time.Millisecond, time.Second))
		}
		if !killed[step] {
			r.Errorf("no follower was killed at step %d of a snapshot, %+v", step, snapshotSteps[step])
		}
	}
	r.addResult("snapshots received", "%d", received)
	r.addResult("steps killed at", "%d of %d", len(killed), len(snapshotSteps))
	if received == 0 {
		r.Error("no follower received a snapshot")
	}
	if steps >= len(snapshotSteps) && len(killed) < len(snapshotSteps) {
		r.Errorf("followers were killed at %d of %d steps", len(killed), len(snapshotSteps))
	}
}

// lagOnce cuts a follower off for 500 writes, reconnects it, and kills it at snapshotSteps[step]. It reports whether
// that kill happened, and how many snapshots the follower received before it was ready again.
//
// The follower keeps running until then, because a start makes many of the same system calls.
func (r *run) lagOnce(step int) (killed bool, received int) {
	at := snapshotSteps[step]
	victim := r.region.without(r.region.leader())[r.rand.IntN(2)]
	r.withFault(fmt.Sprintf("lag behind, kill at %s %s%s", at.call, at.file, at.text), []*host{victim}, func() {
		before := victim.logged(receivedMessage)
		r.must(r.region.links.isolate(victim))
		r.writeMany(500, victim)
		r.awaitCompaction(r.region.leader())
		if at.file != "" {
			killed = r.reconnectAndKillAtFile(victim, at)
		} else {
			killed = r.reconnectAndKillAtText(victim, at)
		}
		victim.proc.kill()
		r.region.start(victim)
		r.region.waitReady(victim)
		received = victim.logged(receivedMessage) - before
	})
	return killed, received
}

// awaitCompaction waits until a node next removes old entries from its Raft log.
func (r *run) awaitCompaction(n *host) {
	r.Helper()
	const message = "compacting logs"
	before := n.logged(message)
	if !eventually(waitLimit, func() bool { return n.logged(message) > before }) {
		r.Fatalf("%s does not compact its log%s", n.ID, n.LogTail())
	}
}

// reconnectAndKillAtFile has strace kill a follower at its first call on the step's file. It reports whether the
// follower died.
func (r *run) reconnectAndKillAtFile(victim *host, at snapshotStep) bool {
	before := victim.logged(installedMessage)
	files := []string{filepath.Join(victim.DataDir, at.file)}
	t := r.trace(victim, at.call, files, "-e", "inject="+at.call+":signal=SIGKILL")
	defer t.detach()
	r.region.links.heal()
	eventually(12*time.Second, func() bool {
		ready, _ := victim.ready()
		return ready || victim.proc.dead()
	})
	if at.file != "state.db" || victim.logged(installedMessage) == before {
		return victim.proc.dead()
	}
	// The last step, growing state.db, happens only once that file has no free pages left. That may be long after the
	// node is ready, so keep writing.
	for more := 0; more < 8 && !victim.proc.dead(); more++ {
		r.writeMany(500)
	}
	return victim.proc.dead()
}

// reconnectAndKillAtText kills a follower during the call that has the step's text. strace cannot select a call by a
// part of its path, so it delays each one while this function watches the trace. The result is false if the call never
// began, or returned before the kill.
func (r *run) reconnectAndKillAtText(victim *host, at snapshotStep) bool {
	t := r.trace(victim, at.call, nil, "-y", "-e", "signal=none", "-e", "inject="+at.call+":delay_enter=300ms")
	defer t.kill()
	traceAfterCall := func() (rest string, hasBegun bool) {
		trace, err := os.ReadFile(t.out)
		r.must(err)
		parts := strings.SplitN(string(trace), at.text, at.skip+2)
		return parts[len(parts)-1], len(parts) == at.skip+2
	}
	r.region.links.heal()
	hasBegun := eventually(12*time.Second, func() bool {
		_, hasBegun := traceAfterCall()
		return hasBegun
	})
	victim.proc.signal(syscall.SIGKILL)
	rest, _ := traceAfterCall()
	return hasBegun && !strings.Contains(rest, "= 0")
}

// writeMany makes many writes in a short time. It avoids the given nodes, because one that is cut off makes writes
// wait.
func (r *run) writeMany(count int, except ...*host) {
	r.Helper()
	const workers = 16
	var group sync.WaitGroup
	for range workers {
		group.Go(func() {
			c := r.load.caller("many")
			defer c.close()
			c.nodes = r.region.without(except...)
			for range count / workers {
				r.load.createKey(r.load.Ctx, c, "")
			}
		})
	}
	group.Wait()
}
