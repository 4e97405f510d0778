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

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/cluster/backup"
	"meridian/cluster/clustertest"
	"meridian/cluster/roster"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

func (n *node) backups() *cluster.Backups { return n.open.Load().Backups() }

// savedBackup is a backup, checked.
type savedBackup struct {
	*backup.Checked
	file []byte
}

func (r *region) backUp(n *node, mayBeStale bool) savedBackup {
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

// continueWith starts the only node of a successor.
func (r *region) continueWith(n *node) *cluster.RecoveryReport {
	r.Helper()
	r.former, r.era = append(r.former, r.nodes...), r.era+1
	n.era = r.era
	r.setNodes([]*node{n})
	r.start(n)
	r.awaitService(n)
	untold, err := cluster.PendingRecoveryReport(n.dir)
	r.must(err)
	return untold
}

func (r *region) restoreOn(id string, b savedBackup) (*node, *cluster.RecoveryReport) {
	r.Helper()
	n := r.newHost(id)
	r.voters = nil
	plan, err := cluster.PlanRestore(r.Context(), n.config(), b.Checked, n.key.Public(), n.key.Public())
	r.must(err)
	r.must(plan.Do(r.Context(), bytes.NewReader(b.file)))
	return n, r.continueWith(n)
}

func (r *region) propose(n *node, c *storepb.Command) {
	r.Helper()
	r.must(clustertest.ProposeWithRetry(r.Context(), n.open.Load(), c))
}

func deletion(key crypto.KeyID, days uint32) *storepb.Command {
	return &storepb.Command{Body: &storepb.Command_ScheduleKeyDeletion{ScheduleKeyDeletion: &storepb.ScheduleKeyDeletion{KeyId: key[:], Days: days}}}
}

func cancellation(key crypto.KeyID) *storepb.Command {
	return &storepb.Command{Body: &storepb.Command_CancelKeyDeletion{CancelKeyDeletion: &storepb.CancelKeyDeletion{KeyId: key[:]}}}
}

// key returns nil for one that is not there.
func (r *region) key(n *node, id crypto.KeyID) (k *store.Key) {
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

// stopAllFor stops the only node for a while.
func (r *region) stopAllFor(d time.Duration) {
	r.kill(r.nodes...)
	time.Sleep(d)
	r.start(r.nodes...)
	r.awaitService(r.nodes...)
}

func (r *region) awaitForeignNodes(at *node, ids ...string) {
	r.Helper()
	slices.Sort(ids)
	r.await(at.id+" tells of "+strings.Join(ids, ", "), func() bool {
		var told []string
		for _, s := range at.status().Strays {
			if s.Foreign {
				told = append(told, s.ID)
			}
		}
		return slices.Equal(slices.Sorted(slices.Values(told)), ids)
	})
}

func TestRestoreAfterACancelledDeletionWasDue(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		old := r.nodes[0]
		r.write(old)
		r.write(old)
		kept, meant := r.keys[0], r.keys[1]
		r.propose(old, deletion(kept, 7))
		r.propose(old, deletion(meant, 8))
		b := r.backUp(old, false)
		r.propose(old, cancellation(kept))
		r.kill(old)
		time.Sleep(100 * day) // beyond every certificate, too
		n, told := r.restoreOn("new", b)
		r.checkNoLostWrites(n)
		if due := r.key(n, kept).DeleteAt; len(told.Deletions) != 2 || !told.Deletions[0].Due.Equal(due) || due.Sub(told.At) != 7*day {
			r.Errorf("due %v; told %+v; want len(told.Deletions) = 2, told.Deletions[0].Due = %v and "+
				"due.Sub(told.At) = %v", due, told, due, 7*day)
		}
		r.stopAllFor(7*day - time.Minute)
		r.advance(2 * severalElections)
		r.propose(n, cancellation(kept))
		r.stopAllFor(time.Minute)
		r.keys = r.keys[:1]
		r.await("the other is destroyed", func() bool { return r.key(n, meant) == nil })
	})
}

func TestRestoreByTheListOfDestroyedKeys(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		old := r.nodes[0]
		old.configure = func(c *cluster.Config) { c.Backups.To = r.file("backups") }
		for range 4 {
			r.write(old)
		}
		again, off, putOff, gone := r.keys[0], r.keys[1], r.keys[2], r.keys[3]
		r.propose(old, deletion(putOff, 7))
		b := r.backUp(old, false)
		r.advance(time.Second)
		r.propose(old, cancellation(putOff))
		r.propose(old, deletion(putOff, 30))
		r.propose(old, deletion(gone, 7))
		r.keys = r.keys[:2]
		r.stopAllFor(7 * day)
		r.advance(2 * time.Second) // the list of the start is written, so only an update can have what follows
		r.propose(old, clustertest.Disable(again))
		r.await("it is destroyed", func() bool { return r.key(old, gone) == nil })
		r.propose(old, clustertest.Disable(off))
		r.propose(old, clustertest.Enable(again))
		r.advance(time.Second)
		r.kill(old)
		n, _ := r.restoreOn("new", r.check(b.file, r.lists()))
		if k := r.key(n, putOff); k.State != store.Disabled || !k.DeleteAt.IsZero() {
			r.Errorf("its deletion was put off: %+v; want State = Disabled and a zero DeleteAt", k)
		}
		if r.key(n, gone) != nil || r.key(n, off).State != store.Disabled || r.key(n, again).State != store.Enabled {
			r.Errorf("destroyed: %v\ndisabled: %v\nenabled again: %v", r.key(n, gone), r.key(n, off), r.key(n, again))
		}
	})
}

