package simulation

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"meridian/cluster/backup"
	"meridian/cluster/membership/roster"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/store"
)

// tryRecover kills a node, and tries to turn its data into a new one-node region, as `meridian recover` does.
func (r *region) tryRecover(n *simNode, lost ...*simNode) error {
	r.kill(n)
	var ids []string
	for _, l := range lost {
		ids = append(ids, l.id)
	}
	s, err := node.OpenRecoverySource(n.config(), false)
	if err != nil {
		return err
	}
	return errors.Join(s.Recover(r.Context(), ids, r.lists()), s.Close())
}

func (r *region) recover(n *simNode, lost ...*simNode) {
	r.Helper()
	r.must(r.tryRecover(n, lost...))
	r.continueWith(n)
	r.checkNoLostWrites(n)
}

// The operator runs "meridian recover" on a node that is only cut off, while the other nodes are alive. That creates a
// second region. When the partition heals, each of the two must report the other's nodes as not its own, and both must
// keep serving.
func TestRecoverWhileTheOthersLiveBehindAPartition(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2, n3 := r.grownToThree()
		r.write(n1)
		r.cut(n3, n1, n2)
		unknown := r.newHost("n4") // the isolated n3 never learns that n4 exists
		r.cut(n3, unknown)
		r.assign(n1, r.joinAndStart(unknown, r.token(n1)), roster.Voter)
		r.awaitConfiguration(unknown, "n1 n2 n3 n4")
		// Each leadership transfer raises the Raft term. After four transfers, the term is higher than the one that n3 will
		// have after its recovery.
		for _, to := range []string{"n4", "n2", "n1", "n4"} {
			r.awaitService(n1, n2, unknown)
			_, err := n1.members().TransferLeader(r.Context(), to, false)
			r.must(err)
		}
		r.recover(n3, n1, n2)
		r.write(n3)
		term := n3.status().Term

		r.unblock(n3, n1, n2, unknown)
		r.awaitForeignNodes(n3, "n1", "n2", "n4")
		r.awaitForeignNodes(unknown, "n3")
		// Neither region may affect the other: n3 keeps its term, both serve, and n1 lacks the key that n3 has created.
		r.advance(severalElections)
		if n3.status().Term != term || !n3.serves() || !n1.serves() || r.key(n1, r.keys[1]) != nil {
			r.Errorf("the two regions disturb each other:\n%+v\n%+v", n3.status(), n1.status())
		}

		// The original region then loses its quorum. "meridian recover" on its node n1 must be rejected, because the
		// region that was recovered on n3 is serving.
		r.kill(n2, unknown)
		r.checkRejected(r.tryRecover(n1, n2, n3, unknown), "If the region is still serving there, join it")
		// Once all nodes of the original region are down, the recovered region can add nodes, and n3 stops reporting
		// nodes that are not its own.
		r.grow(n3, "n5", "n6")
		r.awaitForeignNodes(n3)
	})
}

// A region of five loses nodes step by step. A recovery must be rejected in three situations: a leader or a quorum
// still exists, the node lacks the newest log, or the list of lost nodes is wrong. After the valid recovery, the other
// surviving node must not be admitted to the new region.
func TestUnsafeRecoveriesAreRejected(t *testing.T) {
	simulate(t, 5, func(r *region) {
		newest, others := r.leader(r.nodes...)
		older, lost := others[0], others[1:]
		// Even a rejected tryRecover leaves its node stopped, so the node "older" misses the write that follows.
		r.checkRejected(r.tryRecover(older, lost...), "the region has a leader")
		r.write(newest)
		r.kill(lost[1:]...)
		r.checkRejected(r.tryRecover(older, lost[1:]...), "3 of 5 voters are available")
		r.kill(lost[0])
		r.checkRejected(r.tryRecover(older, lost...), newest.id+" has a newer log")
		// Restart the node with the newest log. It must report its log position even before its peers have accepted it
		// again.
		r.restart(newest)
		r.checkRejected(r.tryRecover(older, lost...), newest.id+" has a newer log")
		r.start(older)
		// Each of these three lists of lost nodes is wrong. The first omits a dead node, the second includes a running one,
		// and the third names an unknown one.
		r.checkRejected(r.tryRecover(newest, lost[1:]...), "may still be serving")
		r.checkRejected(r.tryRecover(newest, others...), older.id+" is not lost")
		r.checkRejected(r.tryRecover(newest, r.newHost("n9")), `no node "n9"`)
		r.recover(newest, lost...)
		r.awaitForeignNodes(older, newest.id)
		if older.isAdmitted() {
			r.Error("the other survivor was admitted to the recovered region")
		}
	})
}

