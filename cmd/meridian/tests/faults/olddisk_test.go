//go:build faults

package faults

import (
	"cmp"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/audit/auditlog"
	verifier "meridian/cluster/audit/verify"
	"meridian/cluster/node/clustertest"
	"meridian/cmd/meridian/tests/harness"
)

const (
	admittedMessage = "the node was admitted"
	oldDiskMetric   = `meridian_node_refuses{reason="old_disk"}`
)

// leaderAndFollowers returns the leader and the followers.
func (r *run) leaderAndFollowers() (leader, second, third *host) {
	leader = r.region.leader()
	others := r.region.without(leader)
	return leader, others[0], others[1]
}

// startAndWait starts servers, and waits until they are ready.
func (r *run) startAndWait(nodes ...*host) {
	r.Helper()
	r.region.start(nodes...)
	r.region.waitReady(nodes...)
}

// startAndAwaitAdmission starts servers, and waits until their peers have checked them for a rolled-back disk and
// admitted them.
func (r *run) startAndAwaitAdmission(nodes ...*host) {
	r.Helper()
	before := map[*host]int{}
	for _, n := range nodes {
		before[n] = n.logged(admittedMessage)
	}
	r.region.start(nodes...)
	for _, n := range nodes {
		if !eventually(waitLimit, func() bool { return n.logged(admittedMessage) > before[n] }) {
			r.Fatalf("%s is not admitted%s", n.ID, n.LogTail())
		}
	}
}

// savedDir is a copy of a server's data directory.
type savedDir struct {
	dir  string
	time time.Time
}

// save copies a server's data directory while the process is paused, like a disk snapshot.
func (r *run) save(n *host) savedDir {
	saved := savedDir{filepath.Join(r.TempDir(), n.ID), time.Now()}
	n.proc.signal(syscall.SIGSTOP)
	defer n.proc.signal(syscall.SIGCONT)
	r.must(copyDir(n.DataDir, saved.dir))
	return saved
}

// restore kills a server, and rolls its data directory back to a saved copy.
func (r *run) restore(n *host, saved savedDir) {
	r.region.kill(n)
	r.must(errors.Join(os.RemoveAll(n.DataDir), copyDir(saved.dir, n.DataDir)))
	r.wentBack(n, saved.time)
}

// waitForStatus waits until the output of "meridian status" for a node contains a text.
func (r *run) waitForStatus(at *host, text string) {
	r.Helper()
	var out []byte
	if !eventually(waitLimit, func() bool {
		out, _ = exec.Command(harness.Binary, "status", "--ops", at.OpsURL()).CombinedOutput() // exit code 5 during an outage
		return strings.Contains(string(out), text)
	}) {
		r.Fatalf("status at %s does not say %q:\n%s", at.ID, text, out)
	}
}

// wantPositiveMetric checks that a metric is above zero.
func (r *run) wantPositiveMetric(n *host, name string) {
	r.Helper()
	if value, _ := n.metric(name); value <= 0 {
		r.Errorf("%s of %s is %v; want more than 0", name, n.ID, value)
	}
}

// mustNotElect checks that neither of two servers becomes leader before a deadline.
func (r *run) mustNotElect(one, other *host, deadline time.Time) {
	r.Helper()
	if eventually(time.Until(deadline), func() bool { return one.leads() || other.leads() }) {
		r.Fatalf("%s and %s elect a leader that lacks acknowledged writes", one.ID, other.ID)
	}
}

// awaitRollbackOrLeader waits until the node old reports that its disk was rolled back, or either node becomes the
// leader. On a busy machine, the start of the two nodes can take much longer than an election.
func (r *run) awaitRollbackOrLeader(old, other *host) {
	r.Helper()
	if !eventually(waitLimit, func() bool {
		refuses, _ := old.metric(oldDiskMetric)
		return refuses > 0 || old.leads() || other.leads()
	}) {
		r.Fatalf("%s does not report its rolled-back disk%s", old.ID, old.LogTail())
	}
}

// restoreOldDisk checks that rolling a disk back to an older copy cannot lose an acknowledged write. It rolls back the
// disk of one follower ("old"). The other follower ("away") was stopped before the latest write, so only the leader
// ("witness") still has that write. While the leader is down or cut off, the two followers must not elect a new one.
func restoreOldDisk(r *run) {
	for i := range rounds(2, 10) {
		witness, away, old := r.leaderAndFollowers()
		r.withFault("old disk", r.region.nodes, func() {
			r.region.stop(old)
			saved := r.save(old)
			r.startAndWait(old)
			r.awaitWitness(old, witness)
			r.region.stop(away)
			r.probeWrites([]*host{witness})
			r.region.kill(witness)
			r.restore(old, saved)
			// In every second round, the former leader is running but cut off, instead of being down.
			late := i%2 == 1
			if late {
				r.must(r.region.links.isolate(witness))
				r.region.start(witness)
			}
			r.region.start(away, old)
			r.awaitRollbackOrLeader(old, away)
			r.mustNotElect(away, old, time.Now().Add(3500*time.Millisecond)) // long enough for an election
			r.waitForStatus(away, old.ID+" is not admitted: this node's disk was rolled back")
			r.waitForStatus(old, "Start "+witness.ID+" at "+witness.Cluster)
			r.wantPositiveMetric(old, oldDiskMetric)
			r.region.links.heal()
			if !late {
				r.region.start(witness)
			}
			r.region.waitReady(r.region.nodes...)

			// With all of its peers up, a rolled-back node catches up by itself, and reports the rollback.
			r.restore(old, saved)
			r.startAndWait(old)
			r.wantPositiveMetric(old, "meridian_cluster_rolled_back_timestamp_seconds")
		})
	}
	startWithRestoredFlag(r)
}

