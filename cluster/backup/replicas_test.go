package backup

import (
	"bytes"
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// link stores the secret that this region shares with region r2 for replication. The secret is wrapped with the given
// region name as associated data. With any name but "r2", unwrapping it later fails.
func (r *region) link(wrappedFor string) {
	level := &storepb.RaiseFeatureLevel{Level: 7} // the first level with multi-region keys
	r.apply(&storepb.Command{Body: &storepb.Command_RaiseFeatureLevel{RaiseFeatureLevel: level}})
	if len(must.Get(store.FromView(r.state, (*store.View).TrustedRegions))) == 0 {
		trust := &storepb.TrustRegion{Region: &storepb.TrustedRegion{Id: "r2", TransportKey: random(32)}, Limit: 1}
		r.apply(&storepb.Command{Body: &storepb.Command_TrustRegion{TrustRegion: trust}})
	}
	link := &storepb.Link{TransportKey: make([]byte, crypto.TransportPublicBytes)}
	link.Wrapped = must.Get(r.ring.Wrap(store.LinkBinding("r1", wrappedFor, link), random(32)))
	r.apply(&storepb.Command{Body: &storepb.Command_LinkRegion{LinkRegion: &storepb.LinkRegion{Id: "r2", Link: link}}})
}

func (r *region) addReplica(id crypto.KeyID) {
	body := &storepb.AddReplica{KeyId: id[:], Region: "r2"}
	r.apply(&storepb.Command{Body: &storepb.Command_AddReplica{AddReplica: body}})
}

// receive stores a replica of a key that region r2 created a year ago, as if r2 had just sent it. The parameter order
// says whether r2 has disabled or enabled the key in all regions, or neither (NONE).
func (r *region) receive(id crypto.KeyID, order storepb.Order_Kind) {
	created := r.now.AddDate(-1, 0, 0).UnixMilli()
	share := &storepb.KeyShare{
		KeyId:          id[:],
		Revision:       r.now.UnixMilli(),
		Regions:        []string{"r1", "r2"},
		PrimaryVersion: id[:],
		Versions:       []*storepb.SharedVersion{{Id: id[:], CreatedMs: created}},
		Initial:        &storepb.InitialProperties{CreatedMs: created},
	}
	if order != storepb.Order_NONE {
		share.Order = &storepb.Order{Kind: order, Revision: share.Revision}
	}
	r.apply(&storepb.Command{Body: &storepb.Command_SyncReplicas{SyncReplicas: &storepb.SyncReplicas{
		From:     "r2",
		Keys:     []*storepb.KeyShare{share},
		Versions: []*storepb.VersionMaterial{{KeyId: id[:], VersionId: id[:], Material: random(77)}},
	}}})
}

// restore restores a backup with a revocation list, which may be nil. It returns the restored region, and the result of
// the backup's check, which predicts what the restore changes.
func (r *region) restore(backup, list []byte) (*region, *Checked) {
	c := must.Get(r.check(backup, list))
	next := *r
	next.now = r.now.Add(time.Hour)
	next.state = must.Get(store.Open(store.Config{Path: filepath.Join(r.TempDir(), "state.db")}))
	r.Cleanup(func() { r.ok(next.state.Close()) })
	r.ok(c.Load(r.Context(), bytes.NewReader(backup), next.state))
	r.ok(next.state.ForceNewCluster(&store.NewClusterConfig{
		DataEpoch: random(16), Index: 1 << 32, Term: 1, At: next.now, Roster: new(storepb.Roster),
		Withdrawals: c.Sequel.Keys(), Cancelled: c.Changes.Cancelled, Pair: c.Sequel.Pair,
	}))
	r.ok(next.state.CheckRecords(r.Context()))
	return &next, c
}

// wantKey checks the state and the primary region of a replicated key.
func (r *region) wantKey(id crypto.KeyID, state store.KeyState, primary string) {
	r.Helper()
	k := must.Get(store.FromView(r.state, func(v *store.View) (*store.Key, error) { return v.Key(id) }))
	if k.State != state || k.Replication == nil || k.Replication.PrimaryRegion != primary {
		r.Errorf("key %s is %v with {%v}; want %v with the primary region %q",
			id, k.State, k.Replication, state, primary)
	}
}

func (r *region) wantIDs(name string, got []crypto.KeyID, want ...crypto.KeyID) {
	r.Helper()
	if !slices.Equal(got, want) {
		r.Errorf("%s: %v; want %v", name, got, want)
	}
}

// After a restore, a region must not act as the primary region of a key that has replicas, because the replicas may
// have newer key versions. The restore must also delete the replication link with region r2, and report that the
// operator has to link the two regions again.
func TestRestoreDeletesLinksAndLeavesPrimaryKeysWithoutAPrimaryRegion(t *testing.T) {
	r := newRegion(t)
	r.link("r2")
	early := r.key(1, "r1")    // gets a replica before the backup
	late := r.key(2, "r1")     // gets a replica after the backup; a restore learns that from the revocation list
	formerly := r.key(3, "r1") // gets a replica after the backup, and loses it again
	r.key(4, "r1")             // never has a replica
	replica := crypto.KeyID{5} // is created in region r2, and replicated to this region
	r.addReplica(early)
	r.receive(replica, storepb.Order_NONE)
	backup := r.backup()
	absent := r.key(6, "r1") // is created and replicated after the backup
	for _, id := range []crypto.KeyID{late, formerly, absent} {
		r.addReplica(id)
	}
	removal := &storepb.RemoveReplica{KeyId: formerly[:], Region: "r2"}
	r.apply(&storepb.Command{Body: &storepb.Command_RemoveReplica{RemoveReplica: removal}})

	next, c := r.restore(backup, r.listFile())
	next.wantKey(early, store.Enabled, "")
	next.wantKey(late, store.Enabled, "")
	// This key no longer has a replica, so r1 stays its primary region. It must stay enabled, to decrypt the
	// ciphertexts of its former replica.
	next.wantKey(formerly, store.Enabled, "r1")
	next.wantKey(replica, store.Enabled, "r2")
	r.wantIDs("without a primary region", c.Changes.WithoutPrimary, early, late)
	r.wantIDs("held elsewhere", c.Changes.HeldElsewhere, absent)
	r.wantIDs("disabled", c.Changes.Disabled)
	if link := must.Get(store.FromView(next.state, (*store.View).TrustedRegions))[0].Link; link != nil {
		t.Error("the link survived the restore")
	}
	if got := c.Sequel.LinkedRegions(c.Inventory); !slices.Equal(got, []string{"r2"}) {
		t.Errorf(`the regions to link again are %v; want {"r2"}`, got)
	}

	// Without the revocation list, a restore knows only of the replica that was added before the backup. In contrast,
	// "meridian recover" starts from the region's current state, and so knows of all replicas.
	_, c = r.restore(backup, nil)
	r.wantIDs("without a primary region and without a list", c.Changes.WithoutPrimary, early)
	recovered := must.Get(store.FromView(r.state, func(v *store.View) (Changes, error) {
		return ChangesOf(v, new(Revocations))
	}))
	r.wantIDs("without a primary region after a recovery", recovered.WithoutPrimary, early, late, absent)
}

// After a backup, replicas of two keys arrive from region r2, and one of them is disabled here. The backup is restored,
// and r2 sends both keys again. The disabled key must arrive disabled, even after a second restore.
func TestReplicaThatWasDisabledAfterTheBackupReturnsDisabled(t *testing.T) {
	r := newRegion(t)
	r.link("r2")
	backup := r.backup()
	disabled := crypto.KeyID{1}
	enabled := crypto.KeyID{2}
	r.receive(disabled, storepb.Order_NONE)
	r.receive(enabled, storepb.Order_NONE)
	r.disable(disabled)

	first, _ := r.restore(backup, r.listFile())
	// Restore again, with only the revocation list that the restored region writes. That list must still name the
	// disabled key.
	second, _ := first.restore(backup, first.listFile())
	for _, next := range []*region{first, second} {
		next.link("r2")
		next.receive(disabled, storepb.Order_NONE)
		next.receive(enabled, storepb.Order_NONE)
		next.wantKey(disabled, store.Disabled, "r2")
		next.wantKey(enabled, store.Enabled, "r2")
	}
}

// The primary region r2 disables two keys in all regions. After a backup, this region also disables its own copy of one
// of them. The backup is restored, and r2 enables both keys in all regions. The copy that this region disabled itself
// must stay disabled.
func TestRestoreDisablesRegionallyOnlyIfTheStateChangedAfterTheOrder(t *testing.T) {
	r := newRegion(t)
	r.link("r2")
	ordered := crypto.KeyID{1}
	alsoDisabled := crypto.KeyID{2}
	r.receive(ordered, storepb.Order_DISABLE)
	r.receive(alsoDisabled, storepb.Order_DISABLE)
	backup := r.backup()
	r.disable(alsoDisabled)

	next, c := r.restore(backup, r.listFile())
	r.wantIDs("disabled", c.Changes.Disabled, alsoDisabled)
	next.link("r2")
	next.receive(ordered, storepb.Order_ENABLE)
	next.receive(alsoDisabled, storepb.Order_ENABLE)
	next.wantKey(ordered, store.Enabled, "r2")
	next.wantKey(alsoDisabled, store.Disabled, "r2")
}

// After each restore, a region starts a new revocation list (its list of disabled, destroyed and replicated keys). So a
// key can have entries in two lists, which are then merged. The merged entry must keep the key disabled or destroyed,
// and name the replica regions of both entries. A destroyed key's entry names no regions.
func TestMergeEntriesOfTwoEpochs(t *testing.T) {
	type entry = store.KeyRevocation
	since := time.Unix(1, 0)
	for name, c := range map[string]struct{ earlier, later, want entry }{
		"in use lifts no revocation": {
			entry{State: "Disabled", Since: since}, entry{Regions: "a,b"},
			entry{State: "Disabled", Since: since, Regions: "a,b"},
		},
		"a revocation keeps the regions": {
			entry{Regions: "a,b"}, entry{State: "Disabled"}, entry{State: "Disabled", Regions: "a,b"},
		},
		"regions add up":    {entry{Regions: "a,c"}, entry{Regions: "a,b"}, entry{Regions: "a,b,c"}},
		"destroyed earlier": {entry{State: store.Destroyed}, entry{Regions: "a,b"}, entry{State: store.Destroyed}},
		"destroyed later":   {entry{Regions: "a,b"}, entry{State: store.Destroyed}, entry{State: store.Destroyed}},
	} {
		var merged Revocations
		merged.add(&RevocationList{KeyRevocations: []entry{c.earlier}}, Origin{})
		merged.add(&RevocationList{KeyRevocations: []entry{c.later}}, Origin{})
		if got := merged.Keys()[0]; got != c.want {
			t.Errorf("%s: got %+v; want %+v", name, got, c.want)
		}
	}
}

// Without replicated keys, a key's line in the revocation list must have exactly the fields that released builds write.
func TestListWithoutReplicatedKeysKeepsItsReleasedForm(t *testing.T) {
	r := newRegion(t)
	r.key(1, "r1")
	r.disable(r.key(2, "r1"))
	lines := strings.Split(string(r.listFile()), "\n")
	want := `{"key":"02000000-0000-0000-0000-000000000000","state":"Disabled","since":"2026-12-01T00:00:04Z"}`
	if len(lines) != 4 || lines[1] != want {
		t.Errorf("the list is %q; want one key line, %s", lines, want)
	}
}

// Checking a backup must include unwrapping the secret that the region shares with each linked region. The second
// secret here is wrapped with the wrong region's name, so the check must fail.
func TestCheckUnwrapsLinkSecrets(t *testing.T) {
	r := newRegion(t)
	r.link("r2")
	r.ok(must.Get(r.check(r.backup(), nil)).UnwrapError())
	r.link("another peer")
	if err := must.Get(r.check(r.backup(), nil)).UnwrapError(); !isInvalidFile(err, "the secret of the link with r2") {
		t.Errorf(`got %v; want an invalid-file error with "the secret of the link with r2"`, err)
	}
}

// After a backup, the replication link with region r2 gets a new secret, and a key gets a replica in r2. Diff must list
// both changes. Sequel.Undone, which lists the changes to access that a restore would undo, must list neither.
func TestDiffNamesLinksAndRegionsOfKeys(t *testing.T) {
	r := newRegion(t)
	id := r.key(1, "r1")
	r.link("r2")
	before := r.backup()
	r.link("r2")
	r.addReplica(id)
	read := func(file []byte) *Reader { return must.Get(NewReader(t.Context(), bytes.NewReader(file))) }
	got := must.Get(Diff(read(before), read(r.backup())))
	regions := Difference{"key regions", id.String(), "", "r1,r2; primary r1"}
	if len(got) != 2 || got[0] != regions || got[1].Kind != "link" || got[1].Name != "r2" {
		t.Errorf("Diff returned %v; want %v and the link with r2", got, regions)
	}
	c := must.Get(r.check(before, r.listFile()))
	if undone := c.Sequel.Undone(c.Inventory); len(undone) > 0 {
		t.Errorf("a restore claims to bring back %v", undone)
	}
}

// A key version that another region created a year ago arrives after a backup. Despite its age, it must count as
// missing from that backup.
func TestReceivedVersionCountsAsMissingFromEarlierBackups(t *testing.T) {
	r := newRegion(t)
	r.link("r2")
	missing := func(covers protocol.BackupCoverage) int {
		return must.Get(store.FromView(r.state, func(v *store.View) (int, error) {
			return CountMissingVersions(protocol.BackupInfo{Covers: covers}, v)
		}))
	}
	before := must.Get(store.FromView(r.state, CoverageOf))
	r.receive(crypto.KeyID{1}, storepb.Order_NONE)
	after := must.Get(store.FromView(r.state, CoverageOf))
	if missing(before) != 1 || missing(after) != 0 {
		t.Errorf("the earlier backup lacks %d versions and the later one %d; want 1 and 0",
			missing(before), missing(after))
	}
}

// The scheduler is notified of a change to the revocation list every millisecond for ten seconds. It must write the
// list only about once a second.
func TestAddingManyReplicasWritesTheListOnceASecond(t *testing.T) {
	r := newRegion(t)
	r.link("r2")
	r.addReplica(r.key(1, "r1"))
	list := r.list()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		writes := 0
		s := NewScheduler(Config{
			Node: "n1", Ring: r.ring, Logger: slog.New(slog.DiscardHandler), Now: time.Now,
			List: func(context.Context) (*RevocationList, error) {
				writes++
				list.Time = time.Now()
				return list, nil
			},
		})
		s.SetSchedule(Schedule{To: dir})
		ctx, stop := context.WithCancel(t.Context())
		go s.listLoop(ctx)
		for range 10_000 {
			s.NotifyRevocation()
			time.Sleep(time.Millisecond)
		}
		stop()
		synctest.Wait()
		if status := s.Status(); writes < 10 || writes > 12 || status.Error != "" {
			t.Errorf("got %d writes in ten seconds and the error %q; want 10 to 12, and no error",
				writes, status.Error)
		}
	})
}
