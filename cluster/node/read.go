package node

import (
	"context"
	"errors"
	"fmt"

	"meridian/cluster/node/nodeerr"
	"meridian/store"
)

// ReadOptions change the guarantees of a read. The zero value gives those of [Node.Read]. Of Linearizable, AtOnce and
// Stale, only the first that is set counts.
type ReadOptions struct {
	// Linearizable obtains a read index from the leader, which first proves that it still leads. The read then shows
	// everything that any earlier read on any node has shown. This costs a round trip, which concurrent reads share,
	// and waits for up to Timing.Hold while there is no leader.
	Linearizable bool
	// MinIndex is an applied index, taken from an earlier response, that the state must have reached. The read waits
	// for up to Timing.MinIndexWait and then fails with ErrBehind.
	MinIndex uint64
	// AtOnce makes the read fail immediately instead of waiting for a lease.
	AtOnce bool
	// Stale reads the local state without a lease. A response to a client must not depend on such a read.
	Stale bool

	// isProbe makes the read wait for a lease only for Timing.LeaseWait, even if an election would be far.
	isProbe bool
}

// Applied returns the applied index of the FSM: the index of the last command or configuration that new reads show. It
// returns 0 while the node is not running.
func (n *Node) Applied() uint64 {
	if !n.life.Running.Load() {
		return 0
	}
	return n.fsm.applied.Load()
}

// maxReadAttempts limits how often a read runs its function. A read that takes longer than a lease would be outdated on
// every attempt while writes continue.
const maxReadAttempts = 4

// Read calls f with a view of the state that shows every write acknowledged on any node before the call. Without a
// lease, Read waits for up to Timing.LeaseWait and then fails with ErrUnavailable. If a member is far, a node that
// has just lost its lease waits for up to half of Timing.Hold.
//
// f may run up to four times and must have no side effects. If the view was outdated every time, Read fails with
// ErrUnavailable. The error of f is returned unchanged, except that store.ErrCorrupt stops the node, or becomes
// ErrUnavailable if the node is known to be unable to rebuild its state. The view is valid
// only while f runs.
func (n *Node) Read(ctx context.Context, f func(v *store.View) error) error {
	return n.ReadWith(ctx, ReadOptions{}, f)
}

// ReadWith is Read with options.
func (n *Node) ReadWith(ctx context.Context, o ReadOptions, f func(v *store.View) error) error {
	return n.reader.read(ctx, o, f)
}

// freshness is a strategy for making sure that a read shows every write acknowledged before it began. The default is
// leases; a linearizable read uses readIndex.
type freshness interface {
	// admit is called before the view is opened, and may wait. again is true if isFresh has rejected the previous
	// attempt.
	admit(ctx context.Context, again bool) error
	// isFresh is called with the index of the view after the read has run. If it returns false, the read is repeated.
	isFresh(viewIndex uint64) bool
}

// leaseNoWait is the freshness of ReadOptions.AtOnce: like leases, but it never waits.
type leaseNoWait struct{ *leases }

func (l leaseNoWait) admit(context.Context, bool) error {
	if !l.layer.CoversView(l.node.fsm.applied.Load()) {
		return l.unavailableError()
	}
	return nil
}

// staleRead is the freshness of ReadOptions.Stale: it accepts any view of a running node.
type staleRead struct{ node *Node }

func (staleRead) isFresh(uint64) bool { return true }

func (s staleRead) admit(context.Context, bool) error {
	if !s.node.life.Running.Load() {
		return ErrUnavailable
	}
	return nil
}

// reader serves the node's reads.
type reader struct {
	node     *Node
	byLease  freshness
	byLeader *readIndex // shared by local reads and the ReadIndex RPC
}

func newReader(n *Node) *reader {
	return &reader{node: n, byLease: patientLeases{n.leases}, byLeader: &readIndex{node: n}}
}

// read implements Node.ReadWith. It repeats f while the view turns out to be outdated.
func (r *reader) read(ctx context.Context, o ReadOptions, f func(v *store.View) error) error {
	n := r.node
	fresh := r.byLease
	switch {
	case o.Linearizable:
		fresh = r.byLeader
	case o.AtOnce:
		fresh = leaseNoWait{n.leases}
	case o.Stale:
		fresh = staleRead{n}
	case o.isProbe:
		fresh = n.leases
	}
	for try := range maxReadAttempts {
		if err := ctx.Err(); err != nil {
			return err // the caller has given up
		}
		if n.life.Failed() || n.life.Stopping.Load() {
			return n.life.Err()
		}
		if err := fresh.admit(ctx, try > 0); err != nil {
			return err
		}
		if o.MinIndex > n.fsm.applied.Load() {
			if err := r.waitForIndex(ctx, o.MinIndex); err != nil {
				return err
			}
		}
		view, err := n.store.View()
		if err != nil {
			return r.handleStoreError(err)
		}
		index := view.Index()
		if err = runAndClose(view, f); errors.Is(err, store.ErrCorrupt) {
			// The scrubber stops the node once it has verified a source for a rebuild. This state may be the only copy.
			n.limitedLog.Error("read met damage: checking the whole state", "error", n.data.ReportDamage(err))
			return &nodeerr.UnavailableError{Reason: "the node's copy of this data is corrupt", Corrupt: true}
		}
		if fresh.isFresh(index) {
			return err
		}
	}
	if !n.leases.layer.Live() {
		return n.leases.unavailableError()
	}
	reason := fmt.Sprintf("all %d read attempts conflicted with concurrent writes", maxReadAttempts)
	return nodeerr.NoLeaseError{Err: &nodeerr.UnavailableError{Reason: reason}}
}

// runAndClose calls f and closes the view even if f panics. A view that stays open pins its pages and blocks shutdown
// forever.
func runAndClose(view *store.View, f func(v *store.View) error) error {
	defer view.Close()
	return f(view)
}

// waitForIndex waits until the FSM has applied index. It returns ErrBehind after Timing.MinIndexWait.
func (r *reader) waitForIndex(ctx context.Context, index uint64) error {
	n := r.node
	limit, cancel := context.WithTimeout(ctx, n.cfg.Timing.MinIndexWait)
	defer cancel()
	if n.fsm.applied.Wait(limit, index) == nil {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := n.life.Err(); err != nil {
		return err
	}
	return fmt.Errorf("%w: applied index is %d, requested %d", ErrBehind, n.fsm.applied.Load(), index)
}

// handleStoreError converts an error of the store into ErrStopped. Unless the store was merely closed, the error is
// fatal for the node.
func (r *reader) handleStoreError(err error) error {
	if errors.Is(err, store.ErrClosed) {
		return ErrStopped
	}
	r.node.fail(fmt.Errorf("reading the state: %w", err))
	return fmt.Errorf("%w: %w", ErrStopped, err)
}
