package datadir

import (
	"bytes"
	"fmt"

	"meridian/cluster/keys"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/node/raftlog"
)

// contents describes the data directory before Raft runs. An index is 0 if the item does not exist.
type contents struct {
	stateLost       bool   // the state file is missing or was quarantined
	distrusted      bool   // the state differed from the majority's, so its snapshots may too
	applied         uint64 // index of the last command or configuration in the state
	appliedTerm     uint64
	snapshot        uint64 // Raft index of the newest usable snapshot
	snapshotApplied uint64 // applied index of the state in that snapshot
	snapshotFloor   uint64 // highest Raft index of any snapshot that this node ever had
	floorTerm       uint64 // highest term of a snapshot found at this start
	first, last     uint64 // range of the Raft log
	term            uint64 // Raft's stored term

	logCluster   []byte // cluster id and data epoch in raft.db; nil if never bound
	stateCluster []byte // the same in the state; nil before the region exists
}

// repairStep is a step towards a state from which Raft can continue. Later values are more expensive.
type repairStep uint8

const (
	keepState       repairStep = iota // nothing to do: the log continues from the state
	restoreSnapshot                   // replace the state with the newest local snapshot
	snapshotState                     // snapshot the state, because no snapshot connects it to the log
	fetchState                        // download a snapshot from another node
)

// nextStep returns the next repair step, or an error if the node must not start. Raft cannot be left to decide this: it
// would treat a state that lacks early entries as complete, and it panics on a gap in the log.
func (d *contents) nextStep() (repairStep, error) {
	if err := d.checkLog(); err != nil {
		return keepState, err
	}
	if d.distrusted {
		return fetchState, nil
	}
	// covered reports whether a snapshot at an index and the log together hold every entry without a gap. That includes
	// the entries of earlier snapshots, which this node has acknowledged.
	covered := func(snapshotIndex uint64) bool {
		return max(d.last, snapshotIndex) >= d.snapshotFloor && (d.last == 0 || d.first <= snapshotIndex+1)
	}
	switch {
	case covered(d.snapshot) && d.applied >= d.snapshotApplied:
		// A snapshot's Raft index may exceed the applied index inside it by entries that the FSM never sees, so only
		// the applied indexes are compared.
		return keepState, nil
	case covered(d.snapshot):
		return restoreSnapshot, nil
	case !d.stateLost && covered(d.applied):
		return snapshotState, nil
	}
	return fetchState, nil
}

// checkLog returns an error if the Raft log cannot be trusted. The state can be fetched from another node, but this
// node's votes and acknowledgements cannot.
func (d *contents) checkLog() error {
	end := max(d.last, d.snapshot, d.snapshotFloor)
	switch {
	case d.logCluster != nil && d.stateCluster != nil && !bytes.Equal(d.logCluster, d.stateCluster):
		return fmt.Errorf(
			"%w: the log belongs to cluster %x, but the state to cluster %x; %s",
			keys.ErrForeign, d.logCluster, d.stateCluster, raftlog.RecoveryAdvice,
		)
	case d.applied > end:
		return fmt.Errorf(
			"%w: the state has applied index %d, but the log and snapshot end at %d; %s",
			nodeerr.ErrLogTail, d.applied, end, raftlog.RecoveryAdvice,
		)
	case d.appliedTerm > max(d.term, d.floorTerm):
		return fmt.Errorf(
			"%w: the state has applied an entry of term %d, but the log and snapshot only reach term %d; %s",
			nodeerr.ErrLogTail, d.appliedTerm, max(d.term, d.floorTerm), raftlog.RecoveryAdvice,
		)
	case d.logCluster != nil && end == 0:
		return fmt.Errorf(
			"%w: the log is empty, although the node has been a member of a region; %s", nodeerr.ErrLogTail, raftlog.RecoveryAdvice,
		)
	}
	return nil
}

// minSnapshotIndex returns the lowest index that a snapshot from another node must have to connect to the log.
func (d *contents) minSnapshotIndex() uint64 {
	if d.last == 0 {
		return d.snapshotFloor
	}
	return max(d.snapshotFloor, d.first-1)
}
