package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/durable/durabletest"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// While a node is not serving, it can provide neither a backup nor a revocation list. The scheduler must ask for each
// again every second. It must write no file and report no error, because the node already reports the cause.
func TestSchedulerWaitsWhileTheNodeIsNotServing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errNotServing := errors.New("the node is not serving")
		var backupAttempts, listAttempts atomic.Int32
		s := NewScheduler(Config{
			Logger: slog.New(slog.DiscardHandler),
			Now:    time.Now,
			Origin: func(context.Context) (Origin, error) {
				backupAttempts.Add(1)
				return Origin{}, errNotServing
			},
			List: func(context.Context) (*RevocationList, error) {
				listAttempts.Add(1)
				return nil, errNotServing
			},
		})
		dir := t.TempDir()
		s.SetSchedule(Schedule{Every: time.Hour, To: dir})
		go s.Run(t.Context())

		synctest.Wait()
		backupAttempts.Store(0)
		listAttempts.Store(0)
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if got := backupAttempts.Load(); got != 10 {
			t.Errorf("got %d attempts at a backup in 10 seconds; want 10", got)
		}
		if got := listAttempts.Load(); got != 10 {
			t.Errorf("got %d attempts at a revocation list in 10 seconds; want 10", got)
		}
		if got := s.Status().Error; got != "" {
			t.Errorf("the status has the error %q; want none", got)
		}
		if files := must.Get(os.ReadDir(dir)); len(files) != 0 {
			t.Errorf("the directory has the files %v; want none", files)
		}
	})
}

// A shutdown cancels a running backup. The resulting error is no fault of the backup directory, and must not be
// reported.
func TestSchedulerReportsNoFailureDuringShutdown(t *testing.T) {
	s := NewScheduler(Config{Logger: slog.New(slog.DiscardHandler), Now: time.Now})
	ctx, shutDown := context.WithCancel(t.Context())
	shutDown()
	s.setResult(ctx, &s.errBackup, "a scheduled backup failed", ctx.Err())
	if got := s.Status().Error; got != "" {
		t.Errorf("the status has the error %q; want none", got)
	}
}

// newServingScheduler returns the scheduler of the region's only node, with an hourly schedule. It uses the clock of a
// synctest bubble, which it first advances to the region's time.
func (r *region) newServingScheduler() *Scheduler {
	time.Sleep(time.Until(r.now))
	s := NewScheduler(Config{
		Node:         "a",
		Ring:         r.ring,
		Logger:       slog.New(slog.DiscardHandler),
		Now:          time.Now,
		SpaceCheck:   unlimitedSpace,
		Reconfigured: func() uint64 { return 0 },
		State:        func() *store.Store { return r.state },
		Origin:       func(context.Context) (Origin, error) { return r.manifest().Origin, nil },
		List: func(context.Context) (*RevocationList, error) {
			list := r.list()
			list.Time = time.Now()
			return list, nil
		},
		Open: func(ctx context.Context) (*Stream, error) {
			content := r.backup(func(m *Manifest) {
				m.Node = "a"
				m.Time = time.Now().UTC()
			})
			keyring, err := r.manifest().OpenKeyring(ctx, r.root)
			return &Stream{ReadCloser: io.NopCloser(bytes.NewReader(content)), Keyring: keyring}, err
		},
		PeerStatuses: func(context.Context) map[string]protocol.BackupStatus {
			return map[string]protocol.BackupStatus{}
		},
	})
	s.SetSchedule(Schedule{Every: time.Hour, Keep: 5, To: memdir.New(r.TB)})
	return s
}

// settle lets the scheduler finish its work, but is too short for its next poll.
func settle() {
	time.Sleep(100 * time.Millisecond)
	synctest.Wait()
}

// runScheduler runs a scheduler until the test ends, and returns once it has finished its first work.
func runScheduler(t *testing.T, s *Scheduler) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { s.Run(t.Context()) })
	settle()
}

func wantListIndex(t *testing.T, s *Scheduler, want uint64) {
	t.Helper()
	file, err := ReadRevocationFile(Dir(s.currentSchedule().To).ListPath("r1"))
	if err != nil {
		t.Fatal(err)
	}
	if got := file.lists[0].Index; got != want {
		t.Errorf("the revocation list has the index %d, want %d", got, want)
	}
}

