package simulation

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/backup"
	"meridian/cluster/membership/roster"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

func (n *simNode) backups() *node.Backups { return n.open.Load().Backups() }

// savedBackup is a backup file with the result of its check.
type savedBackup struct {
	*backup.Checked
	file []byte
}

func (r *region) backUp(n *simNode, mayBeStale bool) savedBackup {
	r.Helper()
	stream, err := n.backups().Open(r.Context(), mayBeStale)
	r.must(err)
	defer stream.Close()
	file, err := io.ReadAll(stream)
	r.must(err)
	return r.check(file, nil)
}

func (r *region) check(file []byte, list *backup.RevocationFile) savedBackup {
	r.Helper()
	c, err := backup.Check(r.Context(), bytes.NewReader(file), r.seal, list)
	r.must(err)
	r.Cleanup(c.Close)
	return savedBackup{c, file}
}

func (r *region) lists() *backup.RevocationFile {
	r.Helper()
	lists, err := backup.ReadRevocationFile(backup.Dir(r.file("backups")).ListPath(regionName))
	if !errors.Is(err, fs.ErrNotExist) {
		r.must(err)
	}
	return lists
}

// continueWith starts n as the only node of a restored or recovered region, and returns the recovery's report.
func (r *region) continueWith(n *simNode) *node.RecoveryReport {
	r.Helper()
	r.former = append(r.former, r.nodes...)
	r.era++
	n.era = r.era
	r.setNodes([]*simNode{n})
	r.start(n)
	r.awaitService(n)
	report, err := node.PendingRecoveryReport(n.dir)
	r.must(err)
	return report
}

func (r *region) restoreOn(id string, b savedBackup) (*simNode, *node.RecoveryReport) {
	r.Helper()
	n := r.newHost(id)
	r.voters = nil
	plan, err := node.PlanRestore(r.Context(), n.config(), b.Checked, n.key.Public(), n.key.Public())
	r.must(err)
	r.must(plan.Do(r.Context(), bytes.NewReader(b.file)))
	return n, r.continueWith(n)
}

func (r *region) propose(n *simNode, c *storepb.Command) {
	r.Helper()
	r.must(clustertest.ProposeWithRetry(r.Context(), n.open.Load(), c))
}

func deletion(key crypto.KeyID, days uint32) *storepb.Command {
	body := &storepb.ScheduleKeyDeletion{KeyId: key[:], Days: days}
	return &storepb.Command{Body: &storepb.Command_ScheduleKeyDeletion{ScheduleKeyDeletion: body}}
}

func cancellation(key crypto.KeyID) *storepb.Command {
	return &storepb.Command{Body: &storepb.Command_CancelKeyDeletion{CancelKeyDeletion: &storepb.CancelKeyDeletion{KeyId: key[:]}}}
}

// key reads a key on a node. It returns nil if the key does not exist.
func (r *region) key(n *simNode, id crypto.KeyID) (k *store.Key) {
	r.Helper()
	err := n.open.Load().Read(r.Context(), func(v *store.View) (err error) {
		k, err = v.Key(id)
		return err
	})
	if !errors.Is(err, store.ErrKeyNotFound) {
		r.must(err)
	}
	return k
}

// stopAllFor kills all nodes, and restarts them after the given time.
func (r *region) stopAllFor(d time.Duration) {
	r.kill(r.nodes...)
	time.Sleep(d)
	r.start(r.nodes...)
	r.awaitService(r.nodes...)
}

// awaitForeignNodes waits until a node reports exactly these nodes as belonging to another region.
func (r *region) awaitForeignNodes(at *simNode, ids ...string) {
	r.Helper()
	slices.Sort(ids)
	r.await(at.id+" tells of "+strings.Join(ids, ", "), func() bool {
		var reported []string
		for _, s := range at.status().Strays {
			if s.Foreign {
				reported = append(reported, s.ID)
			}
		}
		return slices.Equal(slices.Sorted(slices.Values(reported)), ids)
	})
}

