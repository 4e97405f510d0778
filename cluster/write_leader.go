package cluster

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/internal/clockguard"
	"meridian/cluster/internal/diskspace"
	"meridian/cluster/internal/nodeerr"
	"meridian/store/storepb"
)

// submit gives a proposal its place before Raft, or says why it has none.
func (w *writer) submit(p *proposal, c *storepb.Command) (a attempt, ok bool) {
	n := w.node
	t := n.leadership.term()
	if t == nil {
		return attempt{outcome: notLeader, reason: nodeerr.ErrNotLeader}, false
	}
	if err := n.life.Err(); err != nil {
		return attempt{outcome: notLeader, reason: err}, false
	}
	if full := w.blockingDisk(t); full != "" && !diskspace.AllowedOnLowDisk(c) {
		return attempt{outcome: diskIsFull, reason: &DiskFullError{Leader: n.cfg.NodeID, Node: full}}, false
	}
	if c.GetScheduleKeyDeletion() != nil {
		if err := t.clocks.MayBeginWait(); err != nil {
			return attempt{outcome: notLeader, reason: err}, false
		}
	}
	if a, ok := w.count(); !ok {
		return a, false
	}
	w.queue.add(p)
	return attempt{}, true
}

// count enters a proposal among those that wait, until it is answered.
func (w *writer) count() (a attempt, ok bool) {
	if w.waiting.Add(1) > maxWaiting {
		w.waiting.Add(-1)
		return attempt{outcome: throttled, reason: ErrThrottled}, false
	}
	if !w.node.raft.Pending.Begin() {
		w.waiting.Add(-1)
		return attempt{outcome: notLeader, reason: ErrStopped}, false
	}
	return attempt{}, true
}

// commit hands a batch to Raft and returns when all of it is answered, which
// is when it is applied here. The writes are not acknowledged then: that waits for
// the other nodes, and the next batch does not.
func (w *writer) commit(batch []*proposal) {
	n := w.node
	stamp, unconfirmed := w.stamps.Next(func(wanted int64) (int64, error) { return n.horizon.Limit(n.life.Ctx, wanted) })
	futures := make([]raft.ApplyFuture, len(batch))
	for i, p := range batch {
		if p.taken.Swap(true) { // nobody waits for it
			w.answered(p, attempt{})
			continue
		}
		if unconfirmed != nil {
			w.answered(p, attempt{outcome: notLeader, reason: unconfirmed})
			continue
		}
		data := clockguard.Stamped(p.command, stamp)
		futures[i] = n.raft.Apply(data, max(time.Until(p.deadline), time.Millisecond)) // 0 would be no limit
	}
	for i, p := range batch {
		if futures[i] == nil {
			continue
		}
		a := outcomeOf(futures[i])
		if a.outcome != decided {
			w.answered(p, a)
			continue
		}
		// Refusals wait for the other nodes as well: they tell of the state.
		n.leases.layer.Await(a.term, a.index, func(err error) {
			if err != nil {
				a = attempt{outcome: unknown, reason: err}
			}
			w.answered(p, a)
		})
	}
	n.leases.tick()
}

// answered ends a proposal.
func (w *writer) answered(p *proposal, a attempt) {
	w.node.raft.Pending.End()
	w.waiting.Add(-1)
	p.done <- a
}

// outcomeOf waits for a future and sorts its end into decided, not started and
// unknown.
func outcomeOf(f raft.ApplyFuture) attempt {
	err := f.Error()
	switch {
	case err == nil:
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout):
		// Raft did not take the entry: these are answered before it enters the log.
		return attempt{outcome: notLeader, reason: err}
	default:
		return attempt{outcome: unknown, reason: err}
	}
	switch r := f.Response().(type) {
	case applyResult:
		return attempt{outcome: decided, result: r.result, term: r.term, index: f.Index()}
	case error:
		return attempt{outcome: unknown, reason: r}
	default:
		return attempt{outcome: unknown, reason: fmt.Errorf("state machine answered %T", r)}
	}
}
