package raftnode

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// proposals tracks the entries that this leader has passed to Raft and has not applied yet.
type proposals struct {
	mu      sync.Mutex
	started map[*time.Time]struct{}
	paused  bool // a leadership transfer is in progress

	lastEnded time.Time     // when a proposal last ended
	lastTook  time.Duration // how long that proposal had waited
}

// BeginProposal must be called before entries are passed to Raft, and end once their futures are resolved. It returns
// raft.ErrLeadershipTransferInProgress during a transfer, and the caller must then propose nothing.
func (r *Replica) BeginProposal() (end func(), err error) {
	p := &r.proposals
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.paused {
		return nil, raft.ErrLeadershipTransferInProgress
	}
	if p.started == nil {
		p.started = make(map[*time.Time]struct{})
	}
	started := new(time.Now())
	p.started[started] = struct{}{}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.started, started)
		p.lastEnded = time.Now()
		p.lastTook = p.lastEnded.Sub(*started)
	}, nil
}

// pause rejects new proposals until resume is called. It fails if they are paused already.
func (p *proposals) pause() (resume func(), err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.paused {
		return nil, raft.ErrLeadershipTransferInProgress
	}
	p.paused = true
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.paused = false
	}, nil
}

func (p *proposals) isEmpty() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.started) == 0
}

// Propose starts a Raft operation that appends an entry, and waits for it as InFlight.Do does.
func (r *Replica) Propose(ctx context.Context, start func() raft.Future) error {
	return r.InFlight.Do(ctx, func() raft.Future {
		end, err := r.BeginProposal()
		if err != nil {
			return resolvedFuture{err}
		}
		defer end()
		return resolvedFuture{start().Error()}
	})
}

type resolvedFuture struct{ err error }

func (f resolvedFuture) Error() error { return f.err }

// CommitBarrier returns once this leader has committed a new entry and applied all entries before it.
func (r *Replica) CommitBarrier(ctx context.Context) error {
	return r.Propose(ctx, func() raft.Future { return r.Barrier(r.cfg.Hold) })
}

// CommitDelay returns how long this leader's oldest proposal has been waiting to be committed and applied. It returns 0
// if no proposal is waiting, or if this node does not lead.
func (r *Replica) CommitDelay() time.Duration {
	if r.State() != raft.Leader {
		return 0
	}
	p := &r.proposals
	p.mu.Lock()
	defer p.mu.Unlock()
	var longest time.Duration
	for started := range p.started {
		longest = max(longest, time.Since(*started))
	}
	return longest
}

// RecentCommitDelay is like CommitDelay, but also counts the last proposal if it has ended within window. It therefore
// does not drop to 0 between two slow proposals.
func (r *Replica) RecentCommitDelay(window time.Duration) time.Duration {
	delay := r.CommitDelay()
	p := &r.proposals
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.State() == raft.Leader && time.Since(p.lastEnded) < window {
		return max(delay, p.lastTook)
	}
	return delay
}