// A key is pending deletion in a backup, and the deletion is cancelled afterwards. The backup is restored long after
// the deletion date. The restore must postpone the overdue deletion by a week, so that the operator can cancel it
// again.
func TestRestoreAfterACancelledDeletionWasDue(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		old := r.nodes[0]
		r.write(old)
		r.write(old)
		kept, unwanted := r.keys[0], r.keys[1]
		r.propose(old, deletion(kept, 7))
		r.propose(old, deletion(unwanted, 8))
		b := r.backUp(old, false)
		r.propose(old, cancellation(kept))
		r.kill(old)
		time.Sleep(100 * day) // All certificates expire meanwhile too.
		n, report := r.restoreOn("new", b)
		r.checkNoLostWrites(n)
		due := r.key(n, kept).DeleteAt
		if len(report.Deletions) != 2 || !report.Deletions[0].Due.Equal(due) || due.Sub(report.At) != 7*day {
			r.Errorf("due %v; told %+v; want two reported deletions, the first due a week after the restore", due, report)
		}

		// The restore has postponed both deletions by a week. A minute before that week ends, the operator cancels one
		// of them. The other key must then be destroyed.
		r.stopAllFor(7*day - time.Minute)
		r.advance(2 * severalElections)
		r.propose(n, cancellation(kept))
		r.stopAllFor(time.Minute)
		r.keys = r.keys[:1]
		r.await("the other is destroyed", func() bool { return r.key(n, unwanted) == nil })
	})
}

// A restore applies the revocation list, a file that records which keys were disabled or destroyed after the backup.
// Those keys must stay disabled or destroyed. A key whose deletion was postponed after the backup must come back
// disabled, without the backup's outdated deletion date.
func TestRestoreByTheListOfDestroyedKeys(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		old := r.nodes[0]
		old.configure = func(c *node.Config) { c.Backups.To = r.file("backups") }
		for range 4 {
			r.write(old)
		}
		reenabled, disabled, postponed, destroyed := r.keys[0], r.keys[1], r.keys[2], r.keys[3]
		r.propose(old, deletion(postponed, 7))
		b := r.backUp(old, false)
		r.advance(time.Second)
		r.propose(old, cancellation(postponed))
		r.propose(old, deletion(postponed, 30))
		r.propose(old, deletion(destroyed, 7))
		r.keys = r.keys[:2]
		r.stopAllFor(7 * day)
		// A node writes its revocation list at every start. Wait for that first, so that the test shows whether the
		// node also updates the list after the changes below.
		r.advance(2 * time.Second)
		r.propose(old, clustertest.Disable(reenabled))
		r.await("it is destroyed", func() bool { return r.key(old, destroyed) == nil })
		r.propose(old, clustertest.Disable(disabled))
		r.propose(old, clustertest.Enable(reenabled))
		r.advance(time.Second)
		r.kill(old)
		n, _ := r.restoreOn("new", r.check(b.file, r.lists()))
		if k := r.key(n, postponed); k.State != store.Disabled || !k.DeleteAt.IsZero() {
			r.Errorf("the key whose deletion was postponed is %+v; want it disabled, without a deletion date", k)
		}
		if r.key(n, destroyed) != nil || r.key(n, disabled).State != store.Disabled || r.key(n, reenabled).State != store.Enabled {
			r.Errorf("a key is not in its last state:\ndestroyed: %v\ndisabled: %v\nenabled again: %v",
				r.key(n, destroyed), r.key(n, disabled), r.key(n, reenabled))
		}
	})
}

