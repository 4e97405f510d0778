package datadir

import (
	"errors"
	"testing"

	"meridian/cluster/keys"
	"meridian/cluster/node/nodeerr"
)

// When a node starts, it compares its Raft log, its state and its newest snapshot, and chooses how to repair them. In
// each case, the fields "first" and "last" are the index range of the log, and "applied" is the last index applied to
// the state. snapshotFloor is the highest index of any snapshot that the node ever had. The cases after the blank line
// cannot be repaired.
func TestRepairStepAtStart(t *testing.T) {
	one, other := []byte("cluster one"), []byte("cluster two")
	tests := []struct {
		name string
		data contents
		want repairStep
		err  error
	}{
		{"nothing yet", contents{}, keepState, nil},
		{"all in the log", contents{first: 1, last: 20, applied: 18}, keepState, nil},
		{"state lost, all in the log", contents{stateLost: true, first: 1, last: 20}, keepState, nil},
		{"snapshot inside the state",
			contents{first: 5, last: 20, applied: 18, snapshot: 10, snapshotApplied: 9, snapshotFloor: 10}, keepState, nil},
		{"state at the snapshot, which ends with a barrier",
			contents{first: 5, last: 10, applied: 9, snapshot: 10, snapshotApplied: 9, snapshotFloor: 10}, keepState, nil},
		{"state older than the snapshot",
			contents{first: 5, last: 20, applied: 8, snapshot: 10, snapshotApplied: 9, snapshotFloor: 10}, restoreSnapshot, nil},
		{"state lost",
			contents{stateLost: true, first: 5, last: 20, snapshot: 10, snapshotApplied: 9, snapshotFloor: 10}, restoreSnapshot, nil},
		{"snapshot beyond the log",
			contents{stateLost: true, first: 1, last: 4, snapshot: 10, snapshotApplied: 9, snapshotFloor: 10}, restoreSnapshot, nil},
		{"no snapshot, log trimmed, state good", contents{first: 11, last: 20, applied: 18}, snapshotState, nil},
		{"no snapshot, log trimmed, state at its beginning", contents{first: 11, last: 20, applied: 10}, snapshotState, nil},
		{"no snapshot, log trimmed, state before it", contents{first: 11, last: 20, applied: 9}, fetchState, nil},
		{"no snapshot, log trimmed, state lost", contents{stateLost: true, first: 11, last: 20}, fetchState, nil},
		{"old snapshot, log trimmed, state lost",
			contents{stateLost: true, first: 11, last: 20, snapshot: 5, snapshotApplied: 5, snapshotFloor: 10}, fetchState, nil},
		{"lost snapshot was beyond the log, state before it",
			contents{first: 1, last: 4, applied: 4, snapshotFloor: 10}, fetchState, nil},
		{"lost snapshot was beyond the log, state reaches it",
			contents{first: 1, last: 4, applied: 10, snapshotFloor: 10}, snapshotState, nil},
		{"state differed", contents{stateLost: true, distrusted: true, first: 1, last: 20}, fetchState, nil},

		{"log lost its tail",
			contents{first: 5, last: 15, applied: 18, snapshot: 10, snapshotApplied: 9, snapshotFloor: 10}, keepState, nodeerr.ErrLogTail},
		{"log emptied",
			contents{applied: 18, snapshot: 10, snapshotApplied: 9, snapshotFloor: 10}, keepState, nodeerr.ErrLogTail},
		{"log emptied, state lost", contents{stateLost: true, logCluster: one}, keepState, nodeerr.ErrLogTail},
		{"log of an earlier term",
			contents{first: 5, last: 20, applied: 18, appliedTerm: 7, term: 6, floorTerm: 5}, keepState, nodeerr.ErrLogTail},
		{"log of another cluster",
			contents{first: 1, last: 20, applied: 18, logCluster: one, stateCluster: other}, keepState, keys.ErrForeign},
	}
	for _, test := range tests {
		step, err := test.data.nextStep()
		if step != test.want || !errors.Is(err, test.err) {
			t.Errorf("%s: %v, %v; want %v, %v", test.name, step, err, test.want, test.err)
		}
	}
}
