package node

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/node/internal/raftnode"
	"meridian/store/storepb"
)

// writeQueue batches writes: all that arrive while one batch is being dispatched go into the next. A lone write does
// not wait. Under load, many writes share one RPC to the leader and one fsync of the log and of the state on every
// node, which is where a busy region spends its time. Raft alone batches only the writes that arrive while the leader
// appends to its log.
type writeQueue struct {
	dispatch func(to *raftnode.Leader) // takes one batch, and returns when the next may start

	mu        sync.Mutex
	waiting   []*proposal
	running   bool
	gathering gathering
}

// proposal is one attempt at a write, from entering the queue until its outcome is known.
type proposal struct {
	command  []byte           // encoded, without a timestamp
	to       *raftnode.Leader // nil if this node leads
	deadline time.Time
	claimed  atomic.Bool // set by the writer that dispatches it, or first by a caller that gives up
	done     chan attempt
}

func newProposal(command []byte, deadline time.Time) *proposal {
	return &proposal{command: command, deadline: deadline, done: make(chan attempt, 1)}
}

// outcome classifies the result of one attempt to propose.
type outcome = clusterpb.Proposed_Outcome

const (
	outcomeDecided   = clusterpb.Proposed_OUTCOME_DECIDED
	outcomeNotLeader = clusterpb.Proposed_OUTCOME_NOT_LEADER
	outcomeUnknown   = clusterpb.Proposed_OUTCOME_UNKNOWN
	outcomeThrottled = clusterpb.Proposed_OUTCOME_THROTTLED
	outcomeDiskFull  = clusterpb.Proposed_OUTCOME_DISK_FULL
	outcomeRejected  = clusterpb.Proposed_OUTCOME_REFUSED
)

// attempt is the outcome of one attempt to propose, with its details.
type attempt struct {
	outcome outcome
	result  *storepb.Result // set for outcomeDecided
	term    uint64          // term of the log entry, for outcomeDecided
	index   uint64          // index of the log entry, for outcomeDecided
	reason  error           // set for all other outcomes
}

// add appends a proposal to the queue and starts the dispatch loop if it is not running.
func (q *writeQueue) add(p *proposal) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, p)
	if len(q.waiting) == q.gathering.count {
		close(q.gathering.done)
		q.gathering = gathering{}
	}
	if !q.running {
		q.running = true
		// Shutdown does not wait for this goroutine, because Raft may never resolve a future (see raftnode.InFlight).
		go q.run()
	}
}

// run dispatches batches until the queue is empty.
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

// takeBatch removes and returns the proposals at the head of the queue that are for the same leader, up to maxCount
// proposals and the given number of bytes. The first proposal is returned even if it is larger.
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

// wait returns the outcome of the proposal. If ctx or the node's context is done first, a proposal that is still queued
// is withdrawn and counts as not started; one that was dispatched has an unknown outcome.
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
	case a := <-p.done: // the outcome arrived at the same moment
		return a
	default:
		return attempt{outcome: outcomeUnknown, reason: reason}
	}
}
