package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/api/protocol"
	"meridian/cluster/disk"
	"meridian/cluster/keys"
	"meridian/cluster/members"
	"meridian/cluster/raftlog"
	"meridian/cluster/transport"
	"meridian/cluster/wait"
	"meridian/store"
)

// Node is one member of a region.
type Node struct {
	cfg     Config
	log     *slog.Logger
	calmLog *slog.Logger // for lines that repeat
	started time.Time
	metrics *metrics

	disk       *disk.Folder
	raftLog    *raftlog.Log
	endAtStart protocol.LogPosition // of that
	identity   *identity
	members    *members.Book
	gate       atomic.Pointer[members.Gate] // metrics may ask before it is there
	store      *store.Store
	machine    *machine
	transport  *transport.Transport
	raftNet    *raft.NetworkTransport
	raft       *raft.Raft
	running    atomic.Bool // raft may be used by calls from outside

	leaderWatch *leaderWatch
	open        atomic.Pointer[openTerm]
	writer      *writer
	horizon     *horizon
	reader      *reader
	unheard     *unheard
	futures     futures
	leases      *leases

	membership   *Membership
	certificates *certificates
	backups      *Backups

	*keys.Material // as far as it can be used now
	keys           *keys.Keeper

	seeking  atomic.Bool // waits for another node's state
	giving   atomic.Bool // gives its state to another node
	comparer *comparer

	phase    atomic.Pointer[string] // of the start, "" once it is over
	fault    atomic.Pointer[error]
	memories sync.Map // Topic to Memory
	stopping atomic.Bool

	ctx    context.Context
	cancel context.CancelFunc
	spawns sync.Mutex // guards wg.Add against Wait
	closed bool
	wg     sync.WaitGroup
	down   sync.Once
}

// spawn runs f in a goroutine that the node waits for when it stops. It reports
// false, and runs nothing, once the node is stopping.
func (n *Node) spawn(f func()) bool {
	n.spawns.Lock()
	defer n.spawns.Unlock()
	if n.closed {
		return false
	}
	n.wg.Go(f)
	return true
}

// keep runs a part of the node until that stops; its error ends the process.
func (n *Node) keep(run func(context.Context) error) {
	n.spawn(func() {
		if err := run(n.ctx); err != nil {
			n.fail(err)
		}
	})
}

// stopped returns why the node takes no work, nil while it does.
func (n *Node) stopped() error {
	if fault := n.fault.Load(); fault != nil {
		return fmt.Errorf("%w: %w", ErrStopped, *fault)
	}
	if n.stopping.Load() {
		return ErrStopped
	}
	return nil
}

// fail ends the process after a fault of storage. The first fault counts.
func (n *Node) fail(reason error) {
	if !n.fault.CompareAndSwap(nil, &reason) {
		return
	}
	n.log.Error("the node stops", "error", reason)
	n.withdraw()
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
		return differsMarker
	case errors.Is(reason, store.ErrDamaged):
		return damagedMarker
	case errors.Is(reason, errPanic), errors.Is(reason, errApply) && !errors.Is(reason, store.ErrUnknownCommand):
		return suspectMarker
	}
	return ""
}

// withdrawLimit bounds how long a node that stops tries to tell the leader.
const withdrawLimit = 300 * time.Millisecond

// withdraw gives up the lease of a node with a fault: it answers nothing from
// now on, and no write waits for it.
func (n *Node) withdraw() {
	if !n.running.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), withdrawLimit)
	defer cancel()
	// A call that panicked may hold the lease's lock for ever.
	_ = wait.InTime(ctx, func() error { n.leases.leave(ctx); return nil })
}
