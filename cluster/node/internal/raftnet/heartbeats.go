package raftnet

import (
	"context"

	"github.com/hashicorp/raft"
)

// SetHeartbeatHandler lets Raft handle a heartbeat outside its main loop only if the heartbeat changes neither the term
// nor the role of this node. A follower whose disk is slow thus still responds. Every other heartbeat waits for the
// main loop.
//
// Raft's handler would raise the term while the main loop acts as a leader. The deposed leader could then append
// entries under the new term, and logs would diverge (https://github.com/hashicorp/raft/issues/695).
func (t *Transport) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if t.tryFastPath(rpc, handle) {
			return
		}
		select {
		case t.slowHeartbeats <- rpc:
		case <-t.cfg.Closed:
			rpc.Respond(nil, raft.ErrTransportShutdown)
		}
	})
}

// tryFastPath calls handle and returns true if this node is a follower in the heartbeat's term.
func (t *Transport) tryFastPath(rpc raft.RPC, handle func(raft.RPC)) bool {
	term := rpc.Command.(*raft.AppendEntriesRequest).Term
	if !t.cfg.Following(term) {
		return false
	}
	select {
	case t.fastPath <- struct{}{}:
		defer func() { <-t.fastPath }()
	default:
		return false
	}
	if !t.cfg.Following(term) { // A campaign may have begun since the first check.
		return false
	}
	handle(rpc)
	return true
}

// callRaftInTerm is callRaft for a request that can make this node follow its term.
func (t *Transport) callRaftInTerm(ctx context.Context, term uint64, message any) (any, error) {
	if !t.cfg.Following(term) {
		defer t.blockFastPath()()
	}
	return t.callRaft(ctx, message, nil)
}

// blockFastPath waits for a heartbeat that is on the fast path, and keeps others off it until unblock is called.
//
// Raft's timer can make the node a candidate just after tryFastPath has found a follower, and the handler then stores
// the heartbeat's term again. Everything that can raise the term passes through blockFastPath first, so that this store
// never lowers it.
func (t *Transport) blockFastPath() (unblock func()) {
	t.fastPath <- struct{}{}
	return func() { <-t.fastPath }
}
