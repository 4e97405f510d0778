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
type MachineSnapshot struct {
	snapshot *store.View
	ctx      context.Context // the node's
	idle     func() bool
}

func (s MachineSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.snapshot.Persist(wait.Throttle(s.ctx, sink, 1<<20, s.idle)); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// lentSnapshot is one that Raft holds. Between asking for it and writing it Raft
// waits for its main goroutine. That may be waiting until a snapshot of the
// leader's is restored, and the restore until nobody reads the state that it
// replaces: so it takes the snapshot back. One that is being written is given up,
// too, and waited for, because Raft would label its log with it afterwards.
type LentSnapshot struct {
	MachineSnapshot
	cancel context.CancelCauseFunc

	mu       sync.Mutex
	writing  bool
	returned chan struct{} // closed when the state is not read any more
}

// errTakenBack ends a snapshot that a newer one of the leader's has overtaken.
var ErrTakenBack = errors.New("cluster: the leader's snapshot came in between")

func LendSnapshot(ctx context.Context, view *store.View, idle func() bool) *LentSnapshot {
	l := &LentSnapshot{MachineSnapshot: MachineSnapshot{snapshot: view, idle: idle}, returned: make(chan struct{})}
	l.ctx, l.cancel = context.WithCancelCause(ctx)
	return l
}

func (l *LentSnapshot) Persist(sink raft.SnapshotSink) error {
	l.mu.Lock()
	gone := context.Cause(l.ctx)
	l.writing = gone == nil
	l.mu.Unlock()
	if gone != nil {
		return errors.Join(gone, sink.Cancel())
	}
	return l.MachineSnapshot.Persist(sink)
}

// Release is Raft's.
func (l *LentSnapshot) Release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.giveBack()
}

// TakeBack returns once the snapshot does not read the state any more.
func (l *LentSnapshot) TakeBack() {
	l.mu.Lock()
	l.cancel(ErrTakenBack)
	if !l.writing {
		l.giveBack()
	}
	l.mu.Unlock()
	<-l.returned
}

// giveBack is called with the lock held, perhaps again.
func (l *LentSnapshot) giveBack() {
	select {
	case <-l.returned:
		return
	default:
	}
	l.cancel(nil)
	l.snapshot.Close()
	close(l.returned)
}

// SnapshotState makes a Raft snapshot of the state as it is, labelled with the
// entry that was applied last.
func SnapshotState(ctx context.Context, s *store.Store, to *raftlog.Snapshots, idle func() bool) error {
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
	sink, err := to.Create(raft.SnapshotVersionMax, sn.Index(), sn.Term(), raft.DecodeConfiguration(configuration), index, AddressBook)
	if err != nil {
		return err
	}
	return MachineSnapshot{sn, ctx, idle}.Persist(sink)
}

// addressBook writes addresses as they are, which is all that the label of a
// snapshot needs of a Raft transport.
var AddressBook = new(raft.InmemTransport)
