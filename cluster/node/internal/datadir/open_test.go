package datadir

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/base/disk"
	"meridian/cluster/node/internal/lifecycle"
	"meridian/cluster/node/internal/snapshot"
	"meridian/cluster/node/metrics"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/durable/durabletest"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// newDir returns the Dir of node a, the only member of region r1. It is not open yet.
func newDir(t *testing.T, path string) *Dir {
	t.Helper()
	cfg := &Config{
		NodeID:       "a",
		Region:       "r1",
		Account:      "1",
		DataDir:      path,
		FirstMembers: []protocol.Peer{{ID: "a", Address: "a:1", Voter: true}},
		Disk:         disk.Limits{Reserve: -1, Free: func(string) (uint64, error) { return 1 << 40, nil }},
		Logger:       slog.New(slog.DiscardHandler),
		Now:          time.Now,
		BootTime:     func() time.Duration { return 0 },
	}
	cfg.Disk.SetDefaults()
	volume, err := disk.Open(t.Context(), path, cfg.Disk, cfg.Logger, nil)
	must.OK(t, err)
	d := New(cfg, Env{
		Disk:    volume,
		Life:    &lifecycle.State{Ctx: t.Context()},
		Fail:    func(err error) { t.Error(err) },
		Metrics: NewMetrics(metrics.NewRegistry()),
	})
	t.Cleanup(func() { closeDir(t, d) })
	return d
}

func closeDir(t *testing.T, d *Dir) {
	if d.Store != nil {
		must.OK(t, d.Store.Close())
	}
	if d.Log != nil {
		must.OK(t, d.Log.Close())
	}
	d.Store = nil
	d.Log = nil
}

// restart closes d, and returns a Dir for the same directory that is not open yet.
func restart(t *testing.T, d *Dir) *Dir {
	closeDir(t, d)
	return newDir(t, d.cfg.DataDir)
}

// snapshotIndex is the index of the only entry that openDirWithSnapshot applies.
const snapshotIndex = 5

// openDirWithSnapshot returns an open directory with a state, a snapshot of it, and an empty log.
func openDirWithSnapshot(t *testing.T) *Dir {
	t.Helper()
	d := newDir(t, memdir.New(t))
	must.OK(t, d.Open(t.Context()))
	members := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a:1"}}})
	_, err := d.Store.Apply([]store.Entry{{Index: snapshotIndex, Term: 2, Kind: store.Configuration, Data: members}})
	must.OK(t, err)
	must.OK(t, snapshot.Create(t.Context(), d.Store, d.Log.Snapshots, snapshot.Options{Idle: d.env.Life.IsIdle}))
	return d
}

var allMarkers = []string{
	RunningMarker, CorruptMarker, SuspectMarker, DiffersMarker, unrepairedMarker, readingMarker, RolledBackMarker,
}

func wantMarkers(t *testing.T, dir string, want ...string) {
	t.Helper()
	got := slices.DeleteFunc(slices.Clone(allMarkers), func(name string) bool { return !Exists(dir, name) })
	if !slices.Equal(got, want) {
		t.Errorf("the directory has the markers %q; want %q", got, want)
	}
}

// A marker that stayed would make every later start check or discard a healthy state.
func TestStartRemovesTheMarkerThatItHasActedOn(t *testing.T) {
	tier.Slow(t)
	for _, marker := range []string{CorruptMarker, SuspectMarker, readingMarker, unrepairedMarker} {
		t.Run(marker, func(t *testing.T) {
			d := restart(t, openDirWithSnapshot(t))
			must.OK(t, d.env.Disk.CreateMarker(marker))
			must.OK(t, d.Open(t.Context()))
			must.OK(t, d.Repair(t.Context(), nil))
			wantMarkers(t, d.cfg.DataDir)
			if got := d.Applied(); got != snapshotIndex {
				t.Errorf("the state is at index %d; want %d", got, snapshotIndex)
			}
		})
	}
}

// A state that differed from the majority's may only be replaced by a peer's. Until then, no start may forget that.
func TestDifferingStateStaysMarkedUntilItIsReplaced(t *testing.T) {
	tier.Slow(t)
	d := openDirWithSnapshot(t)
	must.OK(t, d.env.Disk.CreateMarker(DiffersMarker))
	for range 2 {
		d = restart(t, d)
		must.OK(t, d.Open(t.Context()))
		if err := d.Repair(t.Context(), nil); !errors.Is(err, nodeerr.ErrLogGap) {
			t.Errorf("without a peer, Repair returned %v; want ErrLogGap", err)
		}
		wantMarkers(t, d.cfg.DataDir, DiffersMarker)
		if d.Applied() != 0 {
			t.Errorf("the state is at index %d; want it empty", d.Applied())
		}
		if left, err := d.Log.Snapshots.List(); err != nil || len(left) > 0 {
			t.Errorf("the snapshots are %v (%v); want none", left, err)
		}
	}
}

// The node has acknowledged all entries of a damaged snapshot. However the quarantine of that snapshot ends, the next
// start must still know their last index.
func TestIndexOfAQuarantinedSnapshotIsNeverForgotten(t *testing.T) {
	tier.Slow(t)
	durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
		d := openDirWithSnapshot(t)
		meta, _, err := d.Log.Snapshots.Newest()
		must.OK(t, err)
		must.OK(t, os.Truncate(filepath.Join(d.Log.Snapshots.Path(meta.ID), "state.bin"), 10))
		fault.Run(d.findSnapshot)
		must.OK(t, d.findSnapshot())
		if d.snapshotFloor != snapshotIndex {
			t.Errorf("the node must cover index %d; want %d", d.snapshotFloor, snapshotIndex)
		}
	})
}

// The node has waited for space to rebuild a damaged state, and a snapshot from the leader has since replaced that
// state. The next check must clear the marker, the error and the request for space.
func TestCheckOfAHealthyStateClearsEarlierDamage(t *testing.T) {
	tier.Slow(t)
	d := openDirWithSnapshot(t)
	must.OK(t, d.keepDamaged(d.ReportDamage(store.ErrCorrupt), d.checkSpace(1<<50)))
	wantMarkers(t, d.cfg.DataDir, unrepairedMarker)

	scrubber := Scrubber{Dir: d, Hurry: d.env.Life.IsIdle}
	scrubber.checkState(t.Context(), "the state")
	wantMarkers(t, d.cfg.DataDir)
	if err := d.Damage(); err != nil {
		t.Errorf("the damage is %v; want none", err)
	}
	if got := d.SpaceNeeded(); got != 0 {
		t.Errorf("the node waits for %d bytes; want 0", got)
	}
	_ = d.ReportDamage(store.ErrCorrupt) // It returns its argument.
	if err := d.Unrepaired(); err != nil {
		t.Errorf("new damage counts as unrepaired before a search for a source: %v", err)
	}
}

// A rollback that was found while the node ran must block the next start, even if the backup directory is gone.
func TestRollbackFoundWhileRunningBlocksTheNextStart(t *testing.T) {
	tier.Slow(t)
	d := openDirWithSnapshot(t)
	must.OK(t, d.CheckRollback(t.Context(), snapshotIndex))
	if err := d.MarkRolledBack(); !errors.Is(err, nodeerr.ErrRolledBack) {
		t.Errorf("MarkRolledBack returned %v; want ErrRolledBack", err)
	}
	d = restart(t, d)
	must.OK(t, d.Open(t.Context()))
	if err := d.CheckRollback(t.Context(), snapshotIndex); !errors.Is(err, nodeerr.ErrRolledBack) {
		t.Errorf("CheckRollback returned %v; want ErrRolledBack", err)
	}
}
