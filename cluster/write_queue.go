package cluster

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/raftnode"
	"meridian/store/storepb"
)

// writeQueue makes batches of writes: what arrives while one batch has its turn goes with the next. A write alone does not wait, and
// many share a call to the leader, and the syncs of log and state on every node, which is where the time of a region that is
// written to goes. Raft by itself shares only what arrives while the leader appends to its log.
type writeQueue struct {
	dispatch func(to *raftnode.Leader) // takes a batch, and returns when the next may go

	mu      sync.Mutex
	waiting []*proposal
	running bool
}

// proposal is a write that waits for its turn, then for its end.
type proposal struct {
	command  []byte           // without its stamp
	to       *raftnode.Leader // nil: this node leads
	deadline time.Time
	claimed  atomic.Bool // by whoever is first: the writer, or the caller that gives up
	done     chan attempt
}

func newProposal(command []byte, deadline time.Time) *proposal {
	return &proposal{command: command, deadline: deadline, done: make(chan attempt, 1)}
}

// outcome is what one attempt to propose came to.
type outcome = clusterpb.Proposed_Outcome

const (
	outcomeDecided   = clusterpb.Proposed_OUTCOME_DECIDED
	outcomeNotLeader = clusterpb.Proposed_OUTCOME_NOT_LEADER
	outcomeUnknown   = clusterpb.Proposed_OUTCOME_UNKNOWN
	outcomeThrottled = clusterpb.Proposed_OUTCOME_THROTTLED
	outcomeDiskFull  = clusterpb.Proposed_OUTCOME_DISK_FULL
	outcomeRejected  = clusterpb.Proposed_OUTCOME_REFUSED
)

// attempt is the outcome with what belongs to it.
type attempt struct {
	outcome outcome
	result  *storepb.Result // of decided
	term    uint64          // of the log entry, of decided
	index   uint64          // the same
	reason  error           // of all others
}

// add puts a proposal in the queue.
func (q *writeQueue) add(p *proposal) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, p)
	if !q.running {
		q.running = true
		// The node does not wait for it: Raft may never answer, see futures.
		go q.run()
	}
}

// run gives turn after turn until the queue is empty.
func (q *writeQueue) run() {
	for {
		q.mu.Lock()
		if len(q.waiting) == 0 {
			q.waiting = nil
			q.running = false
			q.mu.Unlock()
			return
		}
		to := q.waiting[0].to
		q.mu.Unlock()
		q.dispatch(to)
	}
}

// takeBatch returns the first proposals that are for one leader, up to so many with so many bytes.
func (q *writeQueue) takeBatch(maxCount, bytes int) []*proposal {
	q.mu.Lock()
	defer q.mu.Unlock()
	count := 0
	for _, p := range q.waiting {
		bytes -= len(p.command)
		if count == maxCount || p.to != q.waiting[0].to || bytes < 0 && count > 0 {
			break
		}
		count++
	}
	batch := q.waiting[:count:count]
	q.waiting = q.waiting[count:]
	return batch
}

// wait returns what came of the proposal. One that still waits for its turn when
// ctx or the node ends is taken back.
func (p *proposal) wait(ctx, node context.Context) attempt {
	var reason error
	select {
	case a := <-p.done:
		return a
	case <-ctx.Done():
		reason = ctx.Err()
	case <-node.Done():
		reason = ErrStopped
	}
	if !p.claimed.Swap(true) {
		return attempt{outcome: outcomeNotLeader, reason: fmt.Errorf("waiting behind other writes: %w", reason)}
	}
	select {
	case a := <-p.done: // it came at the same time
		return a
	default:
		return attempt{outcome: outcomeUnknown, reason: reason}
	}
}
