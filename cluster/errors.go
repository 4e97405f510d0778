package cluster

import (
	"cmp"
	"errors"

	"meridian/cluster/disk"
	"meridian/cluster/internal/nodeerr"
	"meridian/cluster/internal/raftnet"
	"meridian/cluster/keys"
	"meridian/cluster/members"
	"meridian/cluster/raftlog"
)

// What Propose, Read, Cipher and Wrap return besides errors of their callers.
var (
	// ErrUnavailable: there was no leader for as long as a call is held. A
	// write that fails with it has certainly not been started.
	ErrUnavailable = nodeerr.ErrUnavailable
	// ErrOutcomeUnknown: the write may have taken effect or may still do so.
	// Sending the same command id again tells.
	ErrOutcomeUnknown = nodeerr.ErrOutcomeUnknown
	// ErrThrottled: too many writes wait. Certainly not started.
	ErrThrottled = errors.New("cluster: too many writes are waiting")
	// ErrDiskFull: the leader's disk is nearly full, or those of so many nodes that
	// no majority has room; a *DiskFullError names one. Certainly not started.
	ErrDiskFull = errors.New("cluster: the disk is nearly full")
	// ErrRefused: the leader does not understand the command, or it is too
	// large. Certainly not started; sending it again does not help.
	ErrRefused = errors.New("cluster: the leader refuses the command")
	// ErrSealed: the keyring is not open on this node.
	ErrSealed = keys.ErrSealed
	// ErrBehind: the node's state has not reached the index that a read asked
	// for in time.
	ErrBehind = errors.New("cluster: the state has not reached the index asked for")
	// ErrDiffers: a majority of the region has another state at the same index.
	// The node stops, and fetches theirs when it starts again.
	ErrDiffers = nodeerr.ErrDiffers
	// ErrLogReplaced: the process ends so that Raft starts again from the leader's snapshot.
	ErrLogReplaced = raftnet.ErrLogReplaced
	// ErrForked: the node has applied writes that its region has lost. It ends, and leaves its data as it is.
	ErrForked = raftnet.ErrForked
	// ErrStopped: the node is shutting down, or stopped after a fault.
	ErrStopped = nodeerr.ErrStopped
)

// Reasons for which Open refuses a data folder. Each error says what to do.
var (
	// ErrReplaced: the node id is known with other data: the folder was wiped
	// or swapped. It must not vote again under this id.
	ErrReplaced = nodeerr.ErrReplaced
	// ErrNotMember: the region was formed without this node.
	ErrNotMember = nodeerr.ErrNotMember
	// ErrRemoved: the region goes on without this node.
	ErrRemoved = members.ErrRemoved
	// ErrOutgrown: the disk has gone back to when the node was the only voter.
	ErrOutgrown = errors.New("cluster: this data folder is from before the other voters joined, and would make a region of its own")
	// ErrCopy: another process runs as this node, at the address that the region has for it.
	ErrCopy = members.ErrCopy
	// ErrLogTail: the state is ahead of the Raft log, which lost its end or
	// belongs to another node.
	ErrLogTail = nodeerr.ErrLogTail
	// ErrLogGap: entries are missing between the newest snapshot and the log.
	ErrLogGap = nodeerr.ErrLogGap
	// ErrLogDamaged: what the Raft log on disk holds is not what was written to it.
	ErrLogDamaged = raftlog.ErrLogDamaged
	// ErrForeignData: state and Raft log are of different clusters, or of
	// another region or node than configured.
	ErrForeignData = keys.ErrForeign
	// ErrNoLog: there is a state file but no Raft log beside it.
	ErrNoLog = raftlog.ErrNoLog
	// ErrRolledBack: older than the list.
	ErrRolledBack = nodeerr.ErrRolledBack
	// ErrInUse: another process has the data folder open.
	ErrInUse = raftlog.ErrInUse
	// ErrDisk: the data folder cannot be written in time.
	ErrDisk = disk.ErrNoWrites
)

// DiskFullError is an ErrDiskFull that names the leader that refuses, and a node
// whose disk it is, one of those without which no majority has room; empty, or the
// leader's id, where it is the leader's own.
type DiskFullError struct{ Leader, Node string }

func (e *DiskFullError) Error() string {
	return ErrDiskFull.Error() + ": node " + cmp.Or(e.Node, e.Leader)
}

func (e *DiskFullError) Unwrap() error { return ErrDiskFull }