// awaitWitness waits until the second node has stored an audit checkpoint that the first node has signed since its last
// start. "audit verify" needs that copy to detect a later rollback of the first node's disk.
func (r *run) awaitWitness(of, witness *host) {
	r.Helper()
	r.retry(func() error {
		held, err := auditlog.ReadCheckpoints(r.lastChain(witness))
		return cmp.Or(err, checkEqual(witness.ID+" holds a new checkpoint of "+of.ID,
			slices.ContainsFunc(held, func(c auditlog.Checkpoint) bool {
				return auditlog.NodeOf(c.Stream.Chain) == of.member && c.Time.After(of.proc.began)
			}), true))
	})
}

// wantChainBehind checks the findings of "audit verify". One must say that a node began a new hash chain of audit
// records because its disk was rolled back.
func wantChainBehind(r *run, verdict *verifier.Result) {
	if !slices.ContainsFunc(verdict.Findings, func(f verifier.Finding) bool {
		return f.Kind == verifier.Began && strings.Contains(f.Text, auditlog.BeganBehind)
	}) {
		r.Errorf("the findings are %v, want a chain that began because of a rolled-back disk", verdict.Findings)
	}
}

// startWithRestoredFlag starts a node with a rolled-back disk while one of its peers is stopped. With --restored, the
// node must become ready without waiting for that peer. This is safe here, because the leader has every write.
func startWithRestoredFlag(r *run) {
	leader, gone, old := r.leaderAndFollowers()
	r.withFault("--restored", r.region.nodes, func() {
		r.region.stop(gone, old)
		saved := r.save(old)
		r.startAndWait(old)
		r.restore(old, saved)
		old.args = []string{"--restored"}
		r.startAndWait(old)
		r.startAndWait(gone)
		r.region.waitReady(leader)
	})
}

// restoreLeader rolls the leader's disk back. Only one other node (witness) has the latest writes, and it hangs. The
// rolled-back node (old) and the third node (away) must not elect a leader.
func restoreLeader(r *run) {
	for range rounds(1, 10) {
		old, away, witness := r.leaderAndFollowers()
		r.withFault("old disk of a leader", r.region.nodes, func() {
			saved := r.save(old)
			r.region.stop(away)
			r.probeWrites([]*host{old})
			r.region.kill(witness)
			r.restore(old, saved)
			// Only the node "witness" still has the latest write. Make it slow to start an election, which gives the
			// other two the chance to elect a leader without that write.
			witness.args = []string{"--set", "raft.heartbeat_timeout=5s"}
			r.region.start(witness)
			r.waitForStatus(witness, "no quorum")
			// For 10 s after their start, the other two nodes may vote only for a log that has the latest write. Watch
			// them for most of that time, because the hanging node can delay their start by 5 s.
			deadline := time.Now().Add(9 * time.Second)
			r.startAndAwaitAdmission(old, away)
			witness.proc.signal(syscall.SIGSTOP)
			r.mustNotElect(old, away, deadline)
			r.region.kill(r.region.nodes...)
			witness.args = nil
			r.startAndWait(witness, away)
			r.startAndWait(old)
		})
	}
}

func (r *run) wantNoRollbackReported() {
	for _, n := range r.region.nodes {
		if n.logged("rolled back") > 0 {
			r.Errorf("the disk of %s was wrongly reported as rolled back", n.ID)
		}
	}
}

// restartOften restarts nodes many times, sometimes with full disks. No node may mistake that for a disk that was
// rolled back to an older copy.
func restartOften(r *run) {
	away, second, third := r.leaderAndFollowers()
	r.withFault("many restarts", r.region.nodes, func() {
		r.region.kill(r.region.nodes...)
		// No disk has this much free space, so the nodes treat theirs as full.
		full := []string{"--set", "disk.min_free=1000000GiB"}
		second.args, third.args = full, full
		for range rounds(2, 100) {
			r.startAndAwaitAdmission(second, third)
			r.region.kill(second, third)
		}
		second.args, third.args = nil, nil
		r.startAndWait(second, away)
		r.region.kill(away, second)
		r.startAndWait(r.region.nodes...)
		for _, n := range r.region.nodes {
			r.region.kill(n)
			r.startAndAwaitAdmission(n)
			r.region.kill(n)
			r.startAndWait(n)
		}
	})
	r.wantNoRollbackReported()
}

// overwriteEntries makes a new leader truncate a follower's uncommitted log entries. No node may mistake the shorter
// log for a rolled-back disk.
func overwriteEntries(r *run) {
	for range rounds(1, 5) {
		// The test kills the current leader, appends fake entries to its log, and restarts it as a follower. It picks
		// the leader because that has the longest log. On a shorter log, the fake entries could have the same term and
		// index as real ones, and Raft would keep them.
		follower := r.region.leader()
		other := r.region.without(follower)[0]
		rest := r.region.without(other, follower)
		r.withFault("overwritten entries", r.region.nodes, func() {
			const overwritten = "clearing log suffix"
			before := follower.logged(overwritten)
			r.region.kill(other, follower)
			r.must(clustertest.AppendUncommitted(follower.DataDir, slices.Repeat([]raft.Log{{Type: raft.LogNoop}}, 500)...))
			r.probeWrites(rest[:1])
			r.startAndWait(follower)
			if !eventually(waitLimit, func() bool { return follower.logged(overwritten) > before }) {
				r.Error("no entry was overwritten")
			}
			r.region.kill(follower, rest[1], rest[2])
			r.startAndWait(follower, other)
			r.startAndWait(rest[1:]...)
		})
	}
	r.wantNoRollbackReported()
}
