package raftnode

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/base/wait"
)

// Leadership is transferred here and not by Raft's LeadershipTransfer, which can block forever if the target is down.
// The node then rejects all writes, also in later terms (https://github.com/hashicorp/raft/issues/696). The steps are
// those of the Raft thesis: stop proposing, wait until the target has the whole log, and send it TimeoutNow. Only
// availability depends on them, because the target still has to win an election.

const (
	// transferPoll is the interval at which a transfer checks its progress.
	transferPoll = time.Millisecond
	// drainHeartbeats limits the wait for earlier proposals, in heartbeat timeouts.
	drainHeartbeats = 4
	// voteHeartbeats limits the wait for the target's election, which may begin with writes to a slow disk. A transfer
	// to another voter during that time would split the vote.
	voteHeartbeats = 8
	// shutdownTransferTimeout limits all attempts to transfer leadership at shutdown.
	shutdownTransferTimeout = 2 * time.Second
)

// replication records how far each follower has accepted this leader's log.
type replication struct {
	mu        sync.Mutex
	followers map[raft.ServerID]Progress
}

// Progress is the last request with a log position that a follower has accepted.
type Progress struct {
	term  uint64
	Index uint64 // the follower's log matches the leader's up to here
	At    time.Time
}

// RecordAccepted must be called when a follower has accepted a request other than a heartbeat.
func (r *Replica) RecordAccepted(id raft.ServerID, request *raft.AppendEntriesRequest) {
	p := &r.replication
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.followers == nil {
		p.followers = make(map[raft.ServerID]Progress)
	}
	if request.Term >= p.followers[id].term {
		index := request.PrevLogEntry + uint64(len(request.Entries))
		p.followers[id] = Progress{term: request.Term, Index: index, At: time.Now()}
	}
}

// Progress returns a follower's progress in the current term. It is zero if the follower has accepted nothing.
func (r *Replica) Progress(id raft.ServerID) Progress {
	p := &r.replication
	p.mu.Lock()
	defer p.mu.Unlock()
	if progress := p.followers[id]; progress.term == r.CurrentTerm() {
		return progress
	}
	return Progress{}
}

// Successors returns the other voters, beginning with the longest log, and among equals with the latest response.
func (r *Replica) Successors() []raft.Server {
	voters := r.OtherVoters()
	slices.SortFunc(voters, func(a, b raft.Server) int {
		first := r.Progress(a.ID)
		second := r.Progress(b.ID)
		return cmp.Or(cmp.Compare(second.Index, first.Index), second.At.Compare(first.At))
	})
	return voters
}

// TransferTo transfers leadership from this node to another voter, and returns once this node's term has ended. Writes
// wait meanwhile. It returns raft.ErrNotVoter if there is no such voter.
func (r *Replica) TransferTo(ctx context.Context, to string) error {
	voters := r.OtherVoters()
	i := slices.IndexFunc(voters, func(s raft.Server) bool { return string(s.ID) == to })
	if i < 0 {
		return raft.ErrNotVoter
	}
	term := r.CurrentTerm()
	if !r.Leads(term) {
		return raft.ErrNotLeader
	}
	resume, err := r.proposals.pause()
	if err != nil {
		return err
	}
	defer resume()
	slowDisks := r.slowElectionTime() / 2
	if err := r.await(ctx, term, drainHeartbeats*r.cfg.Heartbeat+slowDisks, r.proposals.isEmpty); err != nil {
		return fmt.Errorf("earlier writes have not committed: %w", err)
	}
	caughtUp := func() bool { return r.Progress(voters[i].ID).Index >= r.LastIndex() }
	if err := r.await(ctx, term, r.cfg.Heartbeat+slowDisks+r.travelTime(voters[i].ID), caughtUp); err != nil {
		return fmt.Errorf("%s has not received the whole log: %w", to, err)
	}
	if err := r.StartElectionAt(ctx, term, voters[i]); err != nil {
		return err
	}
	if err := r.await(ctx, term, voteHeartbeats*r.cfg.Heartbeat, func() bool { return false }); err != nil {
		return fmt.Errorf("%s has not requested this node's vote: %w", to, err)
	}
	return nil
}

// StartElectionAt makes a voter campaign immediately, unless this node no longer leads term. It needs neither this
// node's disk nor Raft's main loop. If the voter lacks entries, it can win only with the votes of other followers.
func (r *Replica) StartElectionAt(ctx context.Context, term uint64, voter raft.Server) error {
	if !r.Leads(term) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Heartbeat+r.travelTime(voter.ID))
	defer cancel()
	request := &raft.TimeoutNowRequest{RPCHeader: r.header()}
	err := wait.Await(ctx, func() error {
		return r.Net.TimeoutNow(voter.ID, voter.Address, request, new(raft.TimeoutNowResponse))
	})
	if err != nil && r.Leads(term) {
		return fmt.Errorf("%s has not started an election: %w", voter.ID, err)
	}
	return nil
}

// travelTime returns how long a request to a far voter takes on a new connection, or 0 for a near voter.
func (r *Replica) travelTime(id raft.ServerID) time.Duration {
	const roundTrips = 3 // TCP, TLS and the request
	return roundTrips * r.Net.Distance(id)
}

// await waits until done returns true or this node no longer leads term. It fails after timeout.
func (r *Replica) await(ctx context.Context, term uint64, timeout time.Duration, done func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for r.Leads(term) && !done() {
		if err := wait.Sleep(ctx, transferPoll, nil); err != nil && r.Leads(term) {
			return err
		}
	}
	return nil
}

// TransferOnShutdown transfers leadership to any other voter if this node leads, so that a graceful stop costs no
// election timeout.
func (r *Replica) TransferOnShutdown(ctx context.Context) {
	successors := r.Successors()
	if len(successors) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, shutdownTransferTimeout+r.travelTime(successors[0].ID))
	defer cancel()
	for _, voter := range successors {
		if r.State() != raft.Leader || ctx.Err() != nil {
			return
		}
		if err := r.TransferTo(ctx, string(voter.ID)); err != nil {
			r.cfg.Logger.Warn("failed to transfer leadership", "error", err)
		}
	}
}

// StepDown transfers leadership to the first of the successors that accepts it, and reports whether the term has ended,
// by a transfer or otherwise. It returns false if the node is closing. ctx is the term's context. why and more are
// logged.
func (r *Replica) StepDown(ctx context.Context, successors []raft.Server, why string, more ...any) bool {
	for _, to := range successors {
		r.cfg.Logger.Warn("transferring leadership", append([]any{"why", why, "to", string(to.ID)}, more...)...)
		err := r.TransferTo(ctx, string(to.ID))
		if err == nil || ctx.Err() != nil {
			return r.cfg.Life.Ctx.Err() == nil // the term has ended, by the transfer or by a shutdown
		}
		r.cfg.Logger.Warn("failed to transfer leadership", "error", err)
	}
	return false
}