func TestOldNodesComeBackAfterARestore(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1, n2, n3 := r.grownToThree()
		token := r.token(n1)
		r.write(n1)
		b := r.backUp(n3, false)
		r.propose(n1, clustertest.Describe(r.keys[0], "lost"))
		answered := n1.status().Applied
		r.kill(n1, n2)
		_, err := cluster.PlanRestore(r.Context(), r.newHost("new").config(), b.Checked, n1.key.Public(), nil)
		r.checkRejected(err, "n3 still responds")
		r.kill(n3)

		n, told := r.restoreOn("new", b)
		r.must(n.open.Load().ReadWith(r.Context(), cluster.ReadOptions{MinIndex: answered + 1<<31}, func(*store.View) error { return nil }))
		token.Address = n.address
		_, err = r.requestJoin(r.newHost("late"), token)
		r.checkRejected(err, "token")
		heir := r.newHost("heir")
		heir.address = n3.address
		if r.joinAndStart(heir, r.token(n)); !heir.open.Load().Restored().Equal(told.At) {
			r.Errorf("a joiner takes requests from %v on; want %v", heir.open.Load().Restored(), told.At)
		}
		term := n.status().Term
		r.start(n1, n2)
		r.awaitForeignNodes(n, "n1", "n2")
		if r.write(heir); n.status().Term != term {
			r.Error("the old nodes have caused an election")
		}
		r.assign(n, n1, roster.Leaving)
		r.awaitForeignNodes(n, "n2")
	})
}

func TestBackupIsAsNewAsAnyAnswerOrSaysSo(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, second, third := r.leaderAndFollowers()
		r.write(leader)
		r.cut(third, leader, second)
		cut := time.Now()
		if _, err := third.backups().Open(r.Context(), false); !errors.Is(err, cluster.ErrUnavailable) {
			r.Fatalf("with a lease, but without a leader: %v; want cluster.ErrUnavailable", err)
		}
		r.write(leader)
		if b := r.backUp(third, true); b.Keys != 1 || b.CompleteUntil().After(cut) {
			r.Errorf("cut off at %v: %+v", cut, b.Manifest)
		}
		r.unblock(third, leader, second)
		if b := r.backUp(second, true); b.Keys != 2 || !b.StaleSince.IsZero() {
			r.Errorf("backUp() returned %+v; want b.Keys = 2 and a zero b.StaleSince", b.Manifest)
		}
	})
}

func TestBackupThatIsNotReadHoldsNothingUp(t *testing.T) {
	simulate(t, 3, func(r *region) {
		leader, second, third := r.leaderAndFollowers()
		var streams []io.Reader
		for _, n := range []*node{leader, third} {
			stream, err := n.backups().Open(r.Context(), false)
			r.must(err)
			streams = append(streams, stream)
		}
		r.cut(third, leader, second)
		for _, n := range []*node{leader, second} { // both cut their logs, so that the third needs a snapshot
			n.configure = func(c *cluster.Config) { c.Timing.TrailingLogs = 1 }
			r.restart(n)
			r.write(n)
			r.write(n)
			r.stop(n)
			r.start(n)
		}
		r.healAndCheck()
		for i, want := range []error{cluster.ErrStopped, cluster.ErrUnavailable} {
			if _, err := io.ReadAll(streams[i]); !errors.Is(err, want) {
				r.Errorf("%v, want %v", err, want)
			}
		}
	})
}

func TestNodesTakeTurnsAtBackups(t *testing.T) {
	simulate(t, 3, func(r *region) {
		const every = 4 * time.Second
		for _, n := range r.nodes {
			n.backups().Schedule(backup.Schedule{Every: every, Keep: 2, To: r.file(n.id + "-backups")})
		}
		var last protocol.BackupInfo
		made := 0
		turns := func(count int) (by []string) {
			for range count {
				before := last
				r.await("a backup", func() bool { last = r.nodes[0].status().Backups.Newest; return last.Time.After(before.Time) })
				if gap := last.Time.Sub(before.Time); made > 0 && (gap < every || gap >= 3*every) {
					r.Errorf("%v between two backups", gap)
				}
				made, by = made+1, append(by, last.Node)
			}
			return slices.Sorted(slices.Values(by))
		}
		if by := strings.Join(turns(3), " "); by != "n1 n2 n3" {
			r.Errorf(`made by %s; want "n1 n2 n3"`, by)
		}
		r.kill(r.nodes[2])
		r.must(errors.Join(os.RemoveAll(r.file("n2-backups")), os.WriteFile(r.file("n2-backups"), nil, 0o600)))
		if by := strings.Join(turns(3), " "); by != "n1 n1 n1" || r.nodes[1].status().Backups.Error == "" {
			r.Errorf("made by %s; n2 says %+v", by, r.nodes[1].status().Backups)
		}
		files, err := filepath.Glob(r.file("n1-backups/*"))
		if r.must(err); len(files) != 2+1 || strings.Count(r.log(), "backup_made") != made {
			r.Errorf("%d turns have left %v", made, files)
		}
		r.nodes[0].configure = func(c *cluster.Config) { c.Backups = backup.Schedule{Every: day, Keep: 2, To: r.file("n1-backups")} }
		r.restart(r.nodes...)
		r.await("the next process knows the last one", func() bool { return r.nodes[0].status().Backups.Newest.File == last.File })
	})
}

func TestRestoreFindsNodesThatJoinedAfterTheBackup(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		r.nodes[0].backups().Schedule(backup.Schedule{To: r.file("backups")})
		b := r.backUp(r.nodes[0], false)
		n1, _, _ := r.grownToThree()
		r.kill(n1)
		_, err := cluster.PlanRestore(r.Context(), r.newHost("new").config(), r.check(b.file, r.lists()).Checked, n1.key.Public(), nil)
		r.checkRejected(err, "n2 still responds")
	})
}
