package simulation

import (
	"strings"
	"testing"
	"time"

	"meridian/cluster/node"
)

// No disk is rolled back in these tests, so the checks for rollbacks must not keep any node from serving.

func (r *region) checkNoRollbackReported() {
	r.Helper()
	if log := r.log(); strings.Contains(log, "disk was rolled back") || strings.Contains(log, "was denied admission") {
		r.Error("a node was mistaken for a rolled-back disk or a copy")
	}
}

// Each node keeps a bounded history of its own starts. If a peer's history lacks a start that this node has seen, that
// normally means that the peer's disk was rolled back. Here two nodes restart 100 times with full disks while the third
// is down, so their histories overflow. When the third node returns, it must not mistake that for a rollback.
func TestHundredRestartsOnAFullDisk(t *testing.T) {
	if testing.Short() {
		t.Skip("skipped with -short: this test is too slow under the race detector")
	}
	simulate(t, 3, func(r *region) {
		away, second, third := r.leaderAndFollowers()
		r.write(away)
		r.kill(away)
		full := func(c *node.Config) { c.Disk.Free = func(string) (uint64, error) { return 0, nil } }
		second.configure, third.configure = full, full
		for range 100 {
			r.restart(second, third)
			r.await("both are admitted", func() bool { return second.isAdmitted() && third.isAdmitted() })
		}
		r.kill(second, third)
		second.configure, third.configure = nil, nil
		r.start(away, second)
		r.write(second)
		r.checkNoRollbackReported()
	})
}

// A follower's log gets shorter when a new leader overwrites its uncommitted entries. That is no sign of a rollback.
func TestOverwrittenEntriesAreNotMistakenForARollback(t *testing.T) {
	simulate(t, 5, func(r *region) {
		leader, others := r.leader(r.nodes...)
		follower, rest := others[0], others[1:]
		// The leader and one follower are cut off, and append a write that cannot commit.
		r.cut(leader, rest...)
		r.cut(follower, rest...)
		if r.tryWrite(leader, 100*time.Millisecond) == nil || follower.status().LastLog <= rest[0].status().LastLog {
			r.Fatal("the set-up failed: the write must reach only one follower")
		}
		// The majority elects a new leader, which overwrites the follower's entry.
		r.write(rest[0])
		r.unblock(follower, rest...)
		r.write(follower)
		// The follower restarts. Two other nodes are down, so its quorum has to include the former leader, which
		// remembers the follower's log from before it was shortened.
		r.kill(rest[1:]...)
		r.restart(follower)
		r.unblock(leader, rest...)
		r.write(follower)
		r.checkNoRollbackReported()
	})
}

// All nodes restart at the same instant. Within 300 ms, each must be admitted by its peers, which first check that its
// disk was not rolled back. None may report a rollback.
func TestAllStartAtOnce(t *testing.T) {
	simulate(t, 3, func(r *region) {
		r.write(r.nodes[0])
		r.restart(r.nodes...)
		r.advance(300 * time.Millisecond) // enough for a second handshake with a node that was not yet listening
		for _, n := range r.nodes {
			if !n.isAdmitted() {
				r.Errorf("%s is not admitted, although all nodes have responded", n.id)
			}
		}
		r.checkNoRollbackReported()
	})
}

// A node restarts twice in a row. The test does this to a follower, to the leader, and to one of only two running
// nodes. Each time, the node must then accept a write, and its peers must not conclude that its disk was rolled back.
func TestTwoQuickRestarts(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, second, third := r.leaderAndFollowers()
		twice := func(n *simNode) {
			r.restart(n)
			r.restart(n)
			r.write(n)
		}
		twice(second)
		twice(leader)
		r.kill(third)
		twice(second)
		r.checkNoRollbackReported()
	})
}
