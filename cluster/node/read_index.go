package node

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/node/raftlog"
)

// readIndex implements linearizable reads with Raft's ReadIndex technique: the leader notes its commit index and then
// proves that it still leads.
//
// Concurrent reads share one round trip. Each read waits for a round that began after the read itself, and an index is
// never reused after its round.
type readIndex struct {
	node *Node

	mu      sync.Mutex
	waiting *readRound // the next round, which starts when the current one ends
	running bool
}

// readRound is one read index request, shared by all reads that wait for it.
type readRound struct {
	done  chan struct{}
	index uint64
	err   error
}

// admit waits until this node's state has reached the leader's read index. It retries for up to Timing.Hold. A leader
// that is the only voter returns at once.
func (r *readIndex) admit(ctx context.Context, _ bool) error {
	n := r.node
	caller := ctx
	if len(n.raft.OtherVoters()) == 0 && n.leadership.current() != nil {
		// This node is the only voter, so no other node can lead and its state has every acknowledged write.
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, n.cfg.Timing.Hold)
	defer cancel()
	retry := newRetryBackoff()
	for {
		index, err := r.joinRound(ctx)
		if err == nil {
			err = n.fsm.applied.Wait(ctx, index)
		}
		if err == nil {
			return nil
		}
		if n.life.Ctx.Err() != nil {
			return ErrStopped
		}
		if !retry.WaitOr(ctx, n.raft.CurrentLeader().Ctx.Done()) {
			if caller.Err() != nil {
				return fmt.Errorf("%w: %w", ErrUnavailable, caller.Err())
			}
			return fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
}

// isFresh always returns true, because a view is never older than the index that admit waited for.
func (r *readIndex) isFresh(uint64) bool { return true }

// joinRound waits for the next round that starts after the call, and returns its read index.
func (r *readIndex) joinRound(ctx context.Context) (uint64, error) {
	r.mu.Lock()
	if r.waiting == nil {
		r.waiting = &readRound{done: make(chan struct{})}
	}
	round := r.waiting
	if !r.running {
		if !r.node.life.Go(r.run) {
			r.mu.Unlock()
			return 0, ErrStopped
		}
		r.running = true
	}
	r.mu.Unlock()
	select {
	case <-round.done:
		return round.index, round.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// run performs rounds one after another until no read is waiting.
func (r *readIndex) run() {
	for {
		r.mu.Lock()
		round := r.waiting
		r.waiting = nil
		if round == nil {
			r.running = false
			r.mu.Unlock()
			return
		}
		r.mu.Unlock()
		started := time.Now()
		round.index, round.err = r.fetchIndex()
		r.node.metrics.observeReadRound(time.Since(started), round.err)
		close(round.done)
	}
}

// fetchIndex performs one round: locally if this node leads, and otherwise by an RPC to the leader.
func (r *readIndex) fetchIndex() (uint64, error) {
	n := r.node
	ctx, cancel := context.WithTimeout(n.life.Ctx, 2*n.cfg.Timing.Heartbeat)
	defer cancel()
	leader := n.raft.CurrentLeader()
	switch leader.ID {
	case "":
		return 0, nodeerr.ErrNoLeader
	case n.cfg.NodeID:
		return r.leaderIndex(ctx)
	}
	ctx, end := leader.Bind(ctx)
	defer end()
	response, err := n.peers.Client(leader.ID).ReadIndex(ctx, &clusterpb.ReadIndexRequest{})
	if err != nil {
		return 0, err
	}
	if !response.Leading {
		return 0, nodeerr.ErrNotLeader
	}
	return response.Index, nil
}

// leaderIndex returns an index that covers every write acknowledged before the call and everything that a read on any
// node has shown before it. The order matters: it reads the index first, and then proves that no later leader existed
// at that moment.
func (r *readIndex) leaderIndex(ctx context.Context) (index uint64, err error) {
	n := r.node
	t := n.leadership.current()
	if t == nil {
		return 0, nodeerr.ErrNotLeader
	}
	index, err = r.committedIndex()
	if err != nil {
		return 0, err
	}
	if err := t.confirmer.Confirm(ctx, t.ctx); err != nil {
		return 0, fmt.Errorf("%w: %w", nodeerr.ErrNotLeader, err)
	}
	if !n.raft.Leads(t.number) {
		return 0, nodeerr.ErrNotLeader
	}
	return index, nil
}

// committedIndex returns the index of the newest command or configuration known to be committed, even if this node has
// not applied it. A read must wait for that entry, because a follower may already have returned its result.
func (r *readIndex) committedIndex() (uint64, error) {
	n := r.node
	committed := n.raft.CommitIndex()
	applied := n.fsm.applied.Load()
	for i := committed; i > applied; i-- {
		var entry raft.Log
		if err := n.raftLog.GetLog(i, &entry); err != nil {
			if raftlog.IsMissing(err) {
				break // the entry was compacted, so it has been applied by now
			}
			return 0, err
		}
		// The FSM never reports the index of any other type of entry.
		if entry.Type == raft.LogCommand || entry.Type == raft.LogConfiguration {
			return i, nil
		}
	}
	return max(applied, n.fsm.applied.Load()), nil
}

// ReadIndex returns a read index to a follower. The response has Leading unset if this node cannot prove that it leads.
func (s *rpcServer) ReadIndex(
	ctx context.Context, _ *clusterpb.ReadIndexRequest,
) (*clusterpb.ReadIndexResponse, error) {
	n := s.node
	if !n.life.Running.Load() || n.life.Err() != nil || n.leadership.current() == nil {
		return &clusterpb.ReadIndexResponse{}, nil
	}
	index, err := n.reader.byLeader.joinRound(ctx)
	switch {
	case err == nil:
	case nodeerr.IsTransient(err):
		return &clusterpb.ReadIndexResponse{}, nil
	default:
		n.limitedLog.Error("failed to determine the read index", "error", err)
		return nil, status.Error(codes.Internal, err.Error())
	}
	return &clusterpb.ReadIndexResponse{Leading: true, Index: index}, nil
}
