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
	t := n.leadership.current()
	if t == nil {
		return attempt{outcome: outcomeNotLeader, reason: nodeerr.ErrNotLeader}, false
	}
	if err := n.life.Err(); err != nil {
		return attempt{outcome: outcomeNotLeader, reason: err}, false
	}
	if full := w.blockingDisk(t); full != "" && !diskspace.AllowedWhenLow(c) {
		return attempt{outcome: outcomeDiskFull, reason: &DiskFullError{Leader: n.cfg.NodeID, Node: full}}, false
	}
	if c.GetScheduleKeyDeletion() != nil {
		if err := t.clocks.CheckBeforeDeletion(); err != nil {
			return attempt{outcome: outcomeNotLeader, reason: err}, false
		}
	}
	if a, ok := w.reserve(); !ok {
		return a, false
	}
	w.queue.add(p)
	return attempt{}, true
}

// reserve enters a proposal among those that wait, until it is answered.
func (w *writer) reserve() (a attempt, ok bool) {
	if w.pending.Add(1) > maxPendingWrites {
		w.pending.Add(-1)
		return attempt{outcome: outcomeThrottled, reason: ErrThrottled}, false
	}
	if !w.node.raft.InFlight.Begin() {
		w.pending.Add(-1)
		return attempt{outcome: outcomeNotLeader, reason: ErrStopped}, false
	}
	return attempt{}, true
}

// commit hands a batch to Raft and returns when all of it is answered, which
// is when it is applied here. The writes are not acknowledged then: that waits for
// the other nodes, and the next batch does not.
func (w *writer) commit(batch []*proposal) {
	n := w.node
	timestamp, errClock := w.clock.Next(func(wanted int64) (int64, error) { return n.clockGuard.Limit(n.life.Ctx, wanted) })
	futures := make([]raft.ApplyFuture, len(batch))
	for i, p := range batch {
		if p.claimed.Swap(true) { // nobody waits for it
			w.finish(p, attempt{})
			continue
		}
		if errClock != nil {
			w.finish(p, attempt{outcome: outcomeNotLeader, reason: errClock})
			continue
		}
		data := clockguard.WithTimestamp(p.command, timestamp)
		futures[i] = n.raft.Apply(data, max(time.Until(p.deadline), time.Millisecond)) // 0 would be no limit
	}
	for i, p := range batch {
		if futures[i] == nil {
			continue
		}
		a := awaitApply(futures[i])
		if a.outcome != outcomeDecided {
			w.finish(p, a)
			continue
		}
		// Refusals wait for the other nodes as well: they tell of the state.
		n.leases.layer.Await(a.term, a.index, func(err error) {
			if err != nil {
				a = attempt{outcome: outcomeUnknown, reason: err}
			}
			w.finish(p, a)
		})
	}
	n.leases.wakeLoop()
}

// finish ends a proposal.
func (w *writer) finish(p *proposal, a attempt) {
	w.node.raft.InFlight.End()
	w.pending.Add(-1)
	p.done <- a
}

// awaitApply waits for a future and sorts its end into decided, not started and
// unknown.
func awaitApply(f raft.ApplyFuture) attempt {
	err := f.Error()
	switch {
	case err == nil:
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout):
		// Raft did not take the entry: these are answered before it enters the log.
		return attempt{outcome: outcomeNotLeader, reason: err}
	default:
		return attempt{outcome: outcomeUnknown, reason: err}
	}
	switch r := f.Response().(type) {
	case applyResult:
		return attempt{outcome: outcomeDecided, result: r.result, term: r.term, index: f.Index()}
	case error:
		return attempt{outcome: outcomeUnknown, reason: r}
	default:
		return attempt{outcome: outcomeUnknown, reason: fmt.Errorf("state machine answered %T", r)}
	}
}
