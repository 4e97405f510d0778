package node

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/node/internal/clockguard"
	"meridian/cluster/node/nodeerr"
	"meridian/store"
	"meridian/store/storepb"
)

// submit queues a proposal for Raft on the leader. If ok is false, the proposal was not queued and a holds the reason.
// For a ScheduleKeyDeletion, submit may first wait for a quorum to confirm the leader's clock.
func (w *writer) submit(p *proposal, c *storepb.Command) (a attempt, ok bool) {
	n := w.node
	t := n.leadership.current()
	if t == nil {
		return attempt{outcome: outcomeNotLeader, reason: nodeerr.ErrNotLeader}, false
	}
	if err := n.life.Err(); err != nil {
		return attempt{outcome: outcomeNotLeader, reason: err}, false
	}
	if full := w.blockingDisk(t, spaceNeeded(c)); full != "" {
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

// reserve counts a new write as in flight until finish is called. It fails if too many writes are pending or the node
// is closing.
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

// commit timestamps a batch, appends it to the Raft log, and returns once this node has applied it or Raft has failed
// it. The writes are acknowledged later, when no node can serve a read from before them. The next batch does not wait
// for that. With needsTrial, the batch must be a single write, which is rejected if it would meet damage in the state.
func (w *writer) commit(batch []*proposal, needsTrial bool) {
	n := w.node
	var timestamp int64
	end, errStart := n.raft.BeginProposal()
	if errStart == nil {
		defer end()
		timestamp, errStart = w.clock.Next(func(wanted int64) (int64, error) {
			return n.clockGuard.Limit(n.life.Ctx, wanted)
		})
	}
	if n.disk.Databases.Check() != nil {
		errStart = errDatabaseLost
	}
	futures := make([]raft.ApplyFuture, len(batch))
	for i, p := range batch {
		if p.claimed.Swap(true) { // the caller has given up
			w.finish(p, attempt{})
			continue
		}
		if errStart != nil {
			w.finish(p, attempt{outcome: outcomeNotLeader, reason: errStart})
			continue
		}
		data := clockguard.WithTimestamp(p.command, timestamp)
		if needsTrial {
			if a, ok := w.try(data); !ok {
				w.finish(p, a)
				continue
			}
		}
		// 0 would mean no timeout
		futures[i] = n.raft.Apply(data, max(time.Until(p.deadline), time.Millisecond))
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
		// A rejection by the store also waits for the other nodes, because it reveals something about the state.
		n.leases.layer.Await(a.term, a.index, func(err error) {
			if err != nil {
				a = attempt{outcome: outcomeUnknown, reason: err}
			}
			w.finish(p, a)
		})
	}
	n.leases.wakeLoop()
}

// errMeetsDamage is the reason for rejecting a write that has failed its trial.
var errMeetsDamage = &nodeerr.UnavailableError{
	Reason:  "the write needs data that is corrupt on the region's leader",
	Corrupt: true,
}

// try checks that this leader could apply a timestamped command as the next entry. An entry that fails stops the node
// at every start, and its damaged state may be the only copy. If ok is false, a holds the rejection.
//
// Raft's own entries need no trial: they touch only the pages that every view reads.
func (w *writer) try(command []byte) (a attempt, ok bool) {
	n := w.node
	if n.leadership.current() == nil { // entries of an earlier term may not be applied yet
		return attempt{outcome: outcomeNotLeader, reason: nodeerr.ErrNotLeader}, false
	}
	entry := store.Entry{Index: n.raft.LastIndex() + 1, Data: command}
	if err := n.WithWatchdog("state: trial", func() error { return n.store.Try(entry) }); err != nil {
		n.limitedLog.Error("rejected a write that would meet the damage in the state", "error", err)
		return attempt{outcome: outcomeRejected, reason: errMeetsDamage}, false
	}
	return attempt{}, true
}

// finish delivers the outcome of a proposal and releases its reservation.
func (w *writer) finish(p *proposal, a attempt) {
	w.node.raft.InFlight.End()
	w.pending.Add(-1)
	p.done <- a
}

// awaitApply waits for a Raft future and classifies its outcome as decided, not started or unknown.
func awaitApply(f raft.ApplyFuture) attempt {
	err := f.Error()
	switch {
	case err == nil:
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress),
		errors.Is(err, raft.ErrEnqueueTimeout):
		// Raft returns these errors before the entry enters the log.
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
		return attempt{outcome: outcomeUnknown, reason: fmt.Errorf("state machine returned unexpected type %T", r)}
	}
}
