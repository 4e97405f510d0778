package backup

import (
	"bytes"
	"fmt"
	"path/filepath"
	"testing"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// restored restores a backup, applying a revocation list, and returns the state that the given key then has. It also
// checks that the result matches the changes that the check of the backup predicted.
func (r *region) restored(backup, list []byte, id crypto.KeyID) string {
	c := must.Get(r.check(backup, list))
	state := must.Get(store.Open(store.Config{Path: filepath.Join(r.TempDir(), "state.db")}))
	defer state.Close()
	r.ok(c.Load(r.Context(), bytes.NewReader(backup), state))
	r.ok(state.ForceNewCluster(&store.NewClusterConfig{
		DataEpoch: random(16), Index: 1 << 32, Term: 2, At: r.now, Roster: new(storepb.Roster),
		Withdrawals: c.Sequel.Keys(), Cancelled: c.Changes.Cancelled,
	}))
	r.ok(state.CheckRecords(r.Context()))
	v := must.Get(state.View())
	defer v.Close()
	predicted := c.Changes.At(r.now)
	if want := predicted.KeyCountAfter(c.Keys); want != v.Totals().Keys {
		r.Errorf("the restore left %d keys, but predicted %d", v.Totals().Keys, want)
	}
	if k, err := v.Key(id); err == nil {
		return k.State.String()
	}
	deleted := must.Get(v.DeletedKeys(id, 1))
	if len(deleted) == 0 {
		return store.Destroyed
	}
	region, _ := v.Region()
	due := deleted[0].DeleteAt
	if kept := due.Sub(r.now); kept != store.RestoreDeletionDelay {
		r.Errorf("the deleted key is kept for %v; want %v", kept, store.RestoreDeletionDelay)
	}
	if len(predicted.Deletions) != 1 || !predicted.Deletions[0].Due.Equal(due) {
		r.Errorf("the predicted deletions are %+v; want one, due at %v", predicted.Deletions, due)
	}
	if region.FeatureLevel < store.GuardLevel {
		r.Errorf("the feature level is %d; want at least %d", region.FeatureLevel, store.GuardLevel)
	}
	if recovered := must.Get(ChangesOf(v, new(Revocations))); len(recovered.Deletions) != 1 || recovered.KeyCountAfter(0) != 0 {
		r.Errorf("a recovery would report %+v; want one deletion, and no change in the number of keys", recovered)
	}
	return "Deleted"
}

// A key is deleted, undeleted, enabled and finally purged. At each stage, the test restores two backups: one from
// before the deletion, and one from right after it. Each restore applies the current revocation list. That is a file of
// the keys that were disabled or deleted, so that a restore does not undo those changes.
func TestRestoreFollowsADeletedKeyThroughItsStates(t *testing.T) {
	r := newRegion(t)
	id := r.key(1, "r1")
	before := r.backup()
	r.raiseLevel(store.GuardLevel)
	r.destroy(id)
	afterDeletion := r.backup()
	wantRestored := func(list []byte, wantFromBefore, wantFromAfter string) {
		t.Helper()
		if got := r.restored(before, list, id); got != wantFromBefore {
			t.Errorf("from the backup before the deletion, the key is %s; want %s", got, wantFromBefore)
		}
		if got := r.restored(afterDeletion, list, id); got != wantFromAfter {
			t.Errorf("from the backup after the deletion, the key is %s; want %s", got, wantFromAfter)
		}
	}
	read := func(file []byte) *Reader { return must.Get(NewReader(t.Context(), bytes.NewReader(file))) }
	wantDiff := func(backup []byte, was, is string) {
		t.Helper()
		got := must.Get(Diff(read(backup), read(r.backup())))
		if want := []Difference{{"key", id.String(), was, is}}; fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("differences %v; want %v", got, want)
		}
	}

	// The key is deleted, but can still be undeleted. A restore of the older backup learns of the deletion only from
	// the revocation list.
	wantRestored(nil, "Enabled", "Deleted")
	wantRestored(r.listFile(), "Deleted", "Deleted")
	wantDiff(before, "Enabled", "Deleted")
	var epochs Revocations
	epochs.add(r.list(), Origin{})

	// The key is undeleted, which leaves it disabled, and is then enabled. Merging the current revocation list with the
	// one from the time of the deletion must not delete the key again.
	r.apply(&storepb.Command{Body: &storepb.Command_UndeleteKey{UndeleteKey: &storepb.UndeleteKey{KeyId: id[:]}}})
	wantRestored(r.listFile(), "Disabled", "Disabled")
	wantDiff(afterDeletion, "Deleted", "Disabled")
	r.apply(&storepb.Command{Body: &storepb.Command_EnableKey{EnableKey: &storepb.EnableKey{KeyId: id[:]}}})
	wantRestored(r.listFile(), "Enabled", "Disabled")
	epochs.add(r.list(), Origin{})
	if epochs.Keys()[0].Deletes() {
		t.Error("the list of an earlier epoch deletes a key that was undeleted since")
	}

	// The key is deleted again and purged. No restore brings it back.
	r.destroy(id)
	r.now = r.now.Add(store.UndeleteWindow)
	r.apply(&storepb.Command{Body: &storepb.Command_PurgeKeys{PurgeKeys: &storepb.PurgeKeys{KeyIds: [][]byte{id[:]}}}})
	wantRestored(r.listFile(), "Destroyed", "Destroyed")

	// Checking a backup must also unwrap the material of deleted keys. This deleted key's material is wrapped for the
	// wrong region, so the check must report it.
	r.destroy(r.key(2, "another region"))
	if must.Get(r.check(r.backup(), nil)).UnwrapError() == nil {
		t.Error("the check missed a deleted key whose material cannot be unwrapped")
	}
}
