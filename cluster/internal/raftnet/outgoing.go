package raftnet

import (
	"errors"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/transport"
)

const (
	// retryLimit bounds one wait for a peer that cannot be reached.
	retryLimit = time.Minute
	// retryPause is the time between two attempts.
	retryPause = 50 * time.Millisecond
)

// AppendEntries passes heartbeats through at once: they carry no log position.
func (t *Transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	send := func() error { return t.NetworkTransport.AppendEntries(id, target, args, resp) }
	if args.PrevLogEntry == 0 && args.LeaderCommitIndex == 0 && len(args.Entries) == 0 {
		return send()
	}
	for ; t.premature(id, args.Entries); time.Sleep(retryPause) {
		if t.IsShutdown() || !t.cfg.Leading(args.Term) {
			return raft.ErrLeadershipLost
		}
	}
	return t.retry(args.Term, send)
}

// premature reports whether entries would tell a non-voter of a configuration that is not committed, which does not need it. A node
// that alone had its own demotion would neither stand nor vote for the shorter logs of the others, who would still need its vote.
func (t *Transport) premature(to raft.ServerID, entries []*raft.Log) bool {
	return slices.ContainsFunc(entries, func(e *raft.Log) bool {
		if e.Type != raft.LogConfiguration {
			return false
		}
		voters, committed := t.cfg.Voters()
		return e.Index > committed && !slices.Contains(voters, to)
	})
}

// InstallSnapshot may repeat the call with the same data: nothing of it is read
// before there is a connection.
func (t *Transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.retry(args.Term, func() error { return t.NetworkTransport.InstallSnapshot(id, target, args, resp, data) })
}

// retry sends until the peer could be reached, the term is over, or retryLimit has passed. Raft doubles its pause after each
// failed request, up to 10 seconds, and a node that returns would get nothing but heartbeats until the pause is over.
func (t *Transport) retry(term uint64, send func() error) error {
	for giveUp := time.Now().Add(retryLimit); ; time.Sleep(retryPause) {
		err := send()
		if !errors.Is(err, transport.ErrUnreachable) || t.IsShutdown() || !t.cfg.Leading(term) || time.Now().After(giveUp) {
			return err
		}
	}
}

// RequestPreVote comes before every election but one that a leader asks for: the node does not stand with a log that it would not
// vote for.
func (t *Transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if !t.cfg.Electable(args.LastLogTerm, args.LastLogIndex) {
		return errOldLog
	}
	return pastDeadStreams(func() error { return t.NetworkTransport.RequestPreVote(id, target, args, resp) })
}

// RequestVote holds also against a leader's request that was meant for an earlier process.
func (t *Transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if !t.cfg.Electable(args.LastLogTerm, args.LastLogIndex) {
		return errOldLog
	}
	return pastDeadStreams(func() error { return t.NetworkTransport.RequestVote(id, target, args, resp) })
}

// KeptStreams is how many idle streams Raft keeps to each node.
const KeptStreams = 3

// pastDeadStreams asks again where a kept stream has failed at once. Followers don't talk, so they find out in an election that the
// other has restarted or moved, and each such stream would cost a round. A vote may be asked for twice.
func pastDeadStreams(ask func() error) error {
	for kept, began := KeptStreams, time.Now(); ; kept-- {
		if err := ask(); err == nil || kept == 0 || errors.Is(err, transport.ErrUnreachable) || time.Since(began) > time.Second {
			return err
		}
	}
}
