package cluster

import (
	"context"
	"errors"
	"fmt"

	"meridian/store"
)

// ReadOptions ask for something else than every read gives. The zero value asks
// for nothing.
type ReadOptions struct {
	// Linearizable has the leader asked how far the region is, after it proved
	// that it leads: the read shows whatever any read on any node has shown
	// before it. It costs a round trip, shared by the reads of the moment, and
	// is held for up to Timing.Hold while there is no leader.
	Linearizable bool
	// MinIndex is the FSM index, as an earlier answer told it, that the read must
	// not be behind. It is waited for, up to Timing.MinIndexWait; then ErrBehind.
	MinIndex uint64
	// AtOnce fails where a read would be held for a lease.
	AtOnce bool
	// Stale reads what the node has, without a lease. No answer may rest on it.
	Stale bool
}

// Applied returns the FSM index: that of the last command or configuration that
// new reads show.
func (n *Node) Applied() uint64 {
	if !n.life.Running.Load() {
		return 0
	}
	return n.fsm.applied.Load()
}

// maxReadAttempts bounds how often a read does its work. One that takes longer than a
// lease would, while writes go on, be too old each time.
const maxReadAttempts = 4

// Read calls f with a view of the state that shows every write which was
// acknowledged, on any node, before the call. Without a lease the call is held
// for a moment (Timing.LeaseWait), then fails with ErrUnavailable. f may run up to
// maxReadAttempts times and must not have effects; its error is returned as it is. The
// view is f's only while it runs.
func (n *Node) Read(ctx context.Context, f func(v *store.View) error) error {
	return n.ReadWith(ctx, ReadOptions{}, f)
}

// ReadWith is Read with options.
func (n *Node) ReadWith(ctx context.Context, o ReadOptions, f func(v *store.View) error) error {
	return n.reader.read(ctx, o, f)
}

// freshness decides that a read shows every write that was acknowledged before
// it began. It is the one seam between reads and the way in which that is known:
// leases, as a rule, and a read index where a caller asks for it.
type freshness interface {
	// admit is called before the view is opened. It may wait; again is true when
	// check has refused what the read came to before.
	admit(ctx context.Context, again bool) error
	// isFresh is called after the work, before the answer, with the index of the
	// view that was read. false: the read has to be done once more.
	isFresh(viewIndex uint64) bool
}

type leaseNoWait struct{ *leases }

func (l leaseNoWait) admit(context.Context, bool) error {
	if !l.layer.Promising(l.node.fsm.applied.Load()) {
		return ErrUnavailable
	}
	return nil
}

type staleRead struct{ node *Node }

func (staleRead) isFresh(uint64) bool { return true }

func (s staleRead) admit(context.Context, bool) error {
	if !s.node.life.Running.Load() {
		return ErrUnavailable
	}
	return nil
}

// reader takes a read from its arrival to its answer.
type reader struct {
	node     *Node
	byLease  freshness
	byLeader *readIndex // shared by this node's reads and those that others ask for
}

func newReader(n *Node) *reader {
	return &reader{node: n, byLease: n.leases, byLeader: &readIndex{node: n}}
}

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
	}
	for try := range maxReadAttempts {
		if err := ctx.Err(); err != nil {
			return err // nobody waits for the answer any more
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
		if err = runAndClose(view, f); errors.Is(err, store.ErrDamaged) {
			return r.handleStoreError(err)
		}
		if fresh.isFresh(index) {
			return err
		}
	}
	n.metrics.readsWithoutLease.Inc()
	return fmt.Errorf("%w: %d tries of a read were each overtaken by writes", ErrUnavailable, maxReadAttempts)
}

// runAndClose gives the view back also when f panics: an open view holds its pages, and
// a stop, for ever.
func runAndClose(view *store.View, f func(v *store.View) error) error {
	defer view.Close()
	return f(view)
}

// waitForIndex waits until the state is at an index.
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
	return fmt.Errorf("%w: it is at %d, asked for is %d", ErrBehind, n.fsm.applied.Load(), index)
}

// handleStoreError sorts an error of the store itself: damage ends the process.
func (r *reader) handleStoreError(err error) error {
	if errors.Is(err, store.ErrClosed) {
		return ErrStopped
	}
	r.node.fail(fmt.Errorf("reading the state: %w", err))
	return fmt.Errorf("%w: %w", ErrStopped, err)
}
