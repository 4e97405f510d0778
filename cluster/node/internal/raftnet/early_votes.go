package raftnet

import "github.com/hashicorp/raft"

// Raft rejects a candidate while it knows another leader, and forgets a dead leader only when its own timer fires, after
// one to three heartbeat timeouts. An election would thus wait for the slowest timer of a majority. So a voter votes
// early, once its leader has been unresponsive for one heartbeat timeout.
//
// Only a candidate that has just lost its leader asks for that. One that abstains, has restarted or has long been cut
// off may already be campaigning when the leader fails, and would otherwise get ahead of the healthy voters.

// askForEarlyPreVote returns a copy of the request without the sender's address if this node may get early votes. Raft
// only compares that address with its leader's, so an older voter accepts such a request once it knows no leader.
func (t *Transport) askForEarlyPreVote(request *raft.RequestPreVoteRequest) *raft.RequestPreVoteRequest {
	if !t.cfg.Elections.MayAskForEarlyVotes() {
		return request
	}
	early := *request // Raft sends the same request to all voters concurrently.
	early.Addr = nil
	return &early
}

// allowEarlyPreVote makes a request from askForEarlyPreVote pass Raft's check for a leader, if that is unresponsive.
func (t *Transport) allowEarlyPreVote(from *raft.RPCHeader) {
	if len(from.Addr) == 0 {
		from.Addr = []byte(t.cfg.Elections.UnresponsiveLeader())
	}
}

// allowEarlyVote does the same for a candidate that has won its pre-vote. Raft uses the field for no other check.
func (t *Transport) allowEarlyVote(request *raft.RequestVoteRequest) {
	if t.cfg.Elections.UnresponsiveLeader() != "" {
		request.LeadershipTransfer = true
	}
}
