package raftnet

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/hashicorp/raft"

	"meridian/cluster/protocol"
)

// ErrLogReplaced is returned by Run and must end the process. Raft has emptied its log to install a snapshot, but still
// caches the old last index (hashicorp/raft issue 697). It would vote by that index and reject every entry after the
// snapshot.
var ErrLogReplaced = errors.New("cluster: the leader's snapshot replaced entries that were never committed; the node " +
	"resumes from the snapshot at its next start")

// ErrForked is returned by Run if this node has applied committed entries that the region has since lost, as after
// --restored. Raft would overwrite those entries in the log but leave their effects in the state.
var ErrForked = errors.New("cluster: this node has writes that its region lost and continued without. Copy its data " +
	"directory to a safe place; to discard those writes and participate again, remove state.db and " +
	"snapshots from the data directory")

// Consumer returns the channel from which Raft receives the RPCs that Run lets through.
func (t *Transport) Consumer() <-chan raft.RPC { return t.incoming }

// IncomingSnapshot returns the value of protocol.NodeStatus.Snapshot for a follower.
func (t *Transport) IncomingSnapshot() *protocol.SnapshotStatus { return t.snapshot.Load() }

// Run filters incoming RPCs and passes them to Raft, one at a time, until ctx is cancelled. It returns nil, ErrForked
// or ErrLogReplaced.
func (t *Transport) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case rpc := <-t.slowHeartbeats:
			m := rpc.Command.(*raft.AppendEntriesRequest)
			rpc.Respond(t.callRaftInTerm(ctx, m.Term, m))
		case rpc := <-t.NetworkTransport.Consumer():
			switch m := rpc.Command.(type) {
			case *raft.AppendEntriesRequest:
				if err := t.cfg.Validate(ctx, m.Entries); err != nil {
					rpc.Respond(nil, err)
					continue
				}
				resp, err := t.handleAppendEntries(ctx, *m)
				if err == nil && resp.Success && m.PrevLogEntry+uint64(len(m.Entries)) >= m.LeaderCommitIndex {
					t.snapshot.Store(nil)
					t.installed = 0
				}
				rpc.Respond(resp, err)
				if errors.Is(err, ErrForked) {
					return err
				}
			case *raft.RequestPreVoteRequest:
				rpc.Respond(t.handleVote(ctx, m, &m.RPCHeader, m.LastLogTerm, m.LastLogIndex))
			case *raft.RequestVoteRequest:
				rpc.Respond(t.handleVote(ctx, m, &m.RPCHeader, m.LastLogTerm, m.LastLogIndex))
			case *raft.InstallSnapshotRequest:
				if err := t.handleInstallSnapshot(ctx, rpc, m); err != nil {
					return err
				}
			case *raft.TimeoutNowRequest:
				rpc.Respond(t.handleTimeoutNow(ctx, m))
			default:
				rpc.Respond(t.callRaft(ctx, m, nil))
			}
		}
	}
}

// callRaft passes a request to the local Raft and waits for its response.
func (t *Transport) callRaft(ctx context.Context, message any, data io.Reader) (any, error) {
	resp := make(chan raft.RPCResponse, 1)
	select {
	case t.incoming <- raft.RPC{Command: message, Reader: data, RespChan: resp}:
		result := <-resp // Raft responds to every RPC that it receives
		return result.Response, result.Error
	case <-ctx.Done():
		return nil, raft.ErrTransportShutdown
	}
}

// handleTimeoutNow makes Raft campaign at the leader's request, unless this node declines to lead.
func (t *Transport) handleTimeoutNow(ctx context.Context, m *raft.TimeoutNowRequest) (any, error) {
	if err := t.cfg.CheckTakeover(raft.ServerID(m.ID)); err != nil {
		return nil, err
	}
	t.expectDistantVoters()
	_, term := t.cfg.Applied()
	t.cfg.Elections.Granted(Vote{Term: term + 1})
	defer t.blockFastPath()()
	return t.callRaft(ctx, m, nil)
}

// expectDistantVoters gives the next election time to connect to the voters. A transfer skips the pre-vote, which
// otherwise opens the streams, and a second campaign could lose to the former leader.
func (t *Transport) expectDistantVoters() {
	const roundTrips = 3 // TCP, TLS and the request
	voters, _ := t.cfg.Voters()
	for _, id := range voters {
		if distance := t.Distance(id); distance > 0 {
			t.cfg.Elections.VoterResponded(roundTrips * distance)
		}
	}
}

// handleVote handles a vote or pre-vote request. It rejects a log that is not Electable, and otherwise has Raft decide
// by the candidate's log alone, as the Raft algorithm prescribes.
//
// The library also rejects a candidate that is not a voter in the local configuration. A node that has missed a
// promotion could thus block the only candidate that can win. So the id of such a member is replaced with a voter's.
// That is safe because Raft records votes by address and not by this id.
func (t *Transport) handleVote(
	ctx context.Context, request any, from *raft.RPCHeader, lastTerm, lastIndex uint64,
) (any, error) {
	if !t.cfg.Electable(lastTerm, lastIndex) {
		return nil, errOldLog
	}
	candidate := raft.ServerID(from.ID)
	voters, _ := t.cfg.Voters()
	if len(voters) > 0 && !slices.Contains(voters, raft.ServerID(from.ID)) && t.cfg.IsMember(string(from.ID)) {
		from.ID = []byte(voters[0])
	}
	if vote, ok := request.(*raft.RequestVoteRequest); ok {
		t.allowEarlyVote(vote)
		resp, err := t.callRaftInTerm(ctx, vote.Term, vote)
		if r, ok := resp.(*raft.RequestVoteResponse); ok && r.Granted {
			t.cfg.Elections.Granted(Vote{Candidate: candidate, Term: r.Term})
		}
		return resp, err
	}
	if !t.cfg.Elections.MaySupport(candidate) {
		return nil, errElecting
	}
	t.allowEarlyPreVote(from)
	resp, err := t.callRaft(ctx, request, nil) // A pre-vote does not change the term.
	if r, ok := resp.(*raft.RequestPreVoteResponse); ok && r.Granted {
		t.cfg.Elections.Granted(Vote{Candidate: candidate, Term: r.Term, IsPreVote: true})
		if candidate < t.cfg.Self {
			t.rivalsGranted.Add(1)
		}
	}
	return resp, err
}

