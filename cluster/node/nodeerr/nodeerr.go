// Package nodeerr defines the errors that several parts of a node return or test for. Package node re-exports
// those that its callers can see, and documents their meaning for a caller.
package nodeerr

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/store"
)

// Errors of reads and writes.
var (
	// ErrUnavailable means that no leader was reachable in time. The write was not started.
	ErrUnavailable = errors.New("cluster: no leader could be reached in time")
	// ErrOutcomeUnknown means that the write may have taken effect, or may still do so.
	ErrOutcomeUnknown = errors.New("cluster: the outcome of the write is unknown")
	// ErrStopped means that the node is shutting down or has stopped after a fatal error.
	ErrStopped = errors.New("cluster: the node is stopped")
	// ErrNoLeader means that this node knows of no leader.
	ErrNoLeader = errors.New("cluster: no leader is known")
	// ErrNotLeader means that a node could not prove that it is the leader.
	ErrNotLeader = errors.New("cluster: not the leader")
	// ErrNotRunning is the response to an RPC that arrives while Raft is not running on this node.
	ErrNotRunning = status.Error(codes.Unavailable, "the node is not participating in Raft yet")
)

// UnavailableError is an ErrUnavailable of a node that does have contact with a leader.
type UnavailableError struct {
	Reason  string // a clause in which "it" is the node; API callers see it
	Corrupt bool   // the call has met damage that the node cannot repair
}

func (e *UnavailableError) Error() string {
	return "cluster: this node cannot serve the request: " + e.Reason
}

func (e *UnavailableError) Unwrap() error { return ErrUnavailable }

// NoLeaseError wraps the ErrUnavailable of a read that no lease has covered, and keeps its message.
type NoLeaseError struct{ Err error }

func (e NoLeaseError) Error() string { return e.Err.Error() }
func (e NoLeaseError) Unwrap() error { return e.Err }

// Errors about the node's data.
var (
	// ErrStateDiffers means that a majority has a different state at the same index.
	ErrStateDiffers = errors.New("cluster: the state differs from the other nodes'")
	// ErrReplaced means that the region knows this node id with a different data directory.
	ErrReplaced = errors.New("cluster: this node id belongs to a different data directory")
	// ErrNotMember means that the region was formed without this node.
	ErrNotMember = errors.New("cluster: this node is not a member of the region")
	// ErrLogTail means that the state is ahead of the Raft log.
	ErrLogTail = errors.New("cluster: the Raft log ends before the state")
	// ErrLogGap means that entries are missing between the newest snapshot and the Raft log.
	ErrLogGap = errors.New("cluster: the Raft log does not connect to the snapshot")
	// ErrRolledBack means that the only voter's data is older than the list of destroyed keys.
	ErrRolledBack = errors.New("cluster: the data directory was rolled back")
)

// IsTransient reports whether err is explained by an election, a shutdown or an unreachable peer.
func IsTransient(err error) bool {
	for _, transient := range []error{
		ErrNotLeader, ErrNoLeader, ErrStopped, store.ErrClosed, context.Canceled, context.DeadlineExceeded,
	} {
		if errors.Is(err, transient) {
			return true
		}
	}
	switch status.Code(err) { // from an RPC to another node
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		return true
	}
	return false
}

// IsCorrupt reports whether a call has met damage that the node cannot repair.
func IsCorrupt(err error) bool {
	unavailable, ok := errors.AsType[*UnavailableError](err)
	return ok && unavailable.Corrupt
}

// Message returns the message of err, or "" if err is nil.
func Message(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// ErrNoSpaceToRevoke accompanies a full disk if the rejected command is one that a nearly full disk would accept.
var ErrNoSpaceToRevoke = errors.New("the space that is kept for revocations is used up")
