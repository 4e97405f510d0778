package raftnet

import (
	"context"
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"meridian/cluster/protocol"
)

// The transport edits AppendEntries before Raft sees it. It drops entries that the local snapshot covers, and caps the
// commit index at the last entry of the request.
func TestAppendEntriesIsTrimmedBeforeItReachesRaft(t *testing.T) {
	const snapshot, snapshotTerm, leaderTerm, committed = 100, 3, 3, 500
	tr := &Transport{incoming: make(chan raft.RPC), cfg: Config{
		Following: func(uint64) bool { return true },
		Applied:   func() (protocol.LogPosition, uint64) { return protocol.LogPosition{}, 0 },
		Snapshots: func() ([]*raft.SnapshotMeta, error) {
			return []*raft.SnapshotMeta{{Index: snapshot, Term: snapshotTerm}}, nil
		},
	}}
	defer close(tr.incoming)
	var got *raft.AppendEntriesRequest
	// This goroutine stands in for Raft, with a log that runs from the snapshot's index to index 200.
	go func() {
		for rpc := range tr.Consumer() {
			got = rpc.Command.(*raft.AppendEntriesRequest)
			rpc.Respond(&raft.AppendEntriesResponse{Success: got.PrevLogEntry >= snapshot && got.PrevLogEntry <= 200}, nil)
		}
	}()
	for _, c := range []struct {
		previous, last                      uint64 // as sent: the index before the first entry, and that of the last
		wantPrevious, wantTerm, wantEntries uint64 // as Raft gets it: PrevLogEntry, PrevLogTerm and the entry count
		taken                               bool   // whether Raft accepts the request
	}{
		{120, 130, 120, leaderTerm, 10, true},      // after the snapshot
		{120, 120, 120, leaderTerm, 0, true},       // without entries
		{100, 110, 100, leaderTerm, 10, true},      // right after the snapshot
		{99, 101, snapshot, snapshotTerm, 1, true}, // overlaps the snapshot
		{90, 100, snapshot, snapshotTerm, 0, true}, // ends with the snapshot
		{0, 64, snapshot, snapshotTerm, 0, true},   // ends before it
		{201, 210, 201, leaderTerm, 9, false},      // beyond the end of the log
	} {
		m := raft.AppendEntriesRequest{PrevLogEntry: c.previous, PrevLogTerm: min(c.previous, leaderTerm), LeaderCommitIndex: committed}
		for i := c.previous + 1; i <= c.last; i++ {
			m.Entries = append(m.Entries, &raft.Log{Index: i, Term: leaderTerm})
		}
		response, err := tr.handleAppendEntries(t.Context(), m)
		if err != nil || response.Success != c.taken {
			t.Fatalf("%+v: got the response %+v, %v; want success: %v", c, response, err, c.taken)
		}
		if got.PrevLogEntry != c.wantPrevious || got.PrevLogTerm != c.wantTerm {
			t.Errorf("%+v: the previous entry is %d in term %d; want %d in term %d",
				c, got.PrevLogEntry, got.PrevLogTerm, c.wantPrevious, c.wantTerm)
		}
		if got.LeaderCommitIndex != c.last {
			t.Errorf("%+v: the commit index is %d; want %d", c, got.LeaderCommitIndex, c.last)
		}
		if uint64(len(got.Entries)) != c.wantEntries {
			t.Errorf("%+v: Raft got %d entries; want %d", c, len(got.Entries), c.wantEntries)
		} else if c.wantEntries > 0 && got.Entries[0].Index != c.wantPrevious+1 {
			t.Errorf("%+v: the first entry is %d; want %d", c, got.Entries[0].Index, c.wantPrevious+1)
		}
	}
}

// The node is in term 8, and has applied entry 40, which is from term 5. If a leader sends an entry that contradicts
// this, the two logs have diverged (a fork). That does not apply if the leader's own term is outdated.
func TestEntryThatContradictsTheAppliedStateIsAFork(t *testing.T) {
	tr := &Transport{incoming: make(chan raft.RPC), cfg: Config{
		Following: func(uint64) bool { return true },
		Applied:   func() (protocol.LogPosition, uint64) { return protocol.LogPosition{Term: 5, Index: 40}, 8 },
	}}
	// Use a cancelled context. No Raft runs here, so a request that is not rejected as a fork would block forever.
	stopped, stop := context.WithCancel(t.Context())
	stop()
	for _, c := range []struct {
		leader, term, index uint64 // the leader's term, and the term and index of its entry
		fork                bool
	}{
		{8, 5, 40, false}, // the applied entry itself
		{8, 4, 39, false}, // an earlier entry of an earlier term
		{8, 6, 41, false}, // a later entry of a later term
		{8, 6, 40, true},  // the same index with a later term
		{9, 6, 12, true},  // an earlier index with a later term
		{8, 4, 40, true},  // the same index with an earlier term
		{7, 6, 40, false}, // a contradiction, but from an outdated leader
	} {
		for _, m := range []raft.AppendEntriesRequest{
			{Term: c.leader, PrevLogTerm: c.term, PrevLogEntry: c.index},
			{Term: c.leader, Entries: []*raft.Log{{Term: c.term, Index: c.index}}},
		} {
			if _, err := tr.handleAppendEntries(stopped, m); errors.Is(err, ErrForked) != c.fork {
				t.Errorf("%+v: handleAppendEntries returned %v; want ErrForked = %t", c, err, c.fork)
			}
		}
	}
}
