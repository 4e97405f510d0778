package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/internal/clockguard"
	"meridian/cluster/internal/jobs"
	"meridian/cluster/internal/lease"
	"meridian/cluster/internal/membership"
	"meridian/cluster/internal/quorum"
	"meridian/cluster/wait"
	"meridian/store"
)

// leadership owns the term that this node leads, and starts the work that only a leader does.
type leadership struct {
	node *Node
	open atomic.Pointer[openTerm]
}

// openTerm is a term that this node leads and whose barrier it has applied, so
// that its state covers everything that earlier leaders can have acknowledged.
type openTerm struct {
	number  uint64
	opened  lease.Instant
	confirm *quorum.Confirmer
	clocks  *clockguard.ClockWatch
	ctx     context.Context
	close   context.CancelFunc
}

// term returns the open term, nil while the node does not lead one.
func (l *leadership) term() *openTerm {
	n := l.node
	if t := l.open.Load(); t != nil && n.raft.Leading(t.number) {
		return t
	}
	return nil
}

// lead owns the open term: it opens one after each election that the node wins
// and closes it when the node steps down.
func (l *leadership) lead(ctx context.Context, notify <-chan bool) {
	n := l.node
	for {
		select {
		case <-ctx.Done():
			l.closeTerm()
			return
		case won := <-notify:
			l.closeTerm()
			if !won {
				continue
			}
			n.unheard.CampaignAsUsual()
			l.openWhileLeading(ctx)
		}
	}
}

// openWhileLeading tries until the term is open or lost.
func (l *leadership) openWhileLeading(ctx context.Context) {
	n := l.node
	const pause = 50 * time.Millisecond
	for number := n.raft.CurrentTerm(); n.raft.Leading(number) && ctx.Err() == nil; {
		err := l.openTerm(ctx, number)
		if err == nil {
			return
		}
		n.log.Warn("the term could not be opened", "term", number, "error", err)
		_ = wait.Sleep(ctx, pause, nil) // the loop looks at ctx
	}
}

func (l *leadership) openTerm(ctx context.Context, number uint64) error {
	n := l.node
	opening, ok := n.leases.layer.BeginTerm()
	if !ok || opening.Term != number {
		return raft.ErrLeadershipLost
	}
	if err := n.raft.CommitBarrier(ctx); err != nil {
		return err
	}
	if !n.raft.Leading(number) {
		return raft.ErrLeadershipLost
	}
	last, err := store.FromView(n.store, clockguard.LastStamp)
	if err != nil {
		return err
	}
	n.writer.stamps.Raise(last)

	t := &openTerm{number: number, opened: n.cfg.BootTime()}
	t.ctx, t.close = context.WithCancel(ctx)
	t.confirm = quorum.ForTerm(t.ctx, number, quorum.PollerConfig{
		OtherVoters: n.raft.OtherVoters,
		Heartbeat:   n.cfg.Timing.Heartbeat,
		Now:         n.cfg.Now,
		Life:        &n.life,
		Members:     n.members,
		Peers:       n.peers,
	})
	t.clocks = clockguard.NewClockWatch(clockguard.ClockWatchConfig{
		Term:      t.ctx,
		Confirmer: t.confirm,
		Clock:     n.writer.stamps,
		Guard:     n.horizon,
		Heartbeat: n.cfg.Timing.Heartbeat,
		SetAlarm:  n.metrics.clockAlarm,
		Now:       n.cfg.Now,
		Logger:    n.log,
	})
	if !n.leases.layer.OpenTerm(opening) {
		t.close()
		return raft.ErrLeadershipLost
	}
	l.open.Store(t)
	n.leases.leaderChanged()
	n.log.Info("leading", "term", number, "applied", n.machine.applied.Load())
	n.life.Go(func() { n.unheard.Watch(t.ctx) })
	n.life.Go(func() { l.runLeaderJobs(t) })
	n.life.Go(l.newSteward(t).Run)
	return nil
}

func (l *leadership) closeTerm() {
	n := l.node
	if t := l.open.Swap(nil); t != nil {
		t.close()
	}
	n.leases.layer.CloseTerm()
}

func (l *leadership) newSteward(t *openTerm) *membership.Steward {
	n := l.node
	cfg := membership.StewardConfig{
		Term:          t.ctx,
		IsTermOpen:    func() bool { return l.term() == t },
		Changed:       n.membershipChanged,
		IdleInterval:  n.cfg.Timing.Jobs,
		Leases:        n.leases.layer,
		BootTime:      n.cfg.BootTime,
		LimitedLogger: n.calmLog,
	}
	if n.cfg.Recorder != nil {
		cfg.RecordStep = n.cfg.Recorder.Steps
	}
	return membership.NewSteward(n.membership, cfg)
}

// runLeaderJobs makes the region if need be, then looks for what is due, for as
// long as the term is open.
func (l *leadership) runLeaderJobs(t *openTerm) {
	n := l.node
	defer n.metrics.notLeading()
	t.clocks.AgreedTime()
	if !n.formation.KeepMakingRegion(t.ctx) {
		return
	}
	due := l.jobsOf(t)
	complain := func(what string, err error) {
		if err != nil && t.ctx.Err() == nil {
			n.log.Warn(what, "error", err)
		}
	}
	complain("the feature level was not raised", n.levels.RaiseSettledLevel(t.ctx))
	complain("no transport key yet", due.EnsureTransportKey())
	ticker := time.NewTicker(n.cfg.Timing.Jobs)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-n.keys.Opened(): // what needs the keyring, such as the first transport key, was put off
		case <-t.ctx.Done():
			return
		}
		n.writer.leaveFullDisk(t)
		if !n.disk.Low() {
			complain("the feature level was not raised", n.levels.RaiseSettledLevel(t.ctx))
		}
		complain("work that is due was not finished", due.Do(t.clocks.AgreedTime()))
	}
}

func (l *leadership) jobsOf(t *openTerm) *jobs.Jobs {
	n := l.node
	return jobs.New(t.ctx, jobs.Config{
		Region: n.cfg.Region, KeyVersions: n.cfg.KeyVersions, KeyLimit: n.cfg.Keys, Hold: n.cfg.Timing.Hold, BootTime: n.cfg.BootTime,
		Logger: n.log, Metrics: n.metrics.jobs, Store: n.store, Keys: n.Material, Propose: n.Propose, DiskLow: n.disk.Low,
		Released: func(ctx context.Context, index uint64) error { return l.released(ctx, t.number, index) },
	})
}

// released waits until no node can answer from before an index, which this node
// has applied.
func (l *leadership) released(ctx context.Context, term, index uint64) error {
	n := l.node
	done := make(chan error, 1)
	n.leases.layer.Await(term, index, func(err error) { done <- err })
	n.leases.tick()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
