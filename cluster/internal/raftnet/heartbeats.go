package raftnet

import "github.com/hashicorp/raft"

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
		case t.incoming <- rpc:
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

// blockFastPath waits for a heartbeat that is on the fast path, and keeps others off it until unblock is called. Each
// campaign passes through it before the term is raised, so a heartbeat that has found a follower cannot overlap with
// this node's election.
func (t *Transport) blockFastPath() (unblock func()) {
	t.fastPath <- struct{}{}
	return func() { <-t.fastPath }
}
