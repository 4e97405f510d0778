package raftnet

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/hashicorp/raft"

	"meridian/cluster/api/protocol"
)

// ErrLogReplaced ends Run, and has to end the process: Raft has emptied its log for a snapshot, but remembers where the log
// ended (hashicorp/raft issue 697). It would vote by that, and refuse every entry that follows the snapshot.
var ErrLogReplaced = errors.New("cluster: the leader's snapshot has replaced entries that were never committed; the node goes on from it at its next start")

// ErrForked ends Run too. The region has gone on without entries that were committed, as after --restored, and this node has applied
// them. Raft would put the new entries in their place in the log, and leave the state as it is.
var ErrForked = errors.New("cluster: this node has writes that its region has lost and gone on without. Copy its data folder to a safe place; " +
	"to give those writes up and take part again, remove state.db and snapshots from it")

// Consumer is where Raft takes its messages from.
func (t *Transport) Consumer() <-chan raft.RPC { return t.incoming }

// Run hands Raft what comes in, one message at a time as Raft takes them, until ctx ends. Errors: ErrForked, ErrLogReplaced.
func (t *Transport) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case rpc := <-t.NetworkTransport.Consumer():
			switch m := rpc.Command.(type) {
			case *raft.AppendEntriesRequest:
				if err := t.cfg.Judge(ctx, m.Entries); err != nil {
					rpc.Respond(nil, err)
					continue
				}
				answer, err := t.appendEntries(ctx, *m)
				rpc.Respond(answer, err)
				if errors.Is(err, ErrForked) {
					return err
				}
			case *raft.RequestPreVoteRequest:
				rpc.Respond(t.vote(ctx, m, &m.RPCHeader, m.LastLogTerm, m.LastLogIndex))
			case *raft.RequestVoteRequest:
				rpc.Respond(t.vote(ctx, m, &m.RPCHeader, m.LastLogTerm, m.LastLogIndex))
			case *raft.InstallSnapshotRequest:
				if err := t.installSnapshot(ctx, rpc, m); err != nil {
					return err
				}
			default:
				rpc.Respond(t.ask(ctx, m, nil))
			}
		}
	}
}

// ask returns Raft's answer to a message.
func (t *Transport) ask(ctx context.Context, message any, data io.Reader) (any, error) {
	answer := make(chan raft.RPCResponse, 1)
	select {
	case t.incoming <- raft.RPC{Command: message, Reader: data, RespChan: answer}:
		a := <-answer // Raft answers all that it takes
		return a.Response, a.Error
	case <-ctx.Done():
		return nil, raft.ErrTransportShutdown
	}
}

// vote has a candidate judged by its log alone, as the algorithm wants it. The library also refuses an id that is no voter here, and so
// a node that has missed a promotion would keep the only one who can win from winning. Votes are noted by address, not by this id.
func (t *Transport) vote(ctx context.Context, request any, from *raft.RPCHeader, lastTerm, lastIndex uint64) (any, error) {
	if !t.cfg.Electable(lastTerm, lastIndex) {
		return nil, errOldLog
	}
	if voters, _ := t.cfg.Voters(); len(voters) > 0 && !slices.Contains(voters, raft.ServerID(from.ID)) && t.cfg.Member(string(from.ID)) {
		from.ID = []byte(voters[0])
	}
	return t.ask(ctx, request, nil)
}

// appendEntries also takes entries that begin below the node's snapshot, where Raft has nothing left to compare them with.
func (t *Transport) appendEntries(ctx context.Context, m raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
	applied, term := t.cfg.Applied()
	current := m.Term >= term // a deposed leader may have other entries
	if current && contradicts(&m, applied) {
		return nil, ErrForked
	}
	// Raft would apply up to the end of its own log, which beyond this message may be that of a lost leader.
	m.LeaderCommitIndex = min(m.LeaderCommitIndex, m.PrevLogEntry+uint64(len(m.Entries)))
	answer, err := t.askToAppend(ctx, m)
	if err != nil || answer.Success || !current {
		return answer, err
	}
	snapshots, err := t.cfg.Snapshots()
	if err != nil || len(snapshots) == 0 || snapshots[0].Index <= m.PrevLogEntry {
		return answer, err
	}
	// What a snapshot covers is committed, so the same in every leader's log.
	own := protocol.LogPosition{Term: snapshots[0].Term, Index: snapshots[0].Index}
	if contradicts(&m, own) {
		return nil, ErrForked
	}
	m.Entries = m.Entries[min(own.Index-m.PrevLogEntry, uint64(len(m.Entries))):]
	m.PrevLogEntry = own.Index
	m.PrevLogTerm = own.Term
	return t.askToAppend(ctx, m)
}

// contradicts reports whether a message comes from a log without a committed entry.
func contradicts(m *raft.AppendEntriesRequest, committed protocol.LogPosition) bool {
	return committed.Contradicts(protocol.LogPosition{Term: m.PrevLogTerm, Index: m.PrevLogEntry}) ||
		slices.ContainsFunc(m.Entries, func(e *raft.Log) bool {
			return committed.Contradicts(protocol.LogPosition{Term: e.Term, Index: e.Index})
		})
}

func (t *Transport) askToAppend(ctx context.Context, m raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
	answer, err := t.ask(ctx, &m, nil)
	if err != nil {
		return nil, err
	}
	return answer.(*raft.AppendEntriesResponse), nil
}

// installSnapshot keeps from Raft a snapshot whose last entry the node has: Raft would empty the log for it, and with that lose the
// entries above, which the node may have acknowledged.
func (t *Transport) installSnapshot(ctx context.Context, rpc raft.RPC, m *raft.InstallSnapshotRequest) error {
	has, err := t.appendEntries(ctx, raft.AppendEntriesRequest{
		RPCHeader: m.RPCHeader, Term: m.Term, PrevLogEntry: m.LastLogIndex, PrevLogTerm: m.LastLogTerm, LeaderCommitIndex: m.LastLogIndex,
	})
	if errors.Is(err, ErrForked) {
		return err
	}
	if err != nil || has.Success {
		go func() { // the sender listens only once it has sent all; this ends with the stream
			_, broken := io.Copy(io.Discard, rpc.Reader)
			rpc.Respond(&raft.InstallSnapshotResponse{Term: m.Term, Success: err == nil}, errors.Join(err, broken))
		}()
		return nil
	}
	answer, err := t.ask(ctx, m, rpc.Reader)
	rpc.Respond(answer, err)
	if err == nil && answer.(*raft.InstallSnapshotResponse).Success && has.LastLog >= m.LastLogIndex {
		return ErrLogReplaced
	}
	return nil
}
