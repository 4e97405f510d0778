package simulation

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/node/settings"
)

// shortenLogs makes every node take a snapshot after a few writes, and keep only two entries from before it.
func (r *region) shortenLogs() {
	for _, n := range r.nodes {
		n.configure = func(c *node.Config) {
			c.Timing.SnapshotInterval, c.Timing.SnapshotThreshold, c.Timing.TrailingLogs = time.Second, 4, 2
		}
	}
	r.restart(r.nodes...)
	r.writeSome(r.nodes[0])
}

// writeSome makes enough writes to trigger a snapshot under the settings of shortenLogs, and waits for that snapshot.
func (r *region) writeSome(n *simNode) {
	r.Helper()
	for range 8 {
		r.write(n)
	}
	r.advance(3 * time.Second)
}

// loseState kills a node, and deletes its state and its snapshots.
func (r *region) loseState(n *simNode) {
	r.kill(n)
	r.must(errors.Join(os.Remove(filepath.Join(n.dir, "state.db")), os.RemoveAll(filepath.Join(n.dir, "snapshots"))))
}

// A node must forget a Raft configuration whose log entry was overwritten. The former leader's log gets an uncommitted
// configuration that omits one follower, and a later leader overwrites that entry. The former leader then loses its
// state file while that follower is its only running peer. If it still used the overwritten configuration, it would not
// fetch the state from that follower.
func TestOverwrittenConfigurationIsForgotten(t *testing.T) {
	simulate(t, 3, func(r *region) {
		r.shortenLogs()
		lost, gone, kept := r.leaderAndFollowers()
		r.kill(lost)
		r.must(clustertest.AppendUncommitted(lost.dir, clustertest.Configuration(lost.voter(), gone.voter())))
		r.write(kept)
		r.start(lost)
		r.writeSome(lost)
		r.loseState(lost)
		r.kill(gone)
		// The node must use the membership from its log, and ignore this list, which has no peers.
		lost.configure = func(c *node.Config) { c.Voters = []settings.Voter{lost.voter()} }
		r.start(lost)
		r.write(lost)
	})
}

// A delayed snapshot reaches a follower that has already acknowledged later entries. The follower must not discard
// those entries. To check that, the test kills the leader, which has the only other copy. In one case the snapshot's
// index is still in the follower's log. In the other, the follower has already compacted its log past that index.
func TestSnapshotBelowWhatWasAcknowledged(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*region){"in the log": func(*region) {}, "below its own snapshot": (*region).shortenLogs} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 3, func(r *region) {
				prepare(r)
				leader, follower, away := r.leaderAndFollowers()
				r.stop(away)
				r.writeSome(leader)
				r.write(leader)
				late := leader.transport()
				late.Address = "unused:1"
				// The stopped node has an old snapshot, which the test sends in the leader's name.
				r.must(clustertest.SendSnapshot(late, leader.status().Term, away.dir, follower.voter(), 0))
				r.must(follower.exitError())
				r.kill(leader)
				r.restart(follower, away)
				r.write(follower)
			})
		})
	}
}

// A follower is slowly receiving a snapshot from an earlier term's leader when the current leader dies. The region must
// elect a new leader and accept a write before that transfer ends. The follower must reject the snapshot.
func TestDeposedLeadersSnapshotDelaysNoElection(t *testing.T) {
	simulate(t, 3, func(r *region) {
		r.shortenLogs()
		leader, follower, deposed := r.leaderAndFollowers()
		late := deposed.transport()
		late.Address = "unused:1"
		oldTerm := leader.status().Term - 1
		sent := make(chan error, 1)
		go func() { sent <- clustertest.SendSnapshot(late, oldTerm, deposed.dir, follower.voter(), 20*time.Second) }()
		time.Sleep(time.Second) // of simulated time
		r.kill(leader)
		r.write(follower)
		if len(sent) > 0 {
			t.Error("the transfer ended before the region took a write")
		}
		if err := <-sent; err == nil || !strings.Contains(err.Error(), "refused") {
			t.Errorf("sending the snapshot returned %v; want it rejected", err)
		}
	})
}

// lostLeader returns a stopped node whose log has uncommitted entries far beyond the others' snapshots.
func (r *region) lostLeader() *simNode {
	r.shortenLogs()
	lost, second, third := r.leaderAndFollowers()
	r.kill(lost)
	r.must(clustertest.AppendUncommitted(lost.dir, slices.Repeat([]raft.Log{{Type: raft.LogNoop}}, 100)...))
	r.writeSome(second)
	// Restart the others, so that the leader no longer knows how much of its log the stopped node has.
	r.restart(second, third)
	r.write(second)
	return lost
}

// A node with a long tail of uncommitted entries gets a snapshot. It must discard its log, and exit so that it can be
// restarted. Otherwise the leader would send it snapshots forever.
func TestSnapshotAgainstALostLeadersLog(t *testing.T) {
	simulate(t, 3, func(r *region) {
		lost := r.lostLeader()
		r.start(lost)
		r.await("the process ends", func() bool {
			return lost.exitError() != nil || strings.Count(r.log(), "Installed remote snapshot") > 1
		})
		if err := lost.exitError(); !errors.Is(err, node.ErrLogReplaced) {
			r.Fatalf("the node got a second snapshot, or exited with %v; want ErrLogReplaced", err)
		}
		r.restart(lost)
	})
}

// A node with a long tail of uncommitted entries loses its state file and snapshots. When it starts again, it must
// fetch the state from a peer, and serve. The helper simulate checks that, because it starts all stopped nodes at the
// end of every test.
func TestFetchedStateAgainstALostLeadersLog(t *testing.T) {
	simulate(t, 3, func(r *region) { r.loseState(r.lostLeader()) })
}