// After a backup, the status must describe the file, and show neither work in progress nor a key without a backup. A
// restarted node must find that file.
func TestStatusDescribesTheNewestBackup(t *testing.T) {
	tier.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		r.key(1, "r1")
		s := r.newServingScheduler()
		start := time.Now()
		runScheduler(t, s)
		dir := Dir(s.currentSchedule().To)
		origin := r.manifest().Origin
		file := dir.backupPath(origin)
		want := protocol.BackupStatus{
			Every: time.Hour,
			Tried: start,
			Newest: protocol.BackupInfo{
				Node:   "a",
				File:   file,
				Index:  origin.Index,
				Time:   start,
				Bytes:  must.Get(os.Stat(file)).Size(),
				Covers: protocol.BackupCoverage{Timestamp: r.now, Versions: 1},
			},
			UnbackedInterval: minNewMaterialInterval,
		}
		if diff := cmp.Diff(want, s.Status()); diff != "" {
			t.Errorf("the status differs (-want +got):\n%s", diff)
		}

		restarted := r.newServingScheduler()
		restarted.loadNewest(t.Context(), dir, origin)
		want.Newest.Covers = protocol.BackupCoverage{}
		if diff := cmp.Diff(want.Newest, restarted.Status().Newest); diff != "" {
			t.Errorf("after a restart, the newest backup differs (-want +got):\n%s", diff)
		}
	})
}

// The list must name another member's backup, because a restore may get this host's directory alone.
func TestListRecordsTheBackupOfAnotherMember(t *testing.T) {
	tier.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		s := r.newServingScheduler()
		origin := r.manifest().Origin
		want := protocol.BackupInfo{Node: "b", File: "/backups/of-b.backup", Index: origin.Index, Time: time.Now()}
		s.cfg.PeerStatuses = func(context.Context) map[string]protocol.BackupStatus {
			return map[string]protocol.BackupStatus{"b": {Newest: want}}
		}
		runScheduler(t, s)
		file := must.Get(ReadRevocationFile(Dir(s.currentSchedule().To).ListPath("r1")))
		if diff := cmp.Diff(want, file.NewestBackup(origin.DataEpoch)); diff != "" {
			t.Errorf("the list's newest backup differs (-want +got):\n%s", diff)
		}
	})
}

// A key is created after a backup has taken its view of the state. It must count as having no backup.
func TestKeyCreatedDuringABackupCountsAsMissing(t *testing.T) {
	tier.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		s := r.newServingScheduler()
		open := s.cfg.Open
		s.cfg.Open = func(ctx context.Context) (*Stream, error) {
			defer r.key(1, "r1")
			return open(ctx)
		}
		r.ok(s.createBackup(t.Context(), s.currentSchedule(), "r1"))
		s.countUnbacked()
		if got := s.Status().Unbacked; got != 1 {
			t.Errorf("%d key versions have no backup, want 1", got)
		}
	})
}

// The keyring changes just after a backup. The next backup and the list must follow immediately, because a new
// holder opens no earlier backup, and only the list keeps a removed holder out of a restore.
func TestChangeOfTheKeyringIsBackedUpImmediately(t *testing.T) {
	tier.Slow(t)
	for name, every := range map[string]time.Duration{"with backups": time.Hour, "with only the list": 0} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRegion(t)
				s := r.newServingScheduler()
				s.SetSchedule(Schedule{Every: every, Keep: 5, To: memdir.New(t)})
				var changedAt atomic.Uint64
				s.cfg.Reconfigured = changedAt.Load
				runScheduler(t, s)
				r.key(1, "r1") // stands for the change
				changedAt.Store(r.manifest().Index)
				s.NotifyKeyringChanged()
				settle()
				wantListIndex(t, s, changedAt.Load())
				if got := s.Status().Newest.Index; every > 0 && got != changedAt.Load() {
					t.Errorf("the newest backup has the index %d, want %d", got, changedAt.Load())
				}
			})
		})
	}
}

