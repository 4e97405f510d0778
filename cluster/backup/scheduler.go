package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"uuid"

	"meridian/cluster/base/wait"
	"meridian/cluster/keys"
	"meridian/cluster/protocol"
	"meridian/store"
)

// Schedule configures a node's scheduled backups.
type Schedule struct {
	Every time.Duration // interval between backups; if 0, only the revocation list is written
	Keep  int           // number of backups to keep
	To    string        // the directory; if empty, nothing is written
	// MaxDelay is how long new key material may wait for a backup. A value below a minute means a minute.
	MaxDelay time.Duration
}

// Config connects a [Scheduler] to its node.
type Config struct {
	Node         string
	Ring         keys.Ring
	Logger       *slog.Logger
	Now          func() time.Time
	SpaceCheck   func(dir string) SpaceCheck // returns the check of the free space for one backup to dir
	Reconfigured func() uint64               // returns the index of the last change of the members or key holders

	State func() *store.Store
	// StartIndex returns the last log index at the node's start. alone reports whether, ever since, the node has been
	// the region's only member and dir has been its backup directory.
	StartIndex func(dir string) (index uint64, alone bool)
	// CatchUp returns an index that is at least as high as any that was committed before the call.
	CatchUp func(context.Context) (uint64, error)
	// RolledBack is called when the revocation list is ahead of the region's data. It reports whether the node keeps
	// running.
	RolledBack func(listIndex uint64) bool

	// Origin, List and Open return the current origin, revocation list and backup stream. They fail while the node is
	// not serving.
	Origin func(context.Context) (Origin, error)
	List   func(context.Context) (*RevocationList, error)
	Open   func(context.Context) (*Stream, error)
	// PeerStatuses returns the backup status of the other members that are serving, by id.
	PeerStatuses func(context.Context) map[string]protocol.BackupStatus
}

// Scheduler takes this node's share of the region's backups, and keeps the revocation list in its directory up to date.
// The members take turns without a coordinator, by comparing their statuses. It is safe for concurrent use.
type Scheduler struct {
	cfg                      Config
	rescheduled, listChanged chan struct{}
	writerID                 string // identifies the lists that this process writes
	startTime                time.Time
	requests                 atomic.Int64    // the calls of Request
	laterList                *RevocationFile // has revealed a rollback, and is not preserved yet; only listLoop uses it

	mu                 sync.Mutex
	schedule           Schedule
	status             protocol.BackupStatus
	errBackup, errList error
}

// NewScheduler returns a Scheduler without a schedule. Call SetSchedule and Run.
func NewScheduler(cfg Config) *Scheduler {
	return &Scheduler{
		cfg:         cfg,
		rescheduled: make(chan struct{}, 1),
		listChanged: make(chan struct{}, 1),
		writerID:    uuid.New().String(),
	}
}

func (s *Scheduler) withLock(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// SetSchedule changes the schedule, and clears earlier errors so that failed work is retried immediately.
func (s *Scheduler) SetSchedule(schedule Schedule) {
	if schedule.To == "" {
		schedule.Every = 0
	}
	s.withLock(func() {
		s.schedule = schedule
		s.status.Every = schedule.Every
		s.status.Tried = time.Time{}
		s.status.Kept = 0
		s.errBackup = nil
		s.errList = nil
	})
	wait.Signal(s.rescheduled)
	s.NotifyRevocation()
}

func (s *Scheduler) currentSchedule() (schedule Schedule) {
	s.withLock(func() { schedule = s.schedule })
	return schedule
}

// NotifyRevocation tells the scheduler that the revocation list may have changed. It does not block.
func (s *Scheduler) NotifyRevocation() {
	wait.Signal(s.listChanged)
}

// NotifyKeyringChanged wakes the scheduler, because a backup may be due early and the list may have changed. It does
// not block.
func (s *Scheduler) NotifyKeyringChanged() {
	s.withLock(func() {
		if s.errBackup == nil {
			s.status.Tried = time.Time{}
		}
	})
	wait.Signal(s.rescheduled)
	s.NotifyRevocation()
}

// Request makes a backup by this node due, for a change of its settings that the other members' backups may lack.
func (s *Scheduler) Request() {
	s.requests.Add(1)
	s.withLock(func() { s.status.Tried = time.Time{} })
	wait.Signal(s.rescheduled)
}

// Status returns this node's backup status, including the current error, if any.
func (s *Scheduler) Status() protocol.BackupStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := s.status
	status.Conflict = errors.Is(s.errList, errOtherRegion) || errors.Is(s.errList, errRolledBack)
	switch err := cmp.Or(s.errBackup, s.errList); {
	case !status.Busy.IsZero() && !isWithin(stallTimeout, status.Busy, s.cfg.Now()):
		status.Error = s.schedule.To + " is not responding"
	case errors.Is(err, syscall.EROFS):
		status.Error = fmt.Sprintf("%v; under systemd, add ReadWritePaths=%s with systemctl edit, and restart",
			err, s.schedule.To)
	case err != nil:
		status.Error = err.Error()
	}
	return status
}

