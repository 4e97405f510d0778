package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/base/disk"
	"meridian/cluster/base/wait"
	"meridian/cluster/keys"
	"meridian/cluster/keys/custody"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/certs"
	"meridian/cluster/node/internal/clockguard"
	"meridian/cluster/node/internal/datadir"
	"meridian/cluster/node/internal/events"
	"meridian/cluster/node/internal/formation"
	"meridian/cluster/node/internal/lifecycle"
	"meridian/cluster/node/internal/membership"
	"meridian/cluster/node/internal/peers"
	"meridian/cluster/node/internal/raftnode"
	"meridian/cluster/node/internal/snapshot"
	"meridian/cluster/node/internal/stall"
	"meridian/cluster/node/internal/statecheck"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/protocol"
	"meridian/store"
)

// Node is one member of a region. Create it with [Open]. Its methods are safe for concurrent use.
type Node struct {
	// Material gives access to key material while the node is unsealed.
	*keys.Material

	cfg        Config
	log        *slog.Logger
	limitedLog *slog.Logger // rate-limited, for messages that may repeat
	started    time.Time
	life       lifecycle.State
	closeOnce  sync.Once
	metrics    *nodeMetrics
	status     statusReporter
	events     events.Log
	keys       *keys.Unsealer

	// The data directory and its contents.
	disk       *disk.Dir
	data       *datadir.Dir
	headroom   *datadir.Headroom
	raftLog    *raftlog.Log
	endAtStart protocol.LogPosition // the end of the Raft log when it was opened
	identity   *datadir.Identity
	members    *admission.PeerList
	store      *store.Store

	// Connections to the other nodes.
	transport *transport.Transport
	peers     *peers.Clients
	links     peers.Links
	gate      atomic.Pointer[admission.Admitter] // atomic because metrics may be scraped before it is set

	// Consensus, writes and reads.
	raft        *raftnode.Replica
	fsm         *fsm
	leadership  leadership
	writer      *writer
	reader      *reader
	leases      *leases
	clockGuard  *clockguard.Guard
	announcer   *raftnode.Announcer
	checkQuorum *raftnode.CheckQuorum
	prober      *stall.Prober
	stallWatch  *stall.Watch

	// Services that run on top of those.
	backups           *Backups
	certificates      *certs.Rotator
	custody           *custody.Custody
	stateCheck        *statecheck.Checker
	formation         *formation.Formation
	joins             *membership.JoinServer
	membership        *membership.Membership
	membershipChanged chan struct{} // wakes the leader's membership reconciler
	queryHandlers     sync.Map      // Topic to PeerQueryHandler
	purgeConfirmer    atomic.Pointer[PurgeConfirmer]
	snapshots         *snapshot.Service
	scrubber          *datadir.Scrubber

	accessKeyExpiries accessKeyExpiries

	raisingToFloor chan struct{} // a lock that raiseToFloor holds
}

// goOrFail runs a background task until the node closes. An error from the task is fatal for the node.
func (n *Node) goOrFail(run func(context.Context) error) {
	n.life.Go(func() {
		if err := run(n.life.Ctx); err != nil {
			n.fail(err)
		}
	})
}

// fail handles a fatal error: it gives up the lease, leaves a marker for the next start if the state is affected, and
// calls Config.Exit. Only the first call has an effect.
func (n *Node) fail(reason error) {
	if !n.life.SetFatal(reason) {
		return
	}
	n.log.Error("the node is stopping after a fatal error", "error", reason)
	n.releaseLease()
	if marker := markerFor(reason); marker != "" {
		if err := n.disk.CreateMarkerWithTimeout(marker); err != nil {
			n.log.Error("failed to write the marker file that records the problem with the state", "error", err)
		}
	}
	n.cfg.Exit(reason)
}

// markerFor returns the marker file that tells the next start how to treat the state after a fatal error, or "" if the
// state is not affected.
func markerFor(reason error) string {
	switch {
	case errors.Is(reason, ErrStateDiffers):
		return datadir.DiffersMarker
	case errors.Is(reason, store.ErrCorrupt):
		return datadir.CorruptMarker
	case errors.Is(reason, errPanic), errors.Is(reason, errApply) && !errors.Is(reason, store.ErrUnknownCommand):
		return datadir.SuspectMarker
	}
	return ""
}

// releaseLeaseTimeout limits how long a failing node tries to notify the leader.
const releaseLeaseTimeout = 300 * time.Millisecond

// releaseLease gives up the lease of a failing node, so that the node serves no more reads and no write waits for it.
func (n *Node) releaseLease() {
	if !n.life.Running.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), releaseLeaseTimeout)
	defer cancel()
	// A call that panicked may hold the lease's lock forever, so the wait is bounded from outside.
	_ = wait.Await(ctx, func() error {
		n.leases.leave(ctx)
		return nil
	})
}

// errPanic marks a panic in an RPC handler. The cause is a bug, or a corrupt page of the state, on which bbolt panics.
var errPanic = errors.New("cluster: panic while handling a call")

// failOnPanic stops the node after a panic in an RPC handler. The handler may have left the lease or other state half
// updated, so the node must not continue to serve.
func (n *Node) failOnPanic(reason error) { n.fail(fmt.Errorf("%w: %w", errPanic, reason)) }
