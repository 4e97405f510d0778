package admission

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"meridian/cluster/node/raftlog"
	"meridian/cluster/protocol"
)

// ErrDuplicateNode means that another process is already running with this node's id.
var ErrDuplicateNode = errors.New("cluster: another process is running as this node")

// ErrRemoved means that this node has been removed from the region.
var ErrRemoved = errors.New("cluster: this node was removed from its region, and its id cannot be reused. To add this " +
	"host again, run meridian join TOKEN --rejoin with a token from `meridian cluster token` on a member; with " +
	"meridian start, delete its data directory")

// Config connects an Admitter to its node.
type Config struct {
	Self          string            // this node's id
	Address       string            // the configured address, which may differ from the one in the peer list
	DialOverrides map[string]string // by node id: addresses to dial instead of the members' own
	Listed        []string          // the addresses at which the operator expects members (cluster.peers)
	Restored      bool              // the operator allows a start from a rolled-back disk (--restored)
	Heartbeat     time.Duration     // Raft's heartbeat timeout; the waits in this package are multiples of it

	Peers  *PeerList
	Log    *raftlog.Log
	Logger *slog.Logger

	// Connect opens a new connection to node id at address, or at the member's usual address if address is empty.
	// Handshakes avoid shared connections, which may lead to a dead process or be in reconnect backoff.
	Connect func(id, address string) (*grpc.ClientConn, error)
	// Search returns the nodes that claim to listen at the addresses of the configured peers. It may be nil.
	Search func(context.Context) []protocol.Peer
	// Go runs f in a goroutine, with a context that is cancelled when the node stops.
	Go func(f func(context.Context))
	// Leader returns the leader known to the local Raft, or the zero value if there is none or Raft has not started.
	Leader func() protocol.Peer
	// Barrier commits and applies a barrier entry. It is called only on the leader.
	Barrier func(ctx context.Context) error
}

// Admitter obtains admission to the region for its own node, and responds to the handshakes of other nodes. The package
// documentation lists the rules.
type Admitter struct {
	cfg      Config
	values   raftlog.Values
	peerRuns peerRuns
	rejected rejectedNodes

	run atomic.Pointer[processRun] // the current run; its Start is 0 until admission
	// WaitForAdmission was called; until then the node is still rebuilding its state
	admissionStarted  atomic.Bool
	voteFloor         atomic.Pointer[voteFloor]
	notReady          atomic.Pointer[NotReady]
	notified          sync.Map      // ids of the members that have recorded this run
	renewed           sync.Map      // ids of the members that have renewed a lease since Maintain last checked
	pendingAddresses  sync.Map      // id -> new address at which that member waits for admission, or was found
	handshakeReceived chan struct{} // signaled on an incoming handshake: a peer may have just come up

	rolledBackAt atomic.Int64 // Unix seconds
}

// tokenBytes is the length of the random token that identifies a run.
const tokenBytes = 16

// NewAdmitter returns an Admitter for a new run. It can respond to handshakes immediately.
func NewAdmitter(cfg Config) *Admitter {
	a := &Admitter{cfg: cfg, values: raftlog.Values{StableStore: cfg.Log}, handshakeReceived: make(chan struct{}, 1)}
	a.peerRuns.values = a.values
	current := &processRun{Token: make([]byte, tokenBytes)}
	rand.Read(current.Token)
	a.run.Store(current)
	a.voteFloor.Store(new(voteFloor))
	return a
}

// StartCount returns the number of the current run, which is higher than any that a responding member remembers for
// this node. It is 0 until the node is admitted.
func (a *Admitter) StartCount() uint64 { return a.run.Load().Start }

// RolledBackAt returns the Unix time at which the node was admitted with a rolled-back disk, or 0 if it was not.
func (a *Admitter) RolledBackAt() int64 { return a.rolledBackAt.Load() }

// RecordApplied records the applied index that a member reported in a lease renewal. If the member later starts with a
// shorter log, its disk was rolled back, even if the disk still has its last run.
func (a *Admitter) RecordApplied(id string, index uint64) {
	a.peerRuns.applied.Store(id, index)
	a.renewed.Store(id, true)
}

// NotReady explains why a node cannot take part in the region yet.
type NotReady struct {
	Reason string // Waiting, OldDisk or Unreachable
	Text   string // a message for the operator, including what to do
}

// Values of NotReady.Reason.
const (
	Waiting     = protocol.NotReadyWaiting     // waiting for a leader or a majority to admit it
	OldDisk     = protocol.NotReadyOldDisk     // rolled back; only a missing voter may have the lost data
	Unreachable = protocol.NotReadyUnreachable // its peers cannot reach it at the address they dial
)

// NotReady returns why the node cannot take part. It returns nil if the node knows a leader or no reason is known.
func (a *Admitter) NotReady() *NotReady {
	if a.cfg.Leader().ID != "" {
		return nil
	}
	return a.notReady.Load()
}
