package cluster

import (
	"bytes"
	"errors"
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/disk"
	"meridian/cluster/internal/boottime"
	"meridian/cluster/internal/datadir"
	"meridian/cluster/internal/snapshot"
	"meridian/cluster/members"
	"meridian/cluster/raftlog"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storetest"
)

// newTestFSM returns an FSM without a node, on top of s or, if s is nil, a new state.
func newTestFSM(t *testing.T, s *store.Store, fail func(error)) *fsm {
	t.Helper()
	if s == nil {
		var err error
		if s, err = store.Open(store.Config{Path: filepath.Join(t.TempDir(), "state.db"), InitialMmapSize: 1 << 20}); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Close() })
	}
	cfg := &datadir.Config{NodeID: "a", Region: "r1", Disk: DefaultDisk()}
	log, id, err := datadir.OpenOfflineLog(cfg, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	book, err := members.OpenPeerList(id.Stable, nil, boottime.Now)
	if err != nil {
		t.Fatal(err)
	}
	return &fsm{data: datadir.New(cfg, datadir.Env{}),
		backups: newBackups(new(Node)), ctx: t.Context(), store: s, watchdog: disk.NewWatchdog(time.Second, nil), fail: fail,
		bindCluster: func([]byte, []byte) error { return nil }, invalidateKeys: func(...crypto.KeyID) {},
		refreshKeyring:     func() {},
		onMembershipChange: func() {}, onApplied: func() {}, members: book, onCommit: func(uint64, uint64) {}, idle: func() bool { return true }}
}

// noConfiguration returns an entry that changes nothing in the state except the index.
func noConfiguration(index uint64) *raft.Log {
	return &raft.Log{Index: index, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(raft.Configuration{})}
}

// A fault of storage, or a command that this build does not understand, ends the
// process once, and nothing is applied after it.
func TestFaultInApplyStopsTheMachine(t *testing.T) {
	var faults []error
	m := newTestFSM(t, nil, func(err error) { faults = append(faults, err) })
	good := noConfiguration(1)
	if answer := m.ApplyBatch([]*raft.Log{good})[0]; answer != nil {
		t.Fatalf("configuration: %v; want nil", answer)
	}
	if m.applied.Load() != 1 {
		t.Errorf("applied %d, want 1", m.applied.Load())
	}
	bad := &raft.Log{Index: 2, Term: 1, Data: []byte("\x08\x63")} // version 99
	late := noConfiguration(3)
	for _, batch := range [][]*raft.Log{{bad}, {late}} {
		answer, ok := m.ApplyBatch(batch)[0].(error)
		if !ok || !errors.Is(answer, raftlog.ErrStorage) {
			t.Errorf("entry %d: %v, want an error of storage", batch[0].Index, answer)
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
		t.Error("a snapshot of a state that cannot be trusted")
	}
}

// A leader would send a snapshot that this build does not understand again and again: the node ends, with its state as it was.
func TestSnapshotOfALaterBuildStopsTheMachine(t *testing.T) {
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
		t.Errorf("restoring answers %v; want ErrFeatureLevel", err)
	}
	if len(faults) != 1 || !errors.Is(faults[0], store.ErrFeatureLevel) {
		t.Errorf("faults %v, want ErrFeatureLevel once", faults)
	}
	if applied, _ := behind.store.Applied(); applied != 1 {
		t.Errorf("the state is at %d; want 1", applied)
	}
}

func TestNoSnapshotWhileTheLogIsReplayed(t *testing.T) {
	fail := func(err error) { t.Error(err) }
	first := newTestFSM(t, nil, fail)
	first.ApplyBatch([]*raft.Log{noConfiguration(1), noConfiguration(2), noConfiguration(3)})
	again := newTestFSM(t, first.store, fail)
	again.ApplyBatch([]*raft.Log{noConfiguration(1), noConfiguration(2)})
	if _, err := again.Snapshot(); err == nil {
		t.Fatal("snapshot labelled 2 with the content of 3")
	}
	again.ApplyBatch([]*raft.Log{noConfiguration(3)})
	sn, err := again.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	sn.Release()
}

// Raft asks for a snapshot, and writes it once its main goroutine has answered
// something. Meanwhile that one may wait for a snapshot of the leader's to be
// restored, which must not wait for the other.
func TestRestoreTakesALentSnapshotBack(t *testing.T) {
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
		t.Cleanup(sn.Release) // else the store does not close after a failure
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
			t.Fatal("the restore waits for the snapshot")
		}
	}
	fail := func(err error) { t.Error(err) }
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

	lent := takeSnapshot(follower)
	await(restore(follower, newer.Bytes()))
	var sink memorySink
	if err := lent.Persist(&sink); !errors.Is(err, snapshot.ErrSuperseded) || !sink.cancelled {
		t.Errorf("an overtaken snapshot was written: %v", err)
	}
	lent.Release()

	// One that is being written is waited for until Raft has done with it.
	lent = takeSnapshot(follower)
	sink = memorySink{writing: make(chan struct{}), goOn: make(chan struct{})}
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
	close(sink.goOn)
	await(done)
	if index, _ := follower.store.Applied(); index != 9 {
		t.Errorf("applied %d after the restore of 9; want 9", index)
	}
	takeSnapshot(follower).Release()
}

// memorySink keeps a snapshot in memory. It can block at the first write until the test releases it.
type memorySink struct {
	bytes.Buffer
	cancelled     bool
	writing, goOn chan struct{}
}

func (s *memorySink) Write(p []byte) (int, error) {
	if s.writing != nil {
		close(s.writing)
		<-s.goOn
		s.writing = nil
	}
	return s.Buffer.Write(p)
}

func (s *memorySink) ID() string    { return "memory" }
func (s *memorySink) Close() error  { return nil }
func (s *memorySink) Cancel() error { s.cancelled = true; return nil }
