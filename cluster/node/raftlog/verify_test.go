package raftlog

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"meridian/cluster/base/disk"
	"meridian/store"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
)

func always() bool { return true }

// closeDamaged closes a snapshot sink with corrupt content, in such a way that the snapshot is kept. Close normally
// verifies the content, but skips that if Verify has already been called.
func closeDamaged(t *testing.T, sink raft.SnapshotSink) error {
	if err := Verify(t.Context(), sink, always); !errors.Is(err, store.ErrSnapshot) {
		t.Errorf("Verify returned %v; want ErrSnapshot", err)
	}
	return sink.Close()
}

var testMembers = raft.Configuration{Servers: []raft.Server{{ID: "first-node", Address: "n1:1"}}}

// newSnapshots returns an empty snapshot store, and the contents of two snapshots. The first is intact. The second was
// taken after the state's database file had been corrupted.
func newSnapshots(t *testing.T) (s *Snapshots, good, bad []byte) {
	dir := memdir.New(t)
	path := filepath.Join(dir, "state.db")
	state, err := store.Open(store.Config{Path: path, InitialMmapSize: 1 << 20})
	must.OK(t, err)
	defer state.Close()
	entry := store.Entry{Index: 1, Term: 1, Kind: store.Configuration, Data: raft.EncodeConfiguration(testMembers)}
	_, err = state.Apply([]store.Entry{entry})
	must.OK(t, err)
	view, err := state.Snapshot()
	must.OK(t, err)
	defer view.Close()
	var before, after bytes.Buffer
	must.OK(t, view.Persist(&before))
	file, err := os.ReadFile(path)
	must.OK(t, err)
	must.OK(t, os.WriteFile(path, bytes.ReplaceAll(file, []byte("first-node"), []byte("girst-node")), 0o600))
	must.OK(t, view.Persist(&after))
	s, err = OpenSnapshots(dir, disk.Limits{Free: disk.FreeBytes}, hclog.NewNullLogger())
	must.OK(t, err)
	return s, before.Bytes(), after.Bytes()
}

// receive writes content to a new snapshot in chunks, as Raft does with one from the leader. The caller closes the sink.
func receive(t *testing.T, s *Snapshots, index uint64, content []byte, chunkSize int) raft.SnapshotSink {
	sink, err := s.Create(1, index, 1, testMembers, 1, new(raft.InmemTransport))
	must.OK(t, err)
	for chunk := range slices.Chunk(content, chunkSize) {
		_, err := sink.Write(chunk)
		must.OK(t, err)
	}
	return sink
}

// A node receives an intact snapshot, and then a newer one of a corrupt state, in chunks of various sizes. Closing the
// corrupt one must fail, and the intact one must remain the newest.
func TestDamagedSnapshotDoesNotReplaceAnIntactOne(t *testing.T) {
	s, good, bad := newSnapshots(t)
	for i, chunkSize := range []int{1, 1000, sinkBufferBytes - 1, sinkBufferBytes, sinkBufferBytes + 1, len(good)} {
		index := uint64(i + 1)
		must.OK(t, receive(t, s, index, good, chunkSize).Close())
		if err := receive(t, s, 100, bad, chunkSize).Close(); !errors.Is(err, store.ErrCorrupt) {
			t.Errorf("a damaged snapshot closed with %v; want ErrCorrupt", err)
		}
		newest, _, err := s.Newest()
		must.OK(t, err)
		must.OK(t, s.Check(t.Context(), newest.ID, always))
		if newest.Index != index {
			t.Errorf("the newest snapshot has index %d; want %d", newest.Index, index)
		}
	}
}

func TestCancelledVerificationDoesNotReportCorruption(t *testing.T) {
	s, good, _ := newSnapshots(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	sink := receive(t, s, 1, good, len(good))
	if err := Verify(ctx, sink, always); !errors.Is(err, context.Canceled) || errors.Is(err, store.ErrCorrupt) {
		t.Errorf("got %v; want only context.Canceled", err)
	}
	must.OK(t, sink.Cancel())
}

// Each bit of a snapshot's meta.json is flipped in turn. The snapshot must then be rejected, or its metadata must
// decode to the same values as before.
func TestEachBitOfTheMetadataIsCheckedOrHarmless(t *testing.T) {
	s, good, _ := newSnapshots(t)
	must.OK(t, receive(t, s, 1, good, len(good)).Close())
	want, _, err := s.Newest()
	must.OK(t, err)
	path := filepath.Join(s.Path(want.ID), "meta.json")
	text, err := os.ReadFile(path)
	must.OK(t, err)
	for bit := range 8 * len(text) {
		changed := bytes.Clone(text)
		changed[bit/8] ^= 1 << (bit % 8)
		must.OK(t, os.WriteFile(path, changed, 0o600))
		got, _, err := s.Newest()
		if err != nil || got == nil {
			continue
		}
		got.Peers = want.Peers // Raft reads this field only from snapshots of format version 0.
		if !reflect.DeepEqual(got, want) {
			t.Errorf("accepted %s", changed)
		}
	}
}

// Finishing a snapshot cleans up the directory. That must remove a snapshot whose metadata is corrupt, but not one that
// is still being written.
func TestUnlistedSnapshotIsRemovedButNotAnUnfinishedOne(t *testing.T) {
	s, good, _ := newSnapshots(t)
	unlisted := receive(t, s, 1, good, len(good))
	must.OK(t, unlisted.Close())
	must.OK(t, os.Truncate(filepath.Join(s.Path(unlisted.ID()), "meta.json"), 10))
	unfinished := receive(t, s, 2, good, len(good))
	must.OK(t, receive(t, s, 3, good, len(good)).Close())
	must.OK(t, unfinished.Close())
	if _, err := os.Stat(s.Path(unlisted.ID())); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the snapshot with damaged metadata remains: %v", err)
	}
}
