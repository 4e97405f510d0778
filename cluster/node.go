package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/disk"
	"meridian/cluster/internal/certs"
	"meridian/cluster/internal/clockguard"
	"meridian/cluster/internal/datadir"
	"meridian/cluster/internal/events"
	"meridian/cluster/internal/featurelevel"
	"meridian/cluster/internal/formation"
	"meridian/cluster/internal/lifecycle"
	"meridian/cluster/internal/membership"
	"meridian/cluster/internal/peerquery"
	"meridian/cluster/internal/peers"
	"meridian/cluster/internal/raftnode"
	"meridian/cluster/internal/snapshot"
	"meridian/cluster/internal/statecheck"
	"meridian/cluster/keys"
	"meridian/cluster/members"
	"meridian/cluster/raftlog"
	"meridian/cluster/transport"
	"meridian/cluster/wait"
	"meridian/store"
)

// Node is one member of a region.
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
	keys       *keys.Keeper

	// The data directory and its contents.
	disk       *disk.Folder
	data       *datadir.Dir
	raftLog    *raftlog.Log
	endAtStart protocol.LogPosition // the end of the Raft log when it was opened
	identity   *datadir.Identity
	members    *members.Book
	store      *store.Store

	// Connections to the other nodes.
	transport *transport.Transport
	peers     *peers.Clients
	gate      atomic.Pointer[members.Gate] // atomic because metrics may be scraped before it is set

	// Consensus, writes and reads.
	raft        *raftnode.Replica
	fsm         *fsm
	leadership  leadership
	writer      *writer
	reader      *reader
	leases      *leases
	clockGuard  *clockguard.Guard
	checkQuorum *raftnode.CheckQuorum

	// Services that run on top of those.
	backups           *Backups
	certificates      *certs.Rotator
	stateCheck        *statecheck.Checker
	formation         *formation.Formation
	joins             *membership.JoinServer
	levels            *featurelevel.Checker
	membership        *membership.Membership
	membershipChanged chan struct{} // wakes the leader's membership reconciler
	queries           *peerquery.Service
	snapshots         *snapshot.Service
}

// goOrFail runs a part of the node until that stops; its error ends the process.
func (n *Node) goOrFail(run func(context.Context) error) {
	n.life.Go(func() {
		if err := run(n.life.Ctx); err != nil {
			n.fail(err)
		}
	})
}

// fail ends the process after a fault of storage. The first fault counts.
func (n *Node) fail(reason error) {
	if !n.life.SetFatal(reason) {
		return
	}
	n.log.Error("the node stops", "error", reason)
	n.releaseLease()
	if marker := markerFor(reason); marker != "" {
		if err := n.disk.MarkInTime(marker); err != nil {
			n.log.Error("what is wrong with the state could not be noted", "error", err)
		}
	}
	n.cfg.Exit(reason)
}

// markerFor is what the next start must know about a fault of the state.
func markerFor(reason error) string {
	switch {
	case errors.Is(reason, ErrDiffers):
		return datadir.DiffersMarker
	case errors.Is(reason, store.ErrDamaged):
		return datadir.CorruptMarker
	case errors.Is(reason, errPanic), errors.Is(reason, errApply) && !errors.Is(reason, store.ErrUnknownCommand):
		return datadir.SuspectMarker
	}
	return ""
}

// releaseLeaseTimeout bounds how long a node that stops tries to tell the leader.
const releaseLeaseTimeout = 300 * time.Millisecond

// releaseLease gives up the lease of a node with a fault: it answers nothing from
// now on, and no write waits for it.
func (n *Node) releaseLease() {
	if !n.life.Running.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), releaseLeaseTimeout)
	defer cancel()
	// A call that panicked may hold the lease's lock for ever.
	_ = wait.InTime(ctx, func() error { n.leases.leave(ctx); return nil })
}

// Certificates outlive memberships: who holds one of the region's CA may connect,
// and is asked here for more before a call of his does anything.

// errPanic is a defect that a call brought out, or a damaged page of the state,
// at which bbolt panics.
var errPanic = errors.New("cluster: a call could not be answered")

// failOnPanic ends the process: what the call was changing, the lease among it, may
// be half done, and a node that cannot vouch for that must not answer.
func (n *Node) failOnPanic(reason error) { n.fail(fmt.Errorf("%w: %w", errPanic, reason)) }
