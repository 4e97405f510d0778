package snapshot

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"meridian/cluster/internal/nodeerr"
	"meridian/cluster/raftlog"
	"meridian/cluster/wait"
	"meridian/store"
)

// machineSnapshot is a snapshot of the state as Raft wants it.
type stateSnapshot struct {
	view *store.View
	ctx  context.Context // the node's
	idle func() bool
}

func (s stateSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.view.Persist(wait.Throttle(s.ctx, sink, 1<<20, s.idle)); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// lentSnapshot is one that Raft holds. Between asking for it and writing it Raft
// waits for its main goroutine. That may be waiting until a snapshot of the
// leader's is restored, and the restore until nobody reads the state that it
// replaces: so it takes the snapshot back. One that is being written is given up,
// too, and waited for, because Raft would label its log with it afterwards.
type Cancelable struct {
	stateSnapshot
	cancel context.CancelCauseFunc

	mu       sync.Mutex
	writing  bool
	released chan struct{} // closed when the state is not read any more
}

// errTakenBack ends a snapshot that a newer one of the leader's has overtaken.
var ErrSuperseded = errors.New("cluster: the leader's snapshot came in between")

func NewCancelable(ctx context.Context, view *store.View, idle func() bool) *Cancelable {
	l := &Cancelable{stateSnapshot: stateSnapshot{view: view, idle: idle}, released: make(chan struct{})}
	l.ctx, l.cancel = context.WithCancelCause(ctx)
	return l
}

func (l *Cancelable) Persist(sink raft.SnapshotSink) error {
	l.mu.Lock()
	gone := context.Cause(l.ctx)
	l.writing = gone == nil
	l.mu.Unlock()
	if gone != nil {
		return errors.Join(gone, sink.Cancel())
	}
	return l.stateSnapshot.Persist(sink)
}

// Release is Raft's.
func (l *Cancelable) Release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releaseLocked()
}

// Cancel returns once the snapshot does not read the state any more.
func (l *Cancelable) Cancel() {
	l.mu.Lock()
	l.cancel(ErrSuperseded)
	if !l.writing {
		l.releaseLocked()
	}
	l.mu.Unlock()
	<-l.released
}

// releaseLocked is called with the lock held, perhaps again.
func (l *Cancelable) releaseLocked() {
	select {
	case <-l.released:
		return
	default:
	}
	l.cancel(nil)
	l.view.Close()
	close(l.released)
}

// Create makes a Raft snapshot of the state as it is, labelled with the
// entry that was applied last.
func Create(ctx context.Context, s *store.Store, to *raftlog.Snapshots, idle func() bool) error {
	sn, err := s.Snapshot()
	if err != nil {
		return err
	}
	defer sn.Close()
	index, configuration, err := sn.Configuration()
	if err != nil {
		return err
	}
	if len(configuration) == 0 {
		return fmt.Errorf("%w: the state at %d knows no members", nodeerr.ErrLogGap, sn.Index())
	}
	sink, err := to.Create(raft.SnapshotVersionMax, sn.Index(), sn.Term(), raft.DecodeConfiguration(configuration), index, PeerEncoder)
	if err != nil {
		return err
	}
	return stateSnapshot{sn, ctx, idle}.Persist(sink)
}

// addressBook writes addresses as they are, which is all that the label of a
// snapshot needs of a Raft transport.
var PeerEncoder = new(raft.InmemTransport)
