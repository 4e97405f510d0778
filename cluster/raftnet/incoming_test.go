package raftnet

import (
	"testing"

	"github.com/hashicorp/raft"
)

// Raft is told of no commit beyond what a message vouches for, and of nothing that the node's snapshot covers.
func TestEntriesAsRaftGetsThem(t *testing.T) {
	const snapshot, snapshotTerm, leaderTerm, committed = 100, 3, 2, 500
	tr := New(nil, Config{Snapshots: func() ([]*raft.SnapshotMeta, error) {
		return []*raft.SnapshotMeta{{Index: snapshot, Term: snapshotTerm}}, nil
	}})
	defer close(tr.incoming)
	var got *raft.AppendEntriesRequest
	go func() { // a Raft whose log runs from the snapshot to 200
		for rpc := range tr.Consumer() {
			got = rpc.Command.(*raft.AppendEntriesRequest)
			rpc.Respond(&raft.AppendEntriesResponse{Success: got.PrevLogEntry >= snapshot && got.PrevLogEntry <= 200}, nil)
		}
	}()
	for _, c := range []struct {
		previous, last                      uint64 // as sent
		wantPrevious, wantTerm, wantEntries uint64
		taken                               bool
	}{
		{120, 130, 120, leaderTerm, 10, true},
		{120, 120, 120, leaderTerm, 0, true},
		{100, 110, 100, leaderTerm, 10, true},
		{99, 101, snapshot, snapshotTerm, 1, true},
		{90, 100, snapshot, snapshotTerm, 0, true},
		{0, 64, snapshot, snapshotTerm, 0, true},
		{201, 210, 201, leaderTerm, 9, false},
	} {
		m := raft.AppendEntriesRequest{PrevLogEntry: c.previous, PrevLogTerm: leaderTerm, LeaderCommitIndex: committed}
		for i := c.previous + 1; i <= c.last; i++ {
			m.Entries = append(m.Entries, &raft.Log{Index: i})
		}
		answer, err := tr.appendEntries(t.Context(), m)
		if err != nil || answer.Success != c.taken {
			t.Fatalf("%+v: %+v, %v", c, answer, err)
		}
		if got.PrevLogEntry != c.wantPrevious || got.PrevLogTerm != c.wantTerm || got.LeaderCommitIndex != c.last ||
			uint64(len(got.Entries)) != c.wantEntries || c.wantEntries > 0 && got.Entries[0].Index != c.wantPrevious+1 {
			t.Errorf("%+v: Raft gets %+v", c, got)
		}
	}
}
