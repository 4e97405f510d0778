package node

import (
	"cmp"
	"errors"

	"meridian/cluster/keys"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/raftnet"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/node/raftlog"
)

// Errors of Propose, Read, Cipher and Wrap, and reasons for which a running node stops.
var (
	// ErrUnavailable means that no leader was reachable for as long as the call could wait, or that the call needs
	// data that is corrupt. A write that fails with it was not started.
	ErrUnavailable = nodeerr.ErrUnavailable
	// ErrOutcomeUnknown means that the write may have taken effect, or may still do so. Proposing the same command id
	// again returns the outcome.
	ErrOutcomeUnknown = nodeerr.ErrOutcomeUnknown
	// ErrThrottled means that too many writes are waiting. The write was not started.
	ErrThrottled = errors.New("cluster: too many writes are waiting")
	// ErrDiskFull means that the leader's disk is nearly full, or that no majority of the voters has free space. A
	// *DiskFullError names one such node. The write was not started.
	ErrDiskFull = errors.New("cluster: the disk is nearly full")
	// ErrRejected means that the leader does not understand the command, or that the command is too large. The write was
	// not started, and retrying does not help.
	ErrRejected = errors.New("cluster: the leader rejected the command")
	// ErrSealed means that this node has not unwrapped the keyring.
	ErrSealed = keys.ErrSealed
	// ErrBehind means that the node's state did not reach ReadOptions.MinIndex in time.
	ErrBehind = errors.New("cluster: the state has not reached the requested index")
	// ErrStateDiffers means that a majority of the region has a different state at the same index. The node stops, and
	// fetches the majority's state at its next start.
	ErrStateDiffers = nodeerr.ErrStateDiffers
	// ErrLogReplaced means that the process exits so that Raft can restart from the leader's snapshot.
	ErrLogReplaced = raftnet.ErrLogReplaced
	// ErrForked means that the node has applied writes that its region has lost. The node exits and leaves its data
	// unchanged.
	ErrForked = raftnet.ErrForked
	// ErrStopped means that the node is shutting down or has stopped after a fatal error.
	ErrStopped = nodeerr.ErrStopped
)

// Reasons for which Open rejects a data directory. The error that Open returns also says how to fix the problem.
var (
	// ErrReplaced means that the region knows this node id with different data: the directory was wiped or swapped. The
	// node must not vote again under this id.
	ErrReplaced = nodeerr.ErrReplaced
	// ErrNotMember means that the region was formed without this node.
	ErrNotMember = nodeerr.ErrNotMember
	// ErrRemoved means that this node was removed from the region.
	ErrRemoved = admission.ErrRemoved
	// ErrOutgrown means that the disk was rolled back to a time when this node was the only voter.
	ErrOutgrown = errors.New(
		"cluster: this data directory predates the joining of the other voters, and would form a separate region",
	)
	// ErrDuplicateNode means that another process runs with this node's id at the address that the region has for it.
	ErrDuplicateNode = admission.ErrDuplicateNode
	// ErrLogTail means that the state is ahead of the Raft log, which has lost its end or belongs to another node.
	ErrLogTail = nodeerr.ErrLogTail
	// ErrLogGap means that entries are missing between the newest snapshot and the Raft log.
	ErrLogGap = nodeerr.ErrLogGap
	// ErrLogCorrupt means that the Raft log on disk is corrupt.
	ErrLogCorrupt = raftlog.ErrLogCorrupt
	// ErrForeignData means that the state and the Raft log belong to different clusters, or to another region or node
	// than the configured one.
	ErrForeignData = keys.ErrForeign
	// ErrNoLog means that the Raft log is missing although the node needs one.
	ErrNoLog = raftlog.ErrNoLog
	// ErrRolledBack means that the data directory of a region's only voter is older than the list of destroyed keys.
	ErrRolledBack = nodeerr.ErrRolledBack
)

// DiskFullError is an ErrDiskFull with details. Leader is the leader that rejected the write, or empty if a follower
// rejected it in Node.CheckSpace. Node is the node whose disk is nearly full; if it is empty, that node is Leader.
type DiskFullError struct{ Leader, Node string }

func (e *DiskFullError) Error() string {
	return ErrDiskFull.Error() + ": node " + cmp.Or(e.Node, e.Leader)
}

func (e *DiskFullError) Unwrap() error { return ErrDiskFull }
