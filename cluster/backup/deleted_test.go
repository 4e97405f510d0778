package backup

import (
	"bytes"
	"fmt"
	"path/filepath"
	"testing"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// restored returns the state of the only key after a restore, and checks it against the predicted Changes.
func (r *region) restored(backup, list []byte, id crypto.KeyID) string {
	c, state := must(r.check(backup, list)), must(store.Open(store.Config{Path: filepath.Join(r.TempDir(), "state.db")}))
	defer state.Close()
	r.ok(c.Load(r.Context(), bytes.NewReader(backup), state))
	r.ok(state.ForceNewCluster(&store.NewClusterConfig{
		DataEpoch: random(16), Index: 1 << 32, Term: 2, At: r.now, Roster: new(storepb.Roster), Withdrawals: c.Sequel.Keys(), Cancelled: c.Changes.Cancelled,
	}))
	r.ok(state.CheckRecords(r.Context()))
	v, told := must(state.View()), c.Changes.At(r.now)
	defer v.Close()
	if told.KeyCountAfter(c.Keys) != v.Totals().Keys {
		r.Errorf("told of %d keys, of %d", told.KeyCountAfter(c.Keys), v.Totals().Keys)
	}
	if k, err := v.Key(id); err == nil {
		return k.State.String()
	}
	deleted := must(v.DeletedKeys(id, 1))
	if len(deleted) == 0 {
		return store.Destroyed
	}
	region, _ := v.Region()
	if due := deleted[0].DeleteAt; due.Sub(r.now) != store.RestoreDeletionDelay || len(told.Deletions) != 1 || !told.Deletions[0].Due.Equal(due) || region.FeatureLevel < store.GuardLevel {
		r.Errorf("kept until %v at level %d; told %+v", due, region.FeatureLevel, told)
	}
	if recovered := must(ChangesOf(v, new(Revocations))); len(recovered.Deletions) != 1 || recovered.KeyCountAfter(0) != 0 {
		r.Errorf("a recover would tell %+v", recovered)
	}
	return "Deleted"
}

func TestBackupsAroundADeletedKey(t *testing.T) {
	r := newRegion(t)
	id := r.key(1, "r1")
	before := r.backup()
	r.apply(&storepb.Command{Body: &storepb.Command_RaiseFeatureLevel{RaiseFeatureLevel: &storepb.RaiseFeatureLevel{Level: store.GuardLevel}}})
	r.destroy(id)
	between := r.backup()
	both := func(list []byte, want string) {
		t.Helper()
		if got := r.restored(before, list, id) + " " + r.restored(between, list, id); got != want {
			t.Errorf("restored from before and between: %s; want %s", got, want)
		}
	}
	differs := func(backup []byte, was, is string) {
		t.Helper()
		got := must(Diff(must(NewReader(t.Context(), bytes.NewReader(backup))), must(NewReader(t.Context(), bytes.NewReader(r.backup())))))
		if want := []Difference{{"key", id.String(), was, is}}; fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("differences %v; want %v", got, want)
		}
	}
	both(nil, "Enabled Deleted")
	both(r.listFile(), "Deleted Deleted")
	differs(before, "Enabled", "Deleted")
	var epochs Revocations
	epochs.add(r.list(), Origin{})

	r.apply(&storepb.Command{Body: &storepb.Command_UndeleteKey{UndeleteKey: &storepb.UndeleteKey{KeyId: id[:]}}})
	both(r.listFile(), "Disabled Disabled")
	differs(between, "Deleted", "Disabled")
	r.apply(&storepb.Command{Body: &storepb.Command_EnableKey{EnableKey: &storepb.EnableKey{KeyId: id[:]}}})
	both(r.listFile(), "Enabled Disabled")
	if epochs.add(r.list(), Origin{}); epochs.Keys()[0].Deletes() {
		t.Error("the list of an earlier epoch deletes a key that was undeleted since")
	}

	r.destroy(id)
	r.now = r.now.Add(store.UndeleteWindow)
	r.apply(&storepb.Command{Body: &storepb.Command_PurgeKeys{PurgeKeys: &storepb.PurgeKeys{KeyIds: [][]byte{id[:]}}}})
	both(r.listFile(), "Destroyed Destroyed")

	r.destroy(r.key(2, "another region"))
	if must(r.check(r.backup(), nil)).UnwrapError() == nil {
		t.Error("the material of a deleted key is not opened")
	}
}
