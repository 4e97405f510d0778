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
	"meridian/cluster/clustertest"
)

const letIn = "the node was admitted"

// three returns the leader and the followers.
func (r *run) three() (leader, second, third *node) {
	leader = r.region.leader()
	others := r.region.without(leader)
	return leader, others[0], others[1]
}

// back starts servers and waits until they are ready.
func (r *run) back(nodes ...*node) {
	r.Helper()
	r.region.start(nodes...)
	r.region.waitReady(nodes...)
}

// enter starts servers and waits until they are let in.
func (r *run) enter(nodes ...*node) {
	r.Helper()
	before := map[*node]int{}
	for _, n := range nodes {
		before[n] = n.logged(letIn)
	}
	r.region.start(nodes...)
	for _, n := range nodes {
		if !eventually(patience, func() bool { return n.logged(letIn) > before[n] }) {
			r.Fatalf("%s is not let in%s", n.id, n.logTail())
		}
	}
}

// savedFolder is a copy of a server's.
type savedFolder struct {
	dir  string
	time time.Time
}

// save copies a server's folder at one instant, as a snapshot of its disk does.
func (r *run) save(n *node) savedFolder {
	saved := savedFolder{filepath.Join(r.TempDir(), n.id), time.Now()}
	n.proc.signal(syscall.SIGSTOP)
	defer n.proc.signal(syscall.SIGCONT)
	r.must(copyFolder(n.data, saved.dir))
	return saved
}

// restore kills a server and puts a folder back.
func (r *run) restore(n *node, saved savedFolder) {
	r.region.kill(n)
	r.must(errors.Join(os.RemoveAll(n.data), copyFolder(saved.dir, n.data)))
	r.wentBack(n, saved.time)
}

// statusSays waits until `meridian status`, asked at a node, prints a text.
func (r *run) statusSays(at *node, text string) {
	r.Helper()
	var out []byte
	if !eventually(patience, func() bool {
		out, _ = exec.Command(*binary, "status", "--ops", "http://"+at.ops).CombinedOutput() // ends with 5 while the region refuses
		return strings.Contains(string(out), text)
	}) {
		r.Fatalf("status at %s does not say %q:\n%s", at.id, text, out)
	}
}

// metricSays wants a metric above zero.
func (r *run) metricSays(n *node, name string) {
	r.Helper()
	if value, _ := n.metric(name); value <= 0 {
		r.Errorf("%s of %s is %v; want more than 0", name, n.id, value)
	}
}

// mustNotElect gives two servers the time of an election from their start.
func (r *run) mustNotElect(one, other *node, started time.Time) {
	r.Helper()
	if eventually(3500*time.Millisecond-time.Since(started), func() bool { return one.leads() || other.leads() }) {
		r.Fatalf("%s and %s elect a leader that lacks acknowledged writes", one.id, other.id)
	}
}

func restoreOldDisk(r *run) {
	for i := range rounds(2, 10) {
		witness, away, old := r.three()
		r.broken("old disk", r.region.nodes, func() {
			r.region.stop(old)
			saved := r.save(old)
			r.back(old)
			r.awaitWitness(old, witness)
			r.region.stop(away)
			r.probeWrites([]*node{witness})
			r.region.kill(witness)
			r.restore(old, saved)
			late := i%2 == 1
			if late {
				r.must(r.region.links.isolate(witness))
				r.region.start(witness)
			}
			r.region.start(away, old)
			r.mustNotElect(away, old, time.Now())
			r.statusSays(away, old.id+" is not admitted: this node's disk was rolled back")
			r.statusSays(old, "Start "+witness.id+" at "+witness.cluster)
			r.metricSays(old, `meridian_node_refuses{reason="old_disk"}`)
			if r.region.links.heal(); !late {
				r.region.start(witness)
			}
			r.region.waitReady(r.region.nodes...)

			r.restore(old, saved)
			r.back(old)
			r.metricSays(old, "meridian_cluster_rolled_back_timestamp_seconds")
		})
	}
	giveANodeUp(r)
}

