package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/google/uuid"

	"meridian/cluster/api/protocol"
	"meridian/cluster/keys"
	"meridian/cluster/wait"
	"meridian/store"
)

// Schedule says which backups a node makes.
type Schedule struct {
	Every time.Duration // 0: only the list is written
	Keep  int
	To    string // empty: nothing is
}

// Config is what a Scheduler has to know of its node.
type Config struct {
	Node         string
	Ring         keys.Ring
	Logger       *slog.Logger
	Now          func() time.Time
	Room         func(dir string) error // says why no more may be written there
	Reconfigured func() uint64          // the index at which the members have last changed

	State func() *store.Store
	// StartIndex returns where the log ended at the start, if the node has been the region's only member since then and
	// dir has been its directory for backups.
	StartIndex func(dir string) (index uint64, alone bool)
	// CatchUp returns an index that is not below any that was committed before the call.
	CatchUp func(context.Context) (uint64, error)
	// RolledBack is told of such a list, and reports whether the node goes on.
	RolledBack func(listIndex uint64) bool

	// These fail while the node does not serve.
	Origin func(context.Context) (Origin, error)
	List   func(context.Context) (*List, error)
	Open   func(context.Context) (io.ReadCloser, error)
	// Others returns what the other members say that serve.
	Others func(context.Context) map[string]protocol.BackupStatus
}

// Scheduler makes a node's share of the region's backups, and keeps the list in its folder up to date.
type Scheduler struct {
	cfg                    Config
	rescheduled, withdrawn chan struct{}
	writer                 string // of its lists
	began                  time.Time
	counted                versionCount // only takeTurns uses it
	recount                atomic.Bool

	mu                 sync.Mutex
	schedule           Schedule
	status             protocol.BackupStatus
	errBackup, errList error
}

// NewScheduler makes one that has nothing to do yet.
func NewScheduler(cfg Config) *Scheduler {
	return &Scheduler{cfg: cfg, rescheduled: make(chan struct{}, 1), withdrawn: make(chan struct{}, 1), writer: uuid.NewString()}
}

func (s *Scheduler) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// Set changes the schedule, and has what failed tried again.
func (s *Scheduler) Set(schedule Schedule) {
	if schedule.To == "" {
		schedule.Every = 0
	}
	s.locked(func() {
		s.schedule, s.status.Every, s.status.Tried, s.errBackup, s.errList = schedule, schedule.Every, time.Time{}, nil, nil
	})
	wait.Signal(s.rescheduled)
	s.Withdrawn()
}

func (s *Scheduler) current() (schedule Schedule) {
	s.locked(func() { schedule = s.schedule })
	return schedule
}

// Withdrawn says that the list may have changed. It does not block.
func (s *Scheduler) Withdrawn() {
	s.recount.Store(true)
	wait.Signal(s.withdrawn)
}

// Status returns what the node says.
func (s *Scheduler) Status() protocol.BackupStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := s.status
	status.Conflict = errors.Is(s.errList, errOtherRegion) || errors.Is(s.errList, errRolledBack)
	switch err := cmp.Or(s.errBackup, s.errList); {
	case !status.Busy.IsZero() && !within(stalledAfter, status.Busy, s.cfg.Now()):
		status.Error = s.schedule.To + " does not answer"
	case errors.Is(err, syscall.EROFS):
		status.Error = fmt.Sprintf("%v; under systemd allow ReadWritePaths=%s with systemctl edit, and restart", err, s.schedule.To)
	case err != nil:
		status.Error = err.Error()
	}
	return status
}

// report notes how work in the folder has ended.
func (s *Scheduler) report(ctx context.Context, last *error, what string, err error) {
	if ctx.Err() != nil {
		return
	}
	s.locked(func() { *last = err })
	if err != nil {
		s.cfg.Logger.Error(what, "event", "backup_failed", "error", err)
	}
}

// Run works until ctx ends. It does not wait for a folder that hangs.
func (s *Scheduler) Run(ctx context.Context) {
	s.began = s.cfg.Now()
	var wg sync.WaitGroup
	wg.Go(func() { s.keepList(ctx) })
	wg.Go(func() { s.takeTurns(ctx) })
	<-ctx.Done()
	limit, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if wait.InTime(limit, func() error { wg.Wait(); return nil }) != nil {
		s.cfg.Logger.Warn("the folder of the backups does not answer", "folder", s.current().To)
	}
}

