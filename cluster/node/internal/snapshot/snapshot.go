// Package snapshot writes Raft snapshots of a node's state and sends them to other nodes.
//
// [Cancelable] is the snapshot that the FSM gives to Raft, [Create] writes one without Raft, and [Service] runs the
// periodic snapshots and the transfers. Writing is throttled while the node serves requests.
package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"meridian/cluster/base/wait"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/protocol"
	"meridian/store"
)

// stateSnapshot writes a view of the state to a Raft snapshot sink.
type stateSnapshot struct {
	view      *store.View
	closeView func()          // may be called repeatedly
	ctx       context.Context // aborts the write
	idle      func() bool     // turns throttling off while it returns true
	// onDamage is called if the copy is corrupt. The copy is kept only if it returns nil.
	onDamage func(error) error
}

// Persist writes the view to sink and verifies the copy, throttled unless the node is idle. It closes the sink on
// success and cancels it on failure.
func (s stateSnapshot) Persist(sink raft.SnapshotSink) error {
	err := s.write(sink)
	s.closeView() // an open view makes the state file grow
	if err == nil {
		err = raftlog.Verify(s.ctx, sink, s.idle)
	}
	if errors.Is(err, store.ErrCorrupt) {
		err = s.onDamage(err)
	}
	if err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// write writes the state to sink. It leaves out the unused pages of a swollen file, if the disk has room for that.
func (s stateSnapshot) write(sink raft.SnapshotSink) error {
	var scratch *raftlog.Scratch
	if space := s.view.Space(); space.IsSwollen() {
		scratch = raftlog.NewScratch(sink, space.UsedBytes)
	}
	if scratch == nil {
		return s.view.Persist(s.throttle(sink))
	}
	err := s.view.CompactTo(s.ctx, scratch.Path, s.throttle(scratch))
	switch {
	case errors.Is(err, store.ErrCorrupt):
		// An exact copy keeps the damage, so its verification reports it, and onDamage can still accept the snapshot.
		if err := scratch.Remove(); err != nil {
			return err
		}
		return s.view.Persist(s.throttle(sink))
	case err == nil:
		s.closeView()
		err = persistFile(scratch.Path, s.throttle(sink))
	}
	return errors.Join(err, scratch.Remove())
}

func (s stateSnapshot) throttle(w io.Writer) io.Writer { return wait.Throttle(s.ctx, w, 1<<20, s.idle) }

// persistFile writes the state file at path to w as a snapshot.
func persistFile(path string, w io.Writer) error {
	s, err := store.Open(store.Config{Path: path})
	if err != nil {
		return err
	}
	view, err := s.Snapshot()
	if err == nil {
		err = view.Persist(w)
		view.Close()
	}
	return errors.Join(err, s.Close())
}

// Cancelable is a raft.FSMSnapshot that the FSM can cancel, which prevents a deadlock. Between requesting a snapshot
// and writing it, Raft waits for its main goroutine. That goroutine may be waiting for the FSM to restore the leader's
// snapshot, and the restore waits until all views of the old state are closed. So the FSM cancels its snapshot first.
//
// A snapshot that is already being written is also aborted and waited for, because Raft would otherwise record it as
// the newest after the restore.
type Cancelable struct {
	stateSnapshot
	cancel context.CancelCauseFunc

	mu       sync.Mutex
	writing  bool
	released chan struct{} // closed once the view is closed
}

// ErrSuperseded aborts a local snapshot because a newer one from the leader is being restored.
var ErrSuperseded = errors.New("cluster: superseded by the leader's snapshot")

// NewCancelable returns a snapshot that owns view. Writing stops when ctx is done, and is throttled unless idle returns
// true. If the copy is corrupt, the snapshot fails with the result of onDamage.
func NewCancelable(ctx context.Context, view *store.View, idle func() bool, onDamage func(error) error) *Cancelable {
	l := &Cancelable{
		stateSnapshot: stateSnapshot{view: view, closeView: sync.OnceFunc(view.Close), idle: idle, onDamage: onDamage},
		released:      make(chan struct{}),
	}
	l.ctx, l.cancel = context.WithCancelCause(ctx)
	return l
}

// Persist implements raft.FSMSnapshot. It fails before it takes the disk below the reserve.
func (l *Cancelable) Persist(sink raft.SnapshotSink) error {
	if err := raftlog.LeaveReserve(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	l.mu.Lock()
	cause := context.Cause(l.ctx)
	l.writing = cause == nil
	l.mu.Unlock()
	if cause != nil {
		return errors.Join(cause, sink.Cancel())
	}
	return l.stateSnapshot.Persist(sink)
}

// Release implements raft.FSMSnapshot.
func (l *Cancelable) Release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releaseLocked()
}

// Cancel aborts the snapshot and returns once its view is closed.
func (l *Cancelable) Cancel() {
	l.mu.Lock()
	l.cancel(ErrSuperseded)
	if !l.writing {
		l.releaseLocked()
	}
	l.mu.Unlock()
	<-l.released
}

// releaseLocked closes the view unless it is already closed. The caller must hold the lock.
func (l *Cancelable) releaseLocked() {
	select {
	case <-l.released:
		return
	default:
	}
	l.cancel(nil)
	l.closeView()
	close(l.released)
}

// Options configure Create.
type Options struct {
	Idle func() bool // turns throttling off while it returns true
	// OnDamage is called if the copy is corrupt. The copy is kept only if it returns nil.
	OnDamage func(error) error
	// Replaces is the position of an earlier snapshot of this state. It can exceed the last applied entry, by entries
	// that do not reach the state.
	Replaces protocol.LogPosition
}

// Create writes a snapshot of the current state without going through Raft. Its position is that of the last applied
// entry, or o.Replaces if that is later.
func Create(ctx context.Context, s *store.Store, to *raftlog.Snapshots, o Options) error {
	sn, err := s.Snapshot()
	if err != nil {
		return err
	}
	closeView := sync.OnceFunc(sn.Close)
	defer closeView()
	index, configuration, err := sn.Configuration()
	if err != nil {
		return err
	}
	if len(configuration) == 0 {
		return fmt.Errorf("%w: the state at index %d lists no members", nodeerr.ErrLogGap, sn.Index())
	}
	last := protocol.LogPosition{Term: sn.Term(), Index: sn.Index()}
	if o.Replaces.Index > last.Index {
		last = o.Replaces
	}
	sink, err := to.Create(
		raft.SnapshotVersionMax, last.Index, last.Term, raft.DecodeConfiguration(configuration), index, PeerEncoder,
	)
	if err != nil {
		return err
	}
	return stateSnapshot{view: sn, closeView: closeView, ctx: ctx, idle: o.Idle, onDamage: o.OnDamage}.Persist(sink)
}

// PeerEncoder encodes addresses unchanged. Creating a snapshot or bootstrapping Raft takes a transport, but uses it for
// nothing else.
var PeerEncoder = new(raft.InmemTransport)