// handleAppendEntries passes an AppendEntries request to Raft, and returns ErrForked if it contradicts an applied
// entry. If Raft rejects a request that begins below the local snapshot, where it has no entry to compare, the request
// is trimmed to begin at the snapshot and passed again.
func (t *Transport) handleAppendEntries(
	ctx context.Context, m raft.AppendEntriesRequest,
) (*raft.AppendEntriesResponse, error) {
	applied, term := t.cfg.Applied()
	current := m.Term >= term // a deposed leader may have other entries
	if current && contradicts(&m, applied) {
		return nil, ErrForked
	}
	// Raft would apply up to the end of its own log, but entries beyond this request may come from a deposed leader.
	m.LeaderCommitIndex = min(m.LeaderCommitIndex, m.PrevLogEntry+uint64(len(m.Entries)))
	resp, err := t.callAppendEntries(ctx, m)
	if err != nil || resp.Success || !current {
		return resp, err
	}
	snapshots, err := t.cfg.Snapshots()
	if err != nil || len(snapshots) == 0 || snapshots[0].Index <= m.PrevLogEntry {
		return resp, err
	}
	// The entries in a snapshot are committed, so they are the same in every leader's log.
	snapshot := protocol.LogPosition{Term: snapshots[0].Term, Index: snapshots[0].Index}
	if contradicts(&m, snapshot) {
		return nil, ErrForked
	}
	m.Entries = m.Entries[min(snapshot.Index-m.PrevLogEntry, uint64(len(m.Entries))):]
	m.PrevLogEntry = snapshot.Index
	m.PrevLogTerm = snapshot.Term
	return t.callAppendEntries(ctx, m)
}

// contradicts reports whether a request proves that the sender's log does not contain the committed entry.
func contradicts(m *raft.AppendEntriesRequest, committed protocol.LogPosition) bool {
	return committed.Contradicts(protocol.LogPosition{Term: m.PrevLogTerm, Index: m.PrevLogEntry}) ||
		slices.ContainsFunc(m.Entries, func(e *raft.Log) bool {
			return committed.Contradicts(protocol.LogPosition{Term: e.Term, Index: e.Index})
		})
}

func (t *Transport) callAppendEntries(
	ctx context.Context, m raft.AppendEntriesRequest,
) (*raft.AppendEntriesResponse, error) {
	resp, err := t.callRaftInTerm(ctx, m.Term, &m)
	if err != nil {
		return nil, err
	}
	return resp.(*raft.AppendEntriesResponse), nil
}

// handleInstallSnapshot first probes with an empty AppendEntries whether the node already has the snapshot's last
// entry. If so, it discards the snapshot and reports success. Raft would empty the log to install it, and lose later
// entries that the node may have acknowledged. Otherwise it passes the snapshot to Raft, and returns ErrLogReplaced if
// the old log reached the snapshot's index.
func (t *Transport) handleInstallSnapshot(ctx context.Context, rpc raft.RPC, m *raft.InstallSnapshotRequest) error {
	probe, err := t.handleAppendEntries(ctx, raft.AppendEntriesRequest{
		RPCHeader:         m.RPCHeader,
		Term:              m.Term,
		PrevLogEntry:      m.LastLogIndex,
		PrevLogTerm:       m.LastLogTerm,
		LeaderCommitIndex: m.LastLogIndex,
	})
	if errors.Is(err, ErrForked) {
		return err
	}
	if err != nil {
		go discardSnapshot(rpc, raft.InstallSnapshotResponse{Term: m.Term}, err)
		return nil
	}
	// Raft would discard a deposed leader's snapshot too, but it could not vote meanwhile.
	if probe.Success || probe.Term > m.Term {
		resp := raft.InstallSnapshotResponse{Term: max(m.Term, probe.Term), Success: probe.Success}
		go discardSnapshot(rpc, resp, nil)
		return nil
	}
	t.snapshot.Store(&protocol.SnapshotStatus{Bytes: m.Size, Installed: t.installed})
	resp, err := t.callRaft(ctx, m, rpc.Reader)
	rpc.Respond(resp, err)
	if err != nil || !resp.(*raft.InstallSnapshotResponse).Success {
		t.snapshot.Store(nil)
		return nil
	}
	t.installed++
	if probe.LastLog >= m.LastLogIndex {
		return ErrLogReplaced
	}
	return nil
}

// discardSnapshot responds when the stream has ended, because the sender reads nothing until it has sent all data.
func discardSnapshot(rpc raft.RPC, resp raft.InstallSnapshotResponse, err error) {
	_, drainErr := io.Copy(io.Discard, rpc.Reader)
	rpc.Respond(&resp, errors.Join(err, drainErr))
}
