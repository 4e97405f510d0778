package store

import (
	"bytes"
	"testing"

	"meridian/store/storepb"
)

func TestDeprecatedSnapshot(t *testing.T) {
	r := newRegion(t)
	var snapshot *Snapshot
	snapshot, err := r.store.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	var encoded bytes.Buffer
	err = snapshot.Persist(&encoded)
	snapshot.Release()
	if err != nil {
		t.Fatal(err)
	}
	if index, err := SnapshotIndex(bytes.NewReader(encoded.Bytes())); index != r.index || err != nil {
		t.Errorf("SnapshotIndex = %d, %v; want %d", index, err, r.index)
	}
	if snapshot.retain() {
		t.Error("the snapshot is still open after Release")
	}
}

func TestDeprecatedStateHash(t *testing.T) {
	r := newRegion(t)
	want, _ := r.store.HashAt(r.index)
	if got := r.view().StateHash(); got != want {
		t.Errorf("StateHash() = %x, but HashAt returns %x", got, want)
	}
}

func TestDeprecatedTombstone(t *testing.T) {
	r := newRegion(t)
	r.mustApply(createKey(1))
	r.mustApply(createKey(2))
	r.mustApply(&storepb.ScheduleKeyDeletion{KeyId: idOf(1), Days: MinDeletionDays})
	r.timestamp += MinDeletionDays * dayMs
	r.mustApply(&storepb.DestroyKeys{KeyIds: [][]byte{idOf(1)}})
	for n, want := range map[int]bool{1: true, 2: false} {
		if got, err := r.view().Tombstone(id(n), version(n)); got != want || err != nil {
			t.Errorf("Tombstone of key %d = %t, %v; want %t", n, got, err, want)
		}
	}
}