// A restore is rejected while a node of the original cluster still responds. If such nodes return after the restore,
// they are reported as belonging to another region (foreign), and do not disturb the restored one.
func TestOldNodesComeBackAfterARestore(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2, n3 := r.grownToThree()
		token := r.token(n1)
		r.write(n1)
		b := r.backUp(n3, false)
		r.propose(n1, clustertest.Describe(r.keys[0], "lost"))
		lastIndex := n1.status().Applied
		r.kill(n1, n2)
		_, err := node.PlanRestore(r.Context(), r.newHost("new").config(), b.Checked, n1.key.Public(), nil)
		r.checkRejected(err, "n3 still responds")
		r.kill(n3)

		n, report := r.restoreOn("new", b)
		// A client may ask for a read at or after a Raft index that it got before the restore. Such a read must
		// succeed, so the restored region continues at a far higher index.
		options := node.ReadOptions{MinIndex: lastIndex + 1<<31}
		r.must(n.open.Load().ReadWith(r.Context(), options, func(*store.View) error { return nil }))

		// A join token from before the restore is rejected. A new one works, even at a former node's address.
		token.Address = n.address
		_, err = r.requestJoin(r.newHost("late"), token)
		r.checkRejected(err, "token")
		joiner := r.newHost("joiner")
		joiner.address = n3.address
		r.joinAndStart(joiner, r.token(n))
		if got := joiner.open.Load().Restored(); !got.Equal(report.At) {
			r.Errorf("a node that joined later has the restore time %v; want %v", got, report.At)
		}

		// Two nodes from before the restore return. The status lists them as belonging to another region, until the
		// operator removes them.
		term := n.status().Term
		r.start(n1, n2)
		r.awaitForeignNodes(n, "n1", "n2")
		r.write(joiner)
		if n.status().Term != term {
			r.Error("the old nodes have caused an election")
		}
		r.assign(n, n1, roster.Leaving)
		r.awaitForeignNodes(n, "n2")
	})
}

// A node that is cut off from the leader must refuse to take a normal backup. If the caller accepts a stale backup, the
// node takes one, which must not claim to have any writes from after the partition began. A connected node must still
// take a current backup, even if the caller would accept a stale one.
func TestBackupIsAsNewAsAnyAnswerOrSaysSo(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, second, third := r.leaderAndFollowers()
		r.write(leader)
		r.cut(third, leader, second)
		cut := time.Now()
		if _, err := third.backups().Open(r.Context(), false); !errors.Is(err, node.ErrUnavailable) {
			r.Fatalf("a backup on a node with a lease but no leader returned %v; want ErrUnavailable", err)
		}
		r.write(leader)
		if b := r.backUp(third, true); b.Keys != 1 || b.CompleteUntil().After(cut) {
			r.Errorf("the node was cut off at %v, and its backup is %+v; want one key, and no claim to be complete after the cut",
				cut, b.Manifest)
		}
		r.unblock(third, leader, second)
		if b := r.backUp(second, true); b.Keys != 2 || !b.StaleSince.IsZero() {
			r.Errorf("the backup is %+v; want 2 keys, and not stale", b.Manifest)
		}
	})
}

// Clients open backup streams on two nodes, and do not read them. One node must still be able to shut down, and the
// other to install a snapshot from the leader. Reading the streams afterwards fails.
func TestUnreadBackupBlocksNeitherAShutdownNorASnapshotInstall(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, second, third := r.leaderAndFollowers()
		var streams []io.Reader
		for _, n := range []*simNode{leader, third} {
			stream, err := n.backups().Open(r.Context(), false)
			r.must(err)
			streams = append(streams, stream)
		}
		r.cut(third, leader, second)
		for _, n := range []*simNode{leader, second} { // both compact their logs, so that the third needs a snapshot
			n.configure = func(c *node.Config) { c.Timing.TrailingLogs = 1 }
			r.restart(n)
			r.write(n)
			r.write(n)
			r.stop(n)
			r.start(n)
		}
		r.healAndCheck()
		for i, want := range []error{node.ErrStopped, node.ErrUnavailable} {
			if _, err := io.ReadAll(streams[i]); !errors.Is(err, want) {
				r.Errorf("reading the backup returned %v, want %v", err, want)
			}
		}
	})
}