// setResult stores err in *result, which is errBackup or errList, and logs it with message unless it is nil. It does
// nothing during shutdown.
func (s *Scheduler) setResult(ctx context.Context, result *error, message string, err error) {
	if ctx.Err() != nil {
		return
	}
	s.withLock(func() { *result = err })
	if err != nil {
		s.cfg.Logger.Error(message, "event", "backup_failed", "error", err)
	}
}

// Run writes backups and revocation lists until ctx is done. It then waits only briefly for its goroutines, because
// they may be stuck on a directory that hangs.
func (s *Scheduler) Run(ctx context.Context) {
	s.startTime = s.cfg.Now()
	var wg sync.WaitGroup
	wg.Go(func() { s.listLoop(ctx) })
	wg.Go(func() { s.backupLoop(ctx) })
	<-ctx.Done()
	limit, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	err := wait.Await(limit, func() error {
		wg.Wait()
		return nil
	})
	if err != nil {
		s.cfg.Logger.Warn("the backup directory is not responding", "folder", s.currentSchedule().To)
	}
}

// listLoop writes the revocation list whenever it may have changed, and periodically in between.
func (s *Scheduler) listLoop(ctx context.Context) {
	for delay := time.Duration(0); wait.Sleep(ctx, delay, s.listChanged) == nil; {
		delay = s.writeList(ctx)
	}
}

// writeList writes the revocation list, stores any write error in errList, and returns the delay until the next write.
// After a successful write it sleeps for up to 10 seconds. It writes nothing if there is no directory or the node is
// not serving.
//
// An unchanged list is rewritten too, because its time says until when it is known to be correct.
func (s *Scheduler) writeList(ctx context.Context) time.Duration {
	const refresh = 15 * time.Minute
	dir := Dir(s.currentSchedule().To)
	if dir == "" {
		return refresh
	}
	list, err := s.cfg.List(ctx)
	if err != nil { // the node is not serving, and reports that itself
		return time.Second
	}
	list.Writer = s.writerID
	list.NewestBackup = s.Status().Newest
	err = s.checkRollback(ctx, dir, list.Origin)
	if err == nil {
		err = cmp.Or(dir.PutList(list, s.cfg.Node, s.cfg.Ring), dir.pendingRollback(list.Region))
	}
	s.setResult(ctx, &s.errList, "cannot write the list of destroyed keys", err)
	if err != nil {
		return retryInterval
	}
	// The list can be long. Pause in proportion, so that a stream of changes cannot occupy a core.
	pause := min(20*s.cfg.Now().Sub(list.Time), 10*time.Second)
	// Every change to a replicated key asks for a new list, and replicas are added by the thousand.
	if slices.ContainsFunc(list.KeyRevocations, func(w store.KeyRevocation) bool { return w.Regions != "" }) {
		pause = max(pause, time.Second)
	}
	_ = wait.Sleep(ctx, pause, nil) // listLoop checks ctx
	return refresh
}