// A one-node region promotes a second node to voter, and loses contact with it at that moment. The new configuration
// needs both nodes for a quorum, so the region is stuck. Running "meridian recover" on the first node must succeed.
func TestRecoverFromAPromotion(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1 := r.nodes[0]
		n2 := r.joinAndStart(r.newHost("n2"), r.token(n1))
		r.write(n1)
		r.beforeSteps(func(string, string) { r.cut(n1, n2) })
		_ = n1.members().Assign(r.Context(), n2.id, roster.Voter, false) // This may fail, because the quorum is lost.
		r.awaitConfiguration(n1, "n1 n2")
		r.recover(n1, n2)
	})
}

// A recovery must keep every write that the surviving node has. The test puts back an older state.db, so the last write
// is only in that node's Raft log. The recovery must replay the log onto state.db, or onto the snapshot if state.db is
// overwritten with zeros. If both are overwritten, it must fail and advise restoring a backup.
func TestRecoverTakesAllThatTheSurvivorHas(t *testing.T) {
	garbage := func(r *region, pattern string) {
		files, err := filepath.Glob(pattern)
		for _, file := range files {
			err = errors.Join(err, os.WriteFile(file, make([]byte, 1<<16), 0o600))
		}
		r.must(err)
	}
	for name, damaged := range map[string][]string{
		"state behind the log": nil,
		"no state":             {"state.db"},
		"no snapshot":          {"snapshots/*/state.bin"},
		"neither":              {"state.db", "snapshots/*/state.bin"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 3, func(r *region) {
				leader, second, n := r.leaderAndFollowers()
				n.configure = func(c *node.Config) { c.Timing.TrailingLogs = 1 }
				r.restart(n)
				r.write(n)
				r.stop(n)
				before := r.save(n)
				r.start(n)
				r.write(n)
				r.kill(r.nodes...)
				r.must(os.Rename(filepath.Join(before, "state.db"), filepath.Join(n.dir, "state.db")))
				for _, pattern := range damaged {
					garbage(r, filepath.Join(n.dir, pattern))
				}
				if name != "neither" {
					r.recover(n, leader, second)
				} else if err := r.tryRecover(n, leader, second); err == nil || !strings.Contains(err.Error(), "restore a backup") {
					r.Errorf(`tryRecover() returned %v; want an error that contains "restore a backup"`, err)
				}
			})
		})
	}
}

// The only node's Raft log is truncated. A recovery must fail and suggest --without-log, and with that option it must
// keep the acknowledged write.
func TestRecoverWithoutTheLog(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n := r.nodes[0]
		r.write(n)
		r.kill(n)
		r.must(os.Truncate(filepath.Join(n.dir, "raft.db"), 10_000))
		r.checkRejected(r.tryRecover(n), "--without-log")
		s, err := node.OpenRecoverySource(n.config(), true)
		r.must(err)
		r.must(errors.Join(s.Recover(r.Context(), nil, nil), s.Close()))
		r.continueWith(n)
	})
}

// A key is disabled while one node is down. The region is then recovered from that node, whose data still has the key
// enabled. The key must end up disabled, because the recovery reapplies the revocations that are listed in the backup
// directory.
func TestRecoverAppliesTheRevocationList(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, second, away := r.leaderAndFollowers()
		leader.backups().Schedule(backup.Schedule{To: r.file("backups")})
		r.write(away)
		r.kill(away)
		r.propose(leader, clustertest.Disable(r.keys[0]))
		r.advance(time.Second)
		r.kill(leader, second)
		r.recover(away, leader, second)
		if got := r.key(away, r.keys[0]).State; got != store.Disabled {
			r.Errorf("the key that was disabled while the survivor was down is %v; want Disabled", got)
		}
	})
}
