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

	"meridian/cluster"
	"meridian/cluster/clustertest"
	"meridian/cluster/settings"
)

// shortenLogs has every node keep hardly anything behind its snapshots, and make one after a few writes.
func (r *region) shortenLogs() {
	for _, n := range r.nodes {
		n.configure = func(c *cluster.Config) {
			c.Timing.SnapshotInterval, c.Timing.SnapshotThreshold, c.Timing.TrailingLogs = time.Second, 4, 2
		}
	}
	r.restart(r.nodes...)
	r.writeSome(r.nodes[0])
}

// writeSome writes enough for a snapshot of a short log, and leaves the time for it.
func (r *region) writeSome(n *node) {
	r.Helper()
	for range 8 {
		r.write(n)
	}
	r.advance(3 * time.Second)
}

// loseState kills a node, and leaves it nothing but its log.
func (r *region) loseState(n *node) {
	r.kill(n)
	r.must(errors.Join(os.Remove(filepath.Join(n.dir, "state.db")), os.RemoveAll(filepath.Join(n.dir, "snapshots"))))
}

func TestConfigurationThatWasTakenBack(t *testing.T) {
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
		lost.configure = func(c *cluster.Config) { c.Voters = []settings.Voter{lost.voter()} } // says nothing any more
		r.start(lost)
		r.write(lost)
	})
}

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
				r.must(clustertest.SendSnapshot(late, leader.status().Term, away.dir, follower.voter(), 0))
				r.must(follower.exitError())
				r.kill(leader)
				r.restart(follower, away)
				r.write(follower)
			})
		})
	}
}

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
			t.Errorf("got %v; want a refusal", err)
		}
	})
}

// lostLeader leaves a node down whose log runs far past the others' snapshots, with entries that were never committed.
func (r *region) lostLeader() *node {
	r.shortenLogs()
	lost, second, third := r.leaderAndFollowers()
	r.kill(lost)
	r.must(clustertest.AppendUncommitted(lost.dir, slices.Repeat([]raft.Log{{Type: raft.LogNoop}}, 100)...))
	r.writeSome(second)
	r.restart(second, third) // nobody still tries to send it the first entries
	r.write(second)
	return lost
}

func TestSnapshotAgainstALostLeadersLog(t *testing.T) {
	simulate(t, 3, func(r *region) {
		lost := r.lostLeader()
		r.start(lost)
		r.await("the process ends", func() bool { return lost.exitError() != nil || strings.Count(r.log(), "Installed remote snapshot") > 1 })
		if err := lost.exitError(); !errors.Is(err, cluster.ErrLogReplaced) {
			r.Fatalf("the snapshot is sent again: %v; want cluster.ErrLogReplaced", err)
		}
		r.restart(lost)
	})
}

func TestFetchedStateAgainstALostLeadersLog(t *testing.T) {
	simulate(t, 3, func(r *region) { r.loseState(r.lostLeader()) })
}