// backupLoop polls the members' statuses, and takes a backup whenever it is this node's turn.
func (s *Scheduler) backupLoop(ctx context.Context) {
	var loadedDir string // the directory whose existing backups have been read
	var served int64     // the requests that a backup has followed
	for pause := time.Duration(0); wait.Sleep(ctx, pause, s.rescheduled) == nil; {
		schedule := s.currentSchedule()
		pause = time.Hour
		if schedule.Every == 0 {
			continue
		}
		origin, err := s.cfg.Origin(ctx)
		pause = time.Second
		if err != nil { // the node is not serving, and reports that itself
			continue
		}
		pause = min(schedule.Every/10, 5*time.Second)
		if loadedDir != schedule.To {
			loadedDir = schedule.To
			s.loadNewest(ctx, Dir(loadedDir), origin)
		}
		s.countUnbacked()
		if requests := s.requests.Load(); s.claimBackup(ctx, requests > served) {
			err := s.createBackup(ctx, schedule, origin.Region)
			s.setResult(ctx, &s.errBackup, "a scheduled backup failed", err)
			if err == nil {
				served = requests
			}
		}
		s.countUnbacked()
		s.withLock(func() { s.status.Busy = time.Time{} })
	}
}

// countUnbacked updates the status with the number of key versions that no backup contains, and with how long they may
// wait for one.
func (s *Scheduler) countUnbacked() {
	newest := s.Status().Newest
	var isConfirmed bool
	unbacked, err := store.FromView(s.cfg.State(), func(v *store.View) (_ int, err error) {
		isConfirmed, err = v.PartnerHasVersionsSince(newest.CoveredUntil(), s.cfg.Now().Add(-confirmationTimeout))
		if err != nil {
			return 0, err
		}
		return CountMissingVersions(newest, v)
	})
	if err != nil {
		s.cfg.Logger.Warn("cannot count the key versions that are not backed up", "error", err)
		return
	}
	s.withLock(func() {
		s.status.Unbacked = unbacked
		s.status.UnbackedInterval = earlyInterval(s.schedule, newest, isConfirmed)
	})
}

// markProgress marks the node as busy now. If the time is not refreshed within stallTimeout, the node counts as
// stalled.
func (s *Scheduler) markProgress() { s.withLock(func() { s.status.Busy = s.cfg.Now() }) }

// loadNewest puts the newest backup that is already in dir, for example from an earlier process, into the status. It
// stores any error in errBackup, and leaves the node marked as busy.
func (s *Scheduler) loadNewest(ctx context.Context, dir Dir, origin Origin) {
	s.markProgress()
	all, err := dir.Backups(origin)
	s.setResult(ctx, &s.errBackup, "cannot read the backup directory", err)
	if len(all) > 0 {
		s.setNewest(all[len(all)-1])
	}
}

// claimBackup reports whether this node should take a backup now. It checks whose turn it is, marks itself busy, and
// checks again. If two nodes do that concurrently, at least one of them sees that the other is busy. The caller must
// clear status.Busy afterwards, whatever the result. claimBackup also updates status.Newest from the other members.
func (s *Scheduler) claimBackup(ctx context.Context, isRequested bool) bool {
	local := s.Status()
	local.Busy = time.Time{}
	for range 2 {
		nodes := s.cfg.PeerStatuses(ctx)
		now := s.cfg.Now()
		nodes[s.cfg.Node] = local
		s.setNewest(Newest(nodes, now))
		next := nextBackupNode(nodes, s.cfg.Reconfigured(), now)
		if isRequested && !isWithin(retryInterval, local.Tried, now) {
			next = s.cfg.Node
		}
		if next != s.cfg.Node {
			return false
		}
		s.markProgress()
	}
	s.withLock(func() { s.status.Tried = s.cfg.Now() })
	return true
}

// setNewest stores the region's newest backup. If that backup is new, it triggers a write of the revocation list,
// because the list names the backup and should not be older than it.
func (s *Scheduler) setNewest(newest protocol.BackupInfo) {
	s.withLock(func() {
		if newest.Index > s.status.Newest.Index {
			s.NotifyRevocation()
		}
		s.status.Newest = newest
	})
}
