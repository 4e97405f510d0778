package snapshot

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"meridian/cluster/base/disk"
	"meridian/cluster/node/internal/lifecycle"
	"meridian/cluster/node/raftlog"
	"meridian/store"
)

// If a node cannot list its snapshots, a peer that asks for its state gets an error with the cause.
func TestUnreadableSnapshotDirectoryIsNamedInTheError(t *testing.T) {
	dir := t.TempDir()
	s, err := store.Open(store.Config{Path: filepath.Join(dir, "state.db"), InitialMmapSize: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	configuration := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a:1"}}})
	if _, err := s.Apply([]store.Entry{{Index: 1, Term: 1, Kind: store.Configuration, Data: configuration}}); err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	var limits disk.Limits
	limits.SetDefaults()
	raftLog, err := raftlog.Open(dir, func(raft.StableStore) error { return nil }, raftlog.Options{
		Limits: limits, Logger: hclog.NewNullLogger(), Watch: disk.NewWatchdog(time.Minute, nil),
		Fail: func(err error) { t.Error(err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = raftLog.Close() }()
	n := NewService(Config{
		Logger: log, Life: &lifecycle.State{Ctx: t.Context()}, Store: s, Log: raftLog,
		Applied:      func() uint64 { return 0 },
		TakeSnapshot: func(context.Context) error { return raft.ErrRaftShutdown },
	})
	meta, err := n.snapshotCovering(t.Context(), 1)
	if err != nil || meta.Index != 1 {
		t.Fatalf("snapshot %+v, %v; want Index = 1 and no error", meta, err)
	}

	// Replacing the snapshot directory with a file makes the listing fail.
	snapshotDir := filepath.Dir(raftLog.Snapshots.Path("any"))
	if err := os.Rename(snapshotDir, snapshotDir+".gone"); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(snapshotDir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	meta, err = n.snapshotCovering(t.Context(), 1)
	if meta != nil || err == nil {
		t.Fatalf("got the snapshot %+v and the error %v; want only an error", meta, err)
	}
	for _, want := range []string{"no snapshot to send", snapshotDir + ": not a directory"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %q; want it to contain %q", err, want)
		}
	}
}
