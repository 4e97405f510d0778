package snapshot

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"meridian/cluster/base/disk"
	"meridian/cluster/node/raftlog"
	"meridian/store"
	"meridian/store/storetest/tier"
)

const (
	testReserve = 64 << 20
	recordBytes = 3 << 20
)

// testNode has a state whose only large record is the Raft configuration.
type testNode struct {
	*testing.T
	dir       string
	store     *store.Store
	snapshots *raftlog.Snapshots
	members   raft.Configuration
	free      uint64
	onPause   func() // called whenever the throttle decides whether to pause
	onDamage  func(error) error
}

func newTestNode(t *testing.T) *testNode {
	n := &testNode{T: t, dir: t.TempDir(), free: 1 << 40, onPause: func() {}}
	n.onDamage = func(err error) error {
		t.Errorf("damage was reported: %v", err)
		return err
	}
	n.store = n.openStore("state.db")
	n.openSnapshots()
	return n
}

func (n *testNode) must(err error) {
	n.Helper()
	if err != nil {
		n.Fatal(err)
	}
}

func (n *testNode) openStore(name string) *store.Store {
	s, err := store.Open(store.Config{Path: filepath.Join(n.dir, name)})
	n.must(err)
	n.Cleanup(func() { n.must(s.Close()) })
	return s
}

func (n *testNode) openSnapshots() {
	limits := disk.Limits{MinFree: 20 << 20, Reserve: testReserve, Free: func(string) (uint64, error) { return n.free, nil }}
	var err error
	n.snapshots, err = raftlog.OpenSnapshots(n.dir, limits, hclog.NewNullLogger())
	n.must(err)
}

// write replaces the configuration with one of about size bytes.
func (n *testNode) write(size int) {
	n.members.Servers = []raft.Server{{ID: "a", Address: raft.ServerAddress(strings.Repeat("x", size))}}
	index, _ := n.store.Applied()
	entry := store.Entry{Index: index + 1, Term: 1, Kind: store.Configuration, Data: raft.EncodeConfiguration(n.members)}
	_, err := n.store.Apply([]store.Entry{entry})
	n.must(err)
}

// writeDuringAView leaves the pages of each write but the last unused.
func (n *testNode) writeDuringAView(writes int) store.Space {
	view, err := n.store.Snapshot()
	n.must(err)
	defer view.Close()
	for range writes {
		n.write(recordBytes)
	}
	space, err := n.store.Space()
	n.must(err)
	return space
}

func (n *testNode) swell() store.Space { return n.writeDuringAView(7) }

func (n *testNode) files(pattern string) []string {
	files, err := filepath.Glob(filepath.Join(n.dir, "snapshots", pattern))
	n.must(err)
	return files
}

func (n *testNode) hasScratch() bool { return len(n.files("*/compact.db")) > 0 }

// take takes a routine snapshot, and checks that no temporary file remains.
func (n *testNode) take(ctx context.Context) error {
	view, err := n.store.Snapshot()
	n.must(err)
	sink, err := n.snapshots.Create(raft.SnapshotVersionMax, view.Index(), 1, n.members, view.Index(), PeerEncoder)
	n.must(err)
	idle := func() bool {
		n.onPause()
		return true
	}
	snapshot := NewCancelable(ctx, view, idle, n.onDamage)
	defer snapshot.Release()
	err = snapshot.Persist(sink)
	if n.hasScratch() || len(n.files("*.tmp")) > 0 {
		n.Errorf("temporary files remain among %v", n.files("*/*"))
	}
	return err
}

func (n *testNode) newest() *raft.SnapshotMeta {
	list, err := n.snapshots.List()
	n.must(err)
	if len(list) != 1 {
		n.Fatalf("%d snapshots; want 1", len(list))
	}
	return list[0]
}

func TestSnapshotLeavesOutUnusedPagesOfASwollenFileIfThereIsRoom(t *testing.T) {
	tier.Slow(t)
	for name, test := range map[string]struct {
		writes      int
		lacking     uint64 // bytes, for two copies above the reserve
		wantCompact bool
	}{
		"swollen":     {writes: 7, wantCompact: true},
		"not swollen": {writes: 6},
		"no room":     {writes: 7, lacking: 1},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t)
			space := n.writeDuringAView(test.writes)
			n.free = testReserve + 2*uint64(space.UsedBytes) - test.lacking
			n.must(n.take(t.Context()))
			meta, content, err := n.snapshots.Open(n.newest().ID)
			n.must(err)
			defer content.Close()
			if isCompact := meta.Size < 4*recordBytes; isCompact != test.wantCompact {
				t.Errorf("the snapshot of %+v has %d bytes; want compact = %v", space, meta.Size, test.wantCompact)
			}
			restored := n.openStore("restored.db")
			n.must(restored.Restore(content))
			if index, _ := restored.Applied(); index != meta.Index {
				t.Errorf("restored index %d; want %d", index, meta.Index)
			}
		})
	}
}