// A node's directory cannot be written to. Once the operator sets another one, the errors must be gone, and the node
// must write the list and a backup without waiting for its next retry.
func TestNewScheduleRetriesFailedWorkImmediately(t *testing.T) {
	tier.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		s := r.newServingScheduler()
		file := filepath.Join(memdir.New(t), "file")
		r.ok(os.WriteFile(file, nil, 0o600))
		s.SetSchedule(Schedule{Every: time.Hour, Keep: 5, To: file})
		runScheduler(t, s)
		if s.Status().Error == "" {
			t.Fatal("the status has no error")
		}

		s.SetSchedule(Schedule{Every: time.Hour})
		settle()
		if got := s.Status(); got.Error != "" || got.Every != 0 {
			t.Errorf("without a directory, the status is %+v; want neither an error nor an interval", got)
		}

		s.SetSchedule(Schedule{Keep: 5, To: memdir.New(t)})
		settle()
		wantListIndex(t, s, r.manifest().Index)

		s.SetSchedule(Schedule{Every: time.Hour, Keep: 5, To: memdir.New(t)})
		settle()
		if got := s.Status(); got.Newest.File == "" {
			t.Errorf("the status is %+v, want a backup", got)
		}
	})
}

// Another node reports a new backup. This node must adopt it as the newest, and must rewrite its list, which would
// otherwise be older than the backup and be ignored by a restore.
func TestListFollowsTheBackupOfAnotherNode(t *testing.T) {
	tier.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		s := r.newServingScheduler()
		var peer atomic.Pointer[protocol.BackupInfo]
		peer.Store(new(protocol.BackupInfo))
		s.cfg.PeerStatuses = func(context.Context) map[string]protocol.BackupStatus {
			return map[string]protocol.BackupStatus{"b": {Newest: *peer.Load()}}
		}
		runScheduler(t, s)
		r.key(1, "r1")
		peer.Store(&protocol.BackupInfo{Node: "b", Index: r.manifest().Index, Time: time.Now()})
		time.Sleep(5 * time.Second)
		settle()
		if got := s.Status().Newest.Node; got != "b" {
			t.Errorf("the newest backup is of node %q, want b", got)
		}
		wantListIndex(t, s, r.manifest().Index)
	})
}

// Two nodes may both find that a backup is due. So a node must show itself as busy before it looks at the others for
// the last time, and must skip the backup if another one is busy by then.
func TestNodeSkipsABackupThatAnotherNodeHasClaimed(t *testing.T) {
	s := NewScheduler(Config{Node: "a", Now: time.Now, Reconfigured: func() uint64 { return 0 }})
	s.SetSchedule(Schedule{Every: time.Hour, To: "unused"})
	s.cfg.PeerStatuses = func(context.Context) map[string]protocol.BackupStatus {
		return map[string]protocol.BackupStatus{"b": {Busy: s.Status().Busy}} // b becomes busy when a does
	}
	if s.claimBackup(t.Context(), false) {
		t.Error("both nodes take the backup")
	}
	if got := s.Status().Tried; !got.IsZero() {
		t.Errorf("the node reports an attempt at %v, want none", got)
	}
}

// A backup is announced only once it is durable, because an operator may then remove the holder of the older ones.
// Whatever the result, the backup's copy of the keyring must be wiped.
func TestBackupIsAnnouncedOnlyOnceItIsDurable(t *testing.T) {
	tier.Slow(t)
	durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
		synctest.Test(t, func(t *testing.T) {
			s := newRegion(t).newServingScheduler()
			stream := must.Get(s.cfg.Open(t.Context()))
			s.cfg.Open = func(context.Context) (*Stream, error) { return stream, nil }
			fault.Run(func() error { return s.createBackup(t.Context(), s.currentSchedule(), "r1") })
			if got := s.Status().Newest.File; (got == "") != (fault.Path() != "") {
				t.Errorf("the failed sync is %q, but the newest backup is %q", fault.Path(), got)
			}
			if _, err := stream.Keyring.Derive(crypto.PurposeDigest); !errors.Is(err, crypto.ErrKeyringClosed) {
				t.Errorf("using the backup's keyring returned %v, want ErrKeyringClosed", err)
			}
		})
	})
}
