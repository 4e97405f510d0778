package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/internal/lease"
	"meridian/cluster/wait"
	"meridian/store"
)

// openTerm is a term that this node leads and whose barrier it has applied, so
// that its state covers everything that earlier leaders can have acknowledged.
type openTerm struct {
	number  uint64
	opened  lease.Instant
	confirm *confirmer
	ctx     context.Context
	close   context.CancelFunc
}

// leading reports whether the node leads term t now. Raft stores a higher term
// before it answers anything in it, so the term is read on both sides.
func (n *Node) leading(t uint64) bool {
	return n.raft.CurrentTerm() == t && n.raft.State() == raft.Leader && n.raft.CurrentTerm() == t
}

// term returns the open term, nil while the node does not lead one.
func (n *Node) term() *openTerm {
	if t := n.open.Load(); t != nil && n.leading(t.number) {
		return t
	}
	return nil
}

// lead owns the open term: it opens one after each election that the node wins
// and closes it when the node steps down.
func (n *Node) lead(ctx context.Context, notify <-chan bool) {
	for {
		select {
		case <-ctx.Done():
			n.closeTerm()
			return
		case won := <-notify:
			n.closeTerm()
			if !won {
				continue
			}
			n.unheard.campaignAsUsual()
			n.openWhileLeading(ctx)
		}
	}
}

// openWhileLeading tries until the term is open or lost.
func (n *Node) openWhileLeading(ctx context.Context) {
	const pause = 50 * time.Millisecond
	for number := n.raft.CurrentTerm(); n.leading(number) && ctx.Err() == nil; {
		err := n.openTerm(ctx, number)
		if err == nil {
			return
		}
		n.log.Warn("the term could not be opened", "term", number, "error", err)
		_ = wait.Sleep(ctx, pause, nil) // the loop looks at ctx
	}
}

func (n *Node) openTerm(ctx context.Context, number uint64) error {
	opening, ok := n.leases.layer.BeginTerm()
	if !ok || opening.Term != number {
		return raft.ErrLeadershipLost
	}
	if err := n.barrier(ctx); err != nil {
		return err
	}
	if !n.leading(number) {
		return raft.ErrLeadershipLost
	}
	last, err := store.FromView(n.store, lastStamp)
	if err != nil {
		return err
	}
	n.writer.stamps.raise(last)

	t := &openTerm{number: number, opened: n.cfg.BootTime()}
	t.ctx, t.close = context.WithCancel(ctx)
	t.confirm = newConfirmer(n.otherVoters, func(id raft.ServerID) { n.spawn(func() { n.confirmWith(t, id) }) })
	if !n.leases.layer.OpenTerm(opening) {
		t.close()
		return raft.ErrLeadershipLost
	}
	n.open.Store(t)
	n.leases.leaderChanged()
	n.log.Info("leading", "term", number, "applied", n.machine.applied.value.Load())
	n.spawn(func() { n.unheard.watch(t) })
	n.spawn(func() { n.runLeaderJobs(t) })
	n.spawn(newSteward(n, t).run)
	return nil
}

func (n *Node) closeTerm() {
	if t := n.open.Swap(nil); t != nil {
		t.close()
	}
	n.leases.layer.CloseTerm()
}

// errNotLeading: the node could not prove that it leads.
var errNotLeading = errors.New("cluster: not the leader")

// barrier returns once this leader has committed a new entry, and applied all before it.
func (n *Node) barrier(ctx context.Context) error {
	return n.futures.give(ctx, func() raft.Future { return n.raft.Barrier(n.cfg.Timing.Hold) })
}