func TestCompactSnapshotStopsEarly(t *testing.T) {
	tier.Slow(t)
	for want, interrupt := range map[string]func(*testNode, context.CancelFunc){
		"context canceled": func(_ *testNode, cancel context.CancelFunc) { cancel() },
		"disk.reserve":     func(n *testNode, _ context.CancelFunc) { n.free = testReserve },
	} {
		t.Run(want, func(t *testing.T) {
			n := newTestNode(t)
			n.swell()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			pauses := 0
			n.onPause = func() {
				pauses++
				interrupt(n, cancel)
			}
			if err := n.take(ctx); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("the snapshot returned %v; want %q", err, want)
			}
			if pauses != 1 {
				t.Errorf("the snapshot stopped after %d bursts; want 1", pauses)
			}
		})
	}
}

// Store.Close waits for all views. Reopening the snapshots stands for the start after a crash.
func TestCompactCopyIsWrittenWithoutTheViewAndRemovedAfterACrash(t *testing.T) {
	tier.Slow(t)
	n := newTestNode(t)
	n.swell()
	crashed := false
	n.onPause = func() {
		files := n.files("*.tmp/state.bin")
		if crashed || len(files) == 0 {
			return
		}
		info, err := os.Stat(files[0])
		n.must(err)
		if info.Size() == 0 || !n.hasScratch() {
			return
		}
		crashed = true
		n.must(n.store.Close())
		n.openSnapshots()
		if n.hasScratch() {
			t.Error("the temporary file remains after a start")
		}
	}
	if err := n.take(t.Context()); err == nil || !crashed {
		t.Errorf("the snapshot returned %v, crashed = %v; want an error after a crash", err, crashed)
	}
}

func TestDamageOfASwollenFileIsReportedAndKept(t *testing.T) {
	tier.Slow(t)
	for name, verdict := range map[string]error{"accepted": nil, "rejected": errors.New("rejected")} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t)
			n.swell()
			path := filepath.Join(n.dir, "state.db")
			content, err := os.ReadFile(path)
			n.must(err)
			file, err := os.OpenFile(path, os.O_WRONLY, 0)
			n.must(err)
			_, err = file.WriteAt([]byte("y"), int64(bytes.LastIndex(content, []byte("xxxxxxxx"))))
			n.must(errors.Join(err, file.Close()))
			reports := 0
			n.onDamage = func(error) error {
				reports++
				return verdict
			}
			if err := n.take(t.Context()); !errors.Is(err, verdict) {
				t.Fatalf("the snapshot returned %v; want %v", err, verdict)
			}
			if reports != 1 {
				t.Errorf("the damage was reported %d times; want once", reports)
			}
			if verdict != nil {
				return
			}
			err = n.snapshots.Check(t.Context(), n.newest().ID, func() bool { return true })
			if !errors.Is(err, store.ErrCorrupt) {
				t.Errorf("checking the snapshot returned %v; want store.ErrCorrupt", err)
			}
		})
	}
}

func TestStopTakesASnapshotOnlyOfASmallState(t *testing.T) {
	tier.Slow(t)
	usedBytes := func(n *testNode, size int) int {
		n.write(size)
		space, err := n.store.Space()
		n.must(err)
		return int(space.UsedBytes)
	}
	overhead := usedBytes(newTestNode(t), 1<<20) - 1<<20
	for _, used := range []int{32 << 20, 32<<20 + os.Getpagesize()} {
		n := newTestNode(t)
		if got := usedBytes(n, used-overhead); got != used {
			t.Fatalf("the state has %d bytes; want %d", got, used)
		}
		taken := false
		service := NewService(Config{
			Store: n.store, Log: &raftlog.Log{Snapshots: n.snapshots},
			TakeSnapshot: func(context.Context) error {
				taken = true
				return nil
			},
		})
		n.must(service.TakeIfSmall(t.Context()))
		if want := used == 32<<20; taken != want {
			t.Errorf("with %d bytes, taken = %v; want %v", used, taken, want)
		}
	}
}