func (s *Scheduler) keepList(ctx context.Context) {
	for again := time.Duration(0); wait.Sleep(ctx, again, s.withdrawn) == nil; {
		again = s.writeList(ctx)
	}
}

// writeList returns when it is to be written again although nothing changes: its time says up to when it is known to be right.
func (s *Scheduler) writeList(ctx context.Context) time.Duration {
	const refresh = 15 * time.Minute
	to := Folder(s.current().To)
	if to == "" {
		return refresh
	}
	list, err := s.cfg.List(ctx)
	if err != nil { // the node says why it does not serve
		return time.Second
	}
	list.Writer = s.writer
	err = s.checkRollback(ctx, to, list.Origin)
	if err == nil {
		err = cmp.Or(to.putList(list, s.cfg.Node, s.cfg.Ring), to.pendingRollback(list.Region))
	}
	s.report(ctx, &s.errList, "the list of destroyed keys is not written", err)
	if err != nil {
		return retryAfter
	}
	// Every key was looked at. The rest keeps a stream of changes from taking a core.
	_ = wait.Sleep(ctx, min(20*s.cfg.Now().Sub(list.Time), 10*time.Second), nil) // the caller ends with ctx
	return refresh
}

func (s *Scheduler) takeTurns(ctx context.Context) {
	var seen string // the folder whose backups are known
	for pause := time.Duration(0); wait.Sleep(ctx, pause, s.rescheduled) == nil; {
		schedule := s.current()
		pause = time.Hour
		if schedule.Every == 0 {
			continue
		}
		origin, err := s.cfg.Origin(ctx)
		pause = time.Second
		if err != nil { // the node says why it does not serve
			continue
		}
		pause = min(schedule.Every/10, 5*time.Second)
		if seen != schedule.To {
			seen = schedule.To
			s.recall(ctx, Folder(seen), origin)
		}
		s.countUnbacked()
		if s.claim(ctx) {
			s.report(ctx, &s.errBackup, "a scheduled backup has failed", s.make(ctx, schedule, origin.Region))
		}
		s.countUnbacked()
		s.locked(func() { s.status.Busy = time.Time{} })
	}
}

// versionCount is what the number of versions without a backup depends on.
type versionCount struct {
	newest   protocol.BackupInfo
	versions uint64
}

// countUnbacked updates Status.Unbacked. It looks at every version, so it does that only after a change.
func (s *Scheduler) countUnbacked() {
	newest := s.Status().Newest
	unbacked, err := store.FromView(s.cfg.State(), func(v *store.View) (int, error) {
		now := versionCount{newest, v.Totals().Versions}
		if !s.recount.Swap(false) && now == s.counted {
			return s.Status().Unbacked, nil
		}
		s.counted = now
		return Lacks(newest, v)
	})
	if err != nil {
		s.recount.Store(true)
		s.cfg.Logger.Warn("the key versions without a backup are not counted", "error", err)
		return
	}
	s.locked(func() { s.status.Unbacked = unbacked })
}

func (s *Scheduler) getOn() { s.locked(func() { s.status.Busy = s.cfg.Now() }) }

// recall finds the newest backup of an earlier process.
func (s *Scheduler) recall(ctx context.Context, f Folder, of Origin) {
	s.getOn()
	all, err := f.Backups(of)
	s.report(ctx, &s.errBackup, "the folder of the backups can't be read", err)
	if len(all) > 0 {
		s.locked(func() { s.status.Newest = all[len(all)-1] })
	}
}

// claim asks the others, says that this node is busy, and asks again: of two that do so at once, one at least sees the other.
func (s *Scheduler) claim(ctx context.Context) bool {
	own := s.Status()
	own.Busy = time.Time{}
	for range 2 {
		nodes := s.cfg.Others(ctx)
		now := s.cfg.Now()
		nodes[s.cfg.Node] = own
		s.learn(Newest(nodes, now))
		if whoseTurn(nodes, s.cfg.Reconfigured(), now) != s.cfg.Node {
			return false
		}
		s.getOn()
	}
	s.locked(func() { s.status.Tried = s.cfg.Now() })
	return true
}

// learn takes the region's newest backup, which no list should be older than.
func (s *Scheduler) learn(newest protocol.BackupInfo) {
	s.locked(func() {
		if newest.Index > s.status.Newest.Index {
			s.Withdrawn()
		}
		s.status.Newest = newest
	})
}
