package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/internal/lease"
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
	confirm *confirmer
	clocks  *clockWatch
	ctx     context.Context
	close   context.CancelFunc
}

// leading reports whether the node leads term t now. Raft stores a higher term
// before it answers anything in it, so the term is read on both sides.
func (r *replica) leading(t uint64) bool {
	return r.CurrentTerm() == t && r.State() == raft.Leader && r.CurrentTerm() == t
}

// term returns the open term, nil while the node does not lead one.
func (l *leadership) term() *openTerm {
	n := l.node
	if t := l.open.Load(); t != nil && n.raft.leading(t.number) {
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
			n.unheard.campaignAsUsual()
			l.openWhileLeading(ctx)
		}
	}
}

// openWhileLeading tries until the term is open or lost.
func (l *leadership) openWhileLeading(ctx context.Context) {
	n := l.node
	const pause = 50 * time.Millisecond
	for number := n.raft.CurrentTerm(); n.raft.leading(number) && ctx.Err() == nil; {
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
	if err := n.raft.barrier(ctx); err != nil {
		return err
	}
	if !n.raft.leading(number) {
		return raft.ErrLeadershipLost
	}
	last, err := store.FromView(n.store, lastStamp)
	if err != nil {
		return err
	}
	n.writer.stamps.raise(last)

	t := &openTerm{number: number, opened: n.cfg.BootTime()}
	t.ctx, t.close = context.WithCancel(ctx)
	t.confirm = ForTerm(t.ctx, number, pollerConfig{
		OtherVoters: n.raft.otherVoters,
		Heartbeat:   n.cfg.Timing.Heartbeat,
		Now:         n.cfg.Now,
		Life:        &n.life,
		Members:     n.members,
		Peers:       n.peers,
	})
	t.clocks = newClockWatch(clockWatchConfig{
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
	n.log.Info("leading", "term", number, "applied", n.machine.applied.load())
	n.life.Go(func() { n.unheard.watch(t.ctx) })
	n.life.Go(func() { l.runLeaderJobs(t) })
	n.life.Go(l.newSteward(t).run)
	return nil
}

func (l *leadership) closeTerm() {
	n := l.node
	if t := l.open.Swap(nil); t != nil {
		t.close()
	}
	n.leases.layer.CloseTerm()
}

// barrier returns once this leader has committed a new entry, and applied all before it.
func (r *replica) barrier(ctx context.Context) error {
	return r.Pending.give(ctx, func() raft.Future { return r.Barrier(r.cfg.Hold) })
}

func (l *leadership) newSteward(t *openTerm) *steward {
	n := l.node
	cfg := stewardConfig{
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
	return newSteward(n.membership, cfg)
}