// Three nodes have the same backup schedule, and must take turns, so that each takes one of the first three backups.
// When two of them cannot, the third must take all backups, and keep the newest two. After a restart, it must still
// know of its last backup.
func TestNodesTakeTurnsAtBackups(t *testing.T) {
	simulate(t, 3, func(r *region) {
		const every = 4 * time.Second
		for _, n := range r.nodes {
			n.backups().Schedule(backup.Schedule{Every: every, Keep: 2, To: r.file(n.id + "-backups")})
		}
		var last protocol.BackupInfo
		made := 0
		awaitBackups := func(count int) (by []string) { // returns the ids of the nodes that took the backups
			for range count {
				before := last
				r.await("a backup", func() bool {
					last = r.nodes[0].status().Backups.Newest
					return last.Time.After(before.Time)
				})
				if gap := last.Time.Sub(before.Time); made > 0 && (gap < every || gap >= 3*every) {
					r.Errorf("%v passed between two backups; want at least %v and less than %v", gap, every, 3*every)
				}
				made++
				by = append(by, last.Node)
			}
			return slices.Sorted(slices.Values(by))
		}
		if by := strings.Join(awaitBackups(3), " "); by != "n1 n2 n3" {
			r.Errorf(`made by %s; want "n1 n2 n3"`, by)
		}
		// Now n3 is down, and n2 cannot write to its directory.
		r.kill(r.nodes[2])
		r.must(errors.Join(os.RemoveAll(r.file("n2-backups")), os.WriteFile(r.file("n2-backups"), nil, 0o600)))
		if by := strings.Join(awaitBackups(3), " "); by != "n1 n1 n1" || r.nodes[1].status().Backups.Error == "" {
			r.Errorf("the backups were taken by %s, and n2 reports %+v; want only n1, and an error from n2",
				by, r.nodes[1].status().Backups)
		}
		files, err := filepath.Glob(r.file("n1-backups/*"))
		r.must(err)
		if len(files) != 2+1 {
			r.Errorf("n1 has the files %v; want two backups and the revocation list", files)
		}
		if logged := strings.Count(r.log(), "backup_made"); logged != made {
			r.Errorf("%d backups were logged; want %d", logged, made)
		}
		r.nodes[0].configure = func(c *node.Config) {
			c.Backups = backup.Schedule{Every: day, Keep: 2, To: r.file("n1-backups")}
		}
		r.restart(r.nodes...)
		r.await("the restarted node finds its last backup", func() bool {
			return r.nodes[0].status().Backups.Newest.File == last.File
		})
	})
}

// The nodes n2 and n3 joined after the backup was taken, and are still running. The restore must learn of them from the
// revocation list, a newer file that also names the region's members. It must then refuse to proceed, because they
// respond.
func TestRestoreFindsNodesThatJoinedAfterTheBackup(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		r.nodes[0].backups().Schedule(backup.Schedule{To: r.file("backups")})
		b := r.backUp(r.nodes[0], false)
		n1, _, _ := r.grownToThree()
		r.kill(n1)
		_, err := node.PlanRestore(r.Context(), r.newHost("new").config(), r.check(b.file, r.lists()).Checked, n1.key.Public(), nil)
		r.checkRejected(err, "n2 still responds")
	})
}

// The plan's warnings appear in the dry run and in the final report.
func TestRestoreWarnsOfABackupFromTheFuture(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2, n3 := r.grownToThree()
		b := r.backUp(n3, false)
		r.kill(n1, n2, n3)
		for _, behind := range []time.Duration{0, 7 * time.Minute} {
			cfg := r.newHost("new").config()
			cfg.Now = func() time.Time { return time.Now().Add(-behind) }
			plan, err := node.PlanRestore(r.Context(), cfg, b.Checked, n1.key.Public(), nil)
			r.must(err)
			warnings := strings.Join(plan.Warnings, "\n")
			if got, want := strings.Contains(warnings, "dated in the future"), behind > 0; got != want {
				r.Errorf("%v behind: warned of the date: %v, want %v:\n%s", behind, got, want, warnings)
			}
		}
	})
}