// awaitWitness waits until a node holds a checkpoint of another's present run.
func (r *run) awaitWitness(of, witness *node) {
	r.Helper()
	r.until(func() error {
		held, err := auditlog.ReadCheckpoints(r.lastChain(witness))
		return cmp.Or(err, same(witness.id+" holds a new checkpoint of "+of.id, slices.ContainsFunc(held, func(c auditlog.Checkpoint) bool {
			return auditlog.NodeOf(c.Stream.Chain) == of.member && c.Time.After(of.proc.began)
		}), true))
	})
}

// wantChainBehind wants verify to say that a disk has gone back.
func wantChainBehind(r *run, verdict *verifier.Result) {
	if !slices.ContainsFunc(verdict.Findings, func(f verifier.Finding) bool {
		return f.Kind == verifier.Began && strings.Contains(f.Text, auditlog.BeganBehind)
	}) {
		r.Errorf("no chain has begun because its disk had gone back: %v", verdict.Findings)
	}
}

// giveANodeUp has an old disk go on without a node, which had nothing of its own.
func giveANodeUp(r *run) {
	leader, gone, old := r.three()
	r.broken("--restored", r.region.nodes, func() {
		r.region.stop(gone, old)
		saved := r.save(old)
		r.back(old)
		r.restore(old, saved)
		old.args = []string{"--restored"}
		r.back(old)
		r.back(gone)
		r.region.waitReady(leader)
	})
}

func restoreLeader(r *run) {
	for range rounds(1, 10) {
		old, away, witness := r.three()
		r.broken("old disk of a leader", r.region.nodes, func() {
			saved := r.save(old)
			r.region.stop(away)
			r.probeWrites([]*node{old})
			r.region.kill(witness)
			r.restore(old, saved)
			// It takes its time to campaign, so that it is the others' to get it wrong.
			witness.args = []string{"--set", "raft.heartbeat_timeout=5s"}
			r.region.start(witness)
			r.statusSays(witness, "no quorum")
			began := time.Now() // they keep their votes for it for 10 s
			r.enter(old, away)
			witness.proc.signal(syscall.SIGSTOP)
			r.mustNotElect(old, away, began)
			r.region.kill(r.region.nodes...)
			witness.args = nil
			r.back(witness, away)
			r.back(old)
		})
	}
}

func (r *run) nobodyIsBlamed() {
	for _, n := range r.region.nodes {
		if n.logged("rolled back") > 0 {
			r.Errorf("the disk of %s was taken for an old one", n.id)
		}
	}
}

func restartOften(r *run) {
	away, second, third := r.three()
	r.broken("many restarts", r.region.nodes, func() {
		r.region.kill(r.region.nodes...)
		full := []string{"--set", "disk.min_free=1000000GiB"}
		second.args, third.args = full, full
		for range rounds(2, 100) {
			r.enter(second, third)
			r.region.kill(second, third)
		}
		second.args, third.args = nil, nil
		r.back(second, away)
		r.region.kill(away, second)
		r.back(r.region.nodes...)
		for _, n := range r.region.nodes {
			r.region.kill(n)
			r.enter(n)
			r.region.kill(n)
			r.back(n)
		}
	})
	r.nobodyIsBlamed()
}

func overwriteEntries(r *run) {
	for range rounds(1, 5) {
		// It leads until then: behind a shorter log, made-up entries would have the term and index of true ones, and pass for them.
		follower := r.region.leader()
		other := r.region.without(follower)[0]
		rest := r.region.without(other, follower)
		r.broken("overwritten entries", r.region.nodes, func() {
			const overwritten = "clearing log suffix"
			before := follower.logged(overwritten)
			r.region.kill(other, follower)
			r.must(clustertest.AppendUncommitted(follower.data, slices.Repeat([]raft.Log{{Type: raft.LogNoop}}, 500)...))
			r.probeWrites(rest[:1])
			if r.back(follower); !eventually(patience, func() bool { return follower.logged(overwritten) > before }) {
				r.Error("no entry was overwritten")
			}
			r.region.kill(follower, rest[1], rest[2])
			r.back(follower, other)
			r.back(rest[1:]...)
		})
	}
	r.nobodyIsBlamed()
}
