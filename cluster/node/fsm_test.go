package node

import (
	"bytes"
	"errors"
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/base/disk"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/boottime"
	"meridian/cluster/node/internal/datadir"
	"meridian/cluster/node/internal/snapshot"
	"meridian/cluster/node/raftlog"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storetest"
)

// newTestFSM returns an FSM without a node. It uses the given store, or a new one if that is nil.
func newTestFSM(t *testing.T, s *store.Store, fail func(error)) *fsm {
	t.Helper()
	if s == nil {
		var err error
		s, err = store.Open(store.Config{Path: filepath.Join(t.TempDir(), "state.db"), InitialMmapSize: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Close() })
	}
	cfg := &datadir.Config{NodeID: "a", Region: "r1", Disk: disk.DefaultLimits()}
	log, id, err := datadir.OpenOfflineLog(cfg, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	peers, err := admission.OpenPeerList(id.Stable, nil, boottime.Now)
	if err != nil {
		t.Fatal(err)
	}
	return &fsm{
		data:               datadir.New(cfg, datadir.Env{}),
		backups:            newBackups(new(Node)),
		ctx:                t.Context(),
		store:              s,
		watchdog:           disk.NewWatchdog(time.Second, nil),
		fail:               fail,
		restoreState:       s.Restore,
		bindCluster:        func([]byte, []byte) error { return nil },
		invalidateKeys:     func(...crypto.KeyID) {},
		refreshKeyring:     func() {},
		onMembershipChange: func() {},
		onApplied:          func() {},
		members:            peers,
		onCommit:           func(uint64, uint64) {},
		idle:               func() bool { return true },
	}
}

// noConfiguration returns an entry that changes nothing in the state except the index.
func noConfiguration(index uint64) *raft.Log {
	return &raft.Log{Index: index, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(raft.Configuration{})}
}

// A command that this build does not understand is a fatal error. The FSM reports it once, and then applies no entries
// and takes no snapshots.
func TestUnknownCommandStopsTheFSM(t *testing.T) {
	var faults []error
	m := newTestFSM(t, nil, func(err error) { faults = append(faults, err) })
	good := noConfiguration(1)
	if result := m.ApplyBatch([]*raft.Log{good})[0]; result != nil {
		t.Fatalf("applying a configuration returned %v; want nil", result)
	}
	if m.applied.Load() != 1 {
		t.Errorf("applied %d, want 1", m.applied.Load())
	}
	bad := &raft.Log{Index: 2, Term: 1, Data: []byte("\x08\x63")} // a command of the unknown version 99
	late := noConfiguration(3)
	for _, batch := range [][]*raft.Log{{bad}, {late}} {
		err, ok := m.ApplyBatch(batch)[0].(error)
		if !ok || !errors.Is(err, raftlog.ErrStorage) {
			t.Errorf("applying entry %d returned %v, want ErrStorage", batch[0].Index, err)
		}
	}
	if len(faults) != 1 || !errors.Is(faults[0], store.ErrUnknownCommand) {
		t.Errorf("faults %v, want ErrUnknownCommand once", faults)
	}
	if applied, _ := m.store.Applied(); applied != 1 || m.applied.Load() != 1 {
		t.Errorf("after the fault, the applied index is %d and the published index is %d; want 1 for both",
			applied, m.applied.Load())
	}
	if _, err := m.Snapshot(); err == nil {
		t.Error("Snapshot succeeded after a fatal error")
	}
}

// A snapshot in a newer format is a fatal error, because the leader would otherwise resend it forever. The node's state
// stays unchanged.
func TestSnapshotOfALaterBuildStopsTheFSM(t *testing.T) {
	var faults []error
	fail := func(err error) { faults = append(faults, err) }
	ahead, behind := newTestFSM(t, nil, fail), newTestFSM(t, nil, fail)
	ahead.ApplyBatch([]*raft.Log{noConfiguration(1), noConfiguration(2)})
	behind.ApplyBatch([]*raft.Log{noConfiguration(1)})
	sn, err := ahead.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer sn.Release()
	var sink memorySink
	if err := sn.Persist(&sink); err != nil {
		t.Fatal(err)
	}
	later, err := storetest.NewerFormatSnapshot(sink.Bytes(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if err := behind.Restore(io.NopCloser(bytes.NewReader(later))); !errors.Is(err, store.ErrFeatureLevel) {
		t.Errorf("Restore returned %v; want ErrFeatureLevel", err)
	}
	if len(faults) != 1 || !errors.Is(faults[0], store.ErrFeatureLevel) {
		t.Errorf("faults %v, want ErrFeatureLevel once", faults)
	}
	if applied, _ := behind.store.Applied(); applied != 1 {
		t.Errorf("the state is at %d; want 1", applied)
	}
}

// After a restart, Raft replays entries that the stored state already contains. A snapshot must fail until the replay
// has caught up, or it would be labeled with an index older than its content.
func TestNoSnapshotWhileTheLogIsReplayed(t *testing.T) {
	fail := func(err error) { t.Error(err) }
	first := newTestFSM(t, nil, fail)
	first.ApplyBatch([]*raft.Log{noConfiguration(1), noConfiguration(2), noConfiguration(3)})
	again := newTestFSM(t, first.store, fail)
	again.ApplyBatch([]*raft.Log{noConfiguration(1), noConfiguration(2)})
	if _, err := again.Snapshot(); err == nil {
		t.Fatal("Snapshot succeeded at index 2, although the state already contains entry 3")
	}
	again.ApplyBatch([]*raft.Log{noConfiguration(3)})
	sn, err := again.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	sn.Release()
}

// Restore must cancel a local snapshot that is open but not yet being written, or Raft can deadlock. Raft's snapshot
// goroutine opens a snapshot, and waits for Raft's main goroutine before it writes it. The main goroutine may meanwhile
// be waiting for Restore to install the leader's snapshot, and Restore needs all open snapshots to be closed.
func TestRestoreCancelsALocalSnapshotUnlessItIsBeingWritten(t *testing.T) {
	apply := func(m *fsm, to uint64) {
		for i := uint64(1); i <= to; i++ {
			m.ApplyBatch([]*raft.Log{noConfiguration(i)})
		}
	}
	takeSnapshot := func(m *fsm) raft.FSMSnapshot {
		sn, err := m.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(sn.Release) // An open snapshot would block the store's Close.
		return sn
	}
	restore := func(m *fsm, content []byte) (done chan error) {
		done = make(chan error, 1)
		go func() { done <- m.Restore(io.NopCloser(bytes.NewReader(content))) }()
		return done
	}
	await := func(done chan error) {
		select {
		case err := <-done:
			if err != nil {
				t.Fatal(err)
			}
		case <-time.After(10 * time.Second):
			t.Fatal("the restore is still blocked after 10 seconds")
		}
	}
	fail := func(err error) { t.Error(err) }

	// The leader has snapshots at the indexes 5 and 9. The follower is at index 2.
	leader, follower := newTestFSM(t, nil, fail), newTestFSM(t, nil, fail)
	apply(leader, 5)
	var newer, newest memorySink
	sn := takeSnapshot(leader)
	if err := sn.Persist(&newer); err != nil {
		t.Fatal(err)
	}
	sn.Release()
	apply(leader, 9)
	sn = takeSnapshot(leader)
	if err := sn.Persist(&newest); err != nil {
		t.Fatal(err)
	}
	sn.Release()
	apply(follower, 2)

	// Restore does not wait for a snapshot that is open but not yet being written. A later attempt to write that snapshot
	// must fail.
	lent := takeSnapshot(follower)
	await(restore(follower, newer.Bytes()))
	var sink memorySink
	if err := lent.Persist(&sink); !errors.Is(err, snapshot.ErrSuperseded) || !sink.cancelled {
		t.Errorf("Persist after a restore returned %v; want ErrSuperseded and a cancelled sink", err)
	}
	lent.Release()

	// If the local snapshot is already being written, Restore waits until Raft releases it.
	lent = takeSnapshot(follower)
	sink = memorySink{writing: make(chan struct{}), resume: make(chan struct{})}
	go func() {
		_ = lent.Persist(&sink)
		lent.Release()
	}()
	<-sink.writing
	done := restore(follower, newest.Bytes())
	select {
	case <-done:
		t.Error("restored while a snapshot was being written")
	case <-time.After(50 * time.Millisecond):
	}
	close(sink.resume)
	await(done)
	if index, _ := follower.store.Applied(); index != 9 {
		t.Errorf("applied %d after the restore of 9; want 9", index)
	}
	takeSnapshot(follower).Release()
}

// memorySink keeps a snapshot in memory. It can block at the first write until the test releases it.
type memorySink struct {
	bytes.Buffer
	cancelled       bool
	writing, resume chan struct{}
}

func (s *memorySink) Write(p []byte) (int, error) {
	if s.writing != nil {
		close(s.writing)
		<-s.resume
		s.writing = nil
	}
	return s.Buffer.Write(p)
}

func (s *memorySink) ID() string    { return "memory" }
func (s *memorySink) Close() error  { return nil }
func (s *memorySink) Cancel() error { s.cancelled = true; return nil }
