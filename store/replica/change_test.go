package replica

// These tests compare whole records. Each case lists what changes, and every other field must keep its value.

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"meridian/store/storepb"
	"meridian/store/storetest/fields"
)

type (
	key      = storepb.KeyRecord
	keyEdit  = func(*key)
	keyEdits []keyEdit
)

var inRegionB = Env{Region: "b", Now: now, Principal: "operator"}

// sharedKey returns an enabled key with the primary region b and a replica in region a. Its other fields are all set.
func sharedKey() *key {
	k := fields.Filled[key]()
	k.State = storepb.KeyState_ENABLED
	k.DeleteAtMs = 0
	k.DeletionProtection = false
	k.Origin = ""
	k.Pairing = nil
	k.Replication = &storepb.Replication{
		PrimaryRegion: "b", Regions: []string{"a", "b"}, Revision: 1, Author: "a", DeletionDelivered: true,
	}
	return k
}

func (all keyEdits) applyTo(k *key) *key {
	for _, edit := range all {
		edit(k)
	}
	return k
}

func heldBy(primary string, regions ...string) keyEdit {
	return func(k *key) {
		k.Replication.PrimaryRegion = primary
		k.Replication.Regions = regions
	}
}

func inState(state storepb.KeyState) keyEdit { return func(k *key) { k.State = state } }
func noNextVersion(k *key)                   { k.NextVersion = nil }
func undelivered(k *key)                     { k.Replication.DeletionDelivered = false }

func stateChanged(k *key) {
	k.StateChangedMs = now
	k.StateChangedBy = inRegionB.Principal
}

func revised(k *key) {
	k.Replication.Revision = now
	k.Replication.Author = "b"
}

func ordered(kind storepb.Order_Kind, revision int64, days uint32) keyEdit {
	return func(k *key) {
		k.Replication.Order = &storepb.Order{Kind: kind, Revision: revision, Days: days}
		undelivered(k)
	}
}

// deletion sets a key's state, the time of its deletion, and the state to which a cancellation returns it.
func deletion(state storepb.KeyState, at int64, before storepb.KeyState) keyEdit {
	return func(k *key) {
		k.State = state
		k.DeleteAtMs = at
		k.Replication.StateBeforeOrder = before
	}
}

type keyCase struct {
	name    string
	before  keyEdits
	do      keyEdit
	changes keyEdits
}

func runKeyCases(t *testing.T, cases []keyCase) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			got := c.before.applyTo(sharedKey())
			want := c.changes.applyTo(proto.CloneOf(got))
			c.do(got)
			if !proto.Equal(want, got) {
				t.Errorf("the key (-want +got):\n%s", cmp.Diff(want, got, protocmp.Transform()))
			}
		})
	}
}

func TestChangeOfRegionsRewritesTheKey(t *testing.T) {
	promote := func(lost ...string) keyEdit { return func(k *key) { Promote(k, lost, inRegionB) } }
	neverReplicated := func(k *key) { k.Replication = nil }
	replicated := func(k *key) { k.Replication = new(storepb.Replication) }
	add := func(k *key) { Add(k, "c", inRegionB) }
	orphan := func(k *key) { Orphan(k, []string{"a", "c"}, "b") }
	runKeyCases(t, []keyCase{
		{"add", nil, add, keyEdits{heldBy("b", "a", "b", "c"), undelivered}},
		{"add the first", keyEdits{neverReplicated}, add, keyEdits{replicated, heldBy("b", "b", "c")}},
		{"remove", nil, func(k *key) { Remove(k, "a", inRegionB) }, keyEdits{heldBy("b", "b"), noNextVersion}},
		{"follow", nil, func(k *key) { Follow(k, "a") }, keyEdits{heldBy("a", "a", "b")}},
		{"promote", keyEdits{heldBy("a", "a", "b")}, promote(), keyEdits{heldBy("b", "a", "b")}},
		{"promote after a loss", keyEdits{heldBy("a", "a", "b", "c")}, promote("a"), keyEdits{heldBy("b", "b", "c"), noNextVersion}},
		{"promote a removed region", keyEdits{heldBy("a", "a", "c")}, promote(), keyEdits{heldBy("b", "b"), noNextVersion}},
		{"restore", nil, orphan, keyEdits{heldBy("", "a", "b", "c")}},
		{"restore from before the first replica", keyEdits{neverReplicated}, orphan, keyEdits{replicated, heldBy("", "a", "b", "c")}},
	})
}

func TestGlobalChangeRewritesTheKey(t *testing.T) {
	const (
		enabled  = storepb.KeyState_ENABLED
		disabled = storepb.KeyState_DISABLED
		pending  = storepb.KeyState_PENDING_DELETION
	)
	give := func(kind storepb.Order_Kind, days uint32) keyEdit {
		return func(k *key) { Give(k, kind, days, inRegionB) }
	}
	enable := give(storepb.Order_ENABLE, 0)
	schedule := give(storepb.Order_DELETE, 9)
	isEnabled := ordered(storepb.Order_ENABLE, now, 0)
	isDisabled := ordered(storepb.Order_DISABLE, now, 0)
	isScheduled := ordered(storepb.Order_DELETE, now, 9)
	deletedHere := deletion(pending, now+9*dayMs, 0)
	deletedEverywhere := deletion(pending, now+9*dayMs, disabled)
	revokeCopy := func(k *key) { RevokeCopy(k, inRegionB) }
	theirs := &storepb.KeyShare{Revision: now + 5, Order: &storepb.Order{Kind: storepb.Order_DELETE, Revision: now + 5}}
	runKeyCases(t, []keyCase{
		{"disable", nil, give(storepb.Order_DISABLE, 0), keyEdits{revised, isDisabled, stateChanged}},
		{"enable", keyEdits{ordered(storepb.Order_DISABLE, 1, 0)}, enable, keyEdits{revised, isEnabled, stateChanged}},
		{"enable, disabled here", keyEdits{inState(disabled)}, enable, keyEdits{revised, isEnabled}},
		{"delete", keyEdits{inState(disabled)}, schedule, keyEdits{revised, isScheduled, deletedEverywhere, stateChanged}},
		{"delete, protected here",
			keyEdits{func(k *key) { k.DeletionProtection = true }}, schedule, keyEdits{revised, isScheduled, stateChanged}},
		{"cancel", keyEdits{deletedEverywhere}, enable, keyEdits{revised, isEnabled, deletion(disabled, 0, 0), stateChanged}},
		{"cancel, deleted here", keyEdits{deletedHere}, enable, keyEdits{revised, isEnabled}},
		{"cancel, material expired",
			keyEdits{deletion(pending, now, enabled), func(k *key) { k.PrimaryVersion = nil }}, enable,
			keyEdits{revised, isEnabled, deletion(storepb.KeyState_PENDING_IMPORT, 0, 0), stateChanged}},
		{"a copy returns to a disabled key", keyEdits{heldBy("b", "b"), inState(disabled)}, revokeCopy, keyEdits{revised, isDisabled}},
		{"a copy returns to a deleted key", keyEdits{heldBy("b", "b"), deletedHere}, revokeCopy, keyEdits{revised, isScheduled}},
		{"the survivor never received a change",
			keyEdits{isDisabled}, func(k *key) { ForgetLostOrder(k, nil) }, keyEdits{func(k *key) { k.Replication.Order = nil }}},
		{"a returning region has deleted the key",
			nil, func(k *key) { OvertakeOrder(k, theirs, inRegionB) },
			keyEdits{revised, func(k *key) { k.Replication.Revision = now + 6 }, ordered(storepb.Order_DISABLE, now+6, 0), stateChanged}},
	})
}

// Replicas ignore a change that does not raise the revision.
func TestEverySharedPropertyRaisesTheRevision(t *testing.T) {
	var cases []keyCase
	for name, change := range map[string]keyEdit{
		"regions":         heldBy("b", "b"),
		"global change":   ordered(storepb.Order_DISABLE, 1, 0),
		"primary version": func(k *key) { k.PrimaryVersion = idOf(200) },
		"next version":    noNextVersion,
		"versions":        func(k *key) { k.Versions++ },
		"rotation":        func(k *key) { k.RotationIntervalMs++ },
	} {
		cases = append(cases, keyCase{name, keyEdits{change}, func(k *key) { Revise(sharedKey(), k, inRegionB) }, keyEdits{revised}})
	}
	replica := keyEdits{heldBy("a", "a", "b")}.applyTo(sharedKey())
	runKeyCases(t, append(cases, keyCase{"primary region", nil, func(k *key) { Revise(replica, k, inRegionB) }, keyEdits{revised}}))
}

// Region b has a replica with version 1. Its primary region a sends revision 2 of the key.
func TestUpdateRewritesAReplica(t *testing.T) {
	first, second := idOf(1), idOf(2)
	isReplica := func(k *key) {
		heldBy("a", "a", "b")(k)
		k.Replication.Author = "b"
		k.PrimaryVersion = first
		k.NextVersion = nil
		k.Versions = 1
	}
	receive := func(edit func(*Message)) keyEdit {
		return func(k *key) {
			m := Message{From: "a", UsesPrimary: true, Offered: [][]byte{second}, KeyShare: &storepb.KeyShare{
				Spec: k.Spec, Origin: k.Origin, Revision: 2, Regions: []string{"a", "b", "c"}, PrimaryVersion: first,
				LastRotationMs: 500, RotationIntervalMs: dayMs,
				Versions: []*storepb.SharedVersion{{Id: first}, {Id: second}},
			}}
			edit(&m)
			local := &Local{Key: proto.CloneOf(k), Versions: [][]byte{first, second}[:k.Versions], Room: Room{Versions: 1}}
			proto.Reset(k)
			proto.Merge(k, Receive(local, m, inRegionB).Key)
		}
	}
	updated := func(k *key) {
		heldBy("a", "a", "b", "c")(k)
		k.Replication.Revision = 2
		k.Replication.Author = "a"
		k.LastRotationMs = 500
		k.RotationIntervalMs = dayMs
		k.NextRotationMs = 500 + dayMs
	}
	hasSecond := func(k *key) { k.Versions = 2 }
	secondIsNext := func(k *key) { k.NextVersion = second }
	secondIsPrimary := func(k *key) { k.PrimaryVersion = second }
	unused := func(ids ...[]byte) keyEdit { return func(k *key) { k.Replication.UnusedVersions = ids } }
	isImported := func(k *key) {
		k.Origin = OriginExternal
		k.ImportVersion = first
	}
	runKeyCases(t, []keyCase{
		{"pending version", keyEdits{isReplica},
			receive(func(m *Message) { m.PendingVersion = second }), keyEdits{updated, hasSecond, secondIsNext}},
		{"pending version without material", keyEdits{isReplica},
			receive(func(m *Message) { m.PendingVersion, m.Offered = second, nil }), keyEdits{updated}},
		{"switch not yet allowed", keyEdits{isReplica, hasSecond, secondIsNext},
			receive(func(m *Message) { m.PrimaryVersion = second }), keyEdits{updated}},
		{"switch", keyEdits{isReplica, hasSecond, secondIsNext},
			receive(func(m *Message) { m.PrimaryVersion, m.UseVersions = second, true }),
			keyEdits{updated, secondIsPrimary, noNextVersion}},
		{"asymmetric version arrives", keyEdits{isReplica},
			receive(func(m *Message) { m.UsesPrimary, m.PendingVersion = false, second }),
			keyEdits{updated, hasSecond, secondIsNext, unused(second)}},
		{"asymmetric version comes into use", keyEdits{isReplica, hasSecond, unused(second)},
			receive(func(m *Message) { m.UsesPrimary, m.UseVersions = false, true }), keyEdits{updated, unused()}},
		{"rotation turned off", keyEdits{isReplica, hasSecond},
			receive(func(m *Message) { m.RotationIntervalMs = 0 }),
			keyEdits{updated, func(k *key) { k.RotationIntervalMs, k.NextRotationMs = 0, 0 }}},
		{"disable", keyEdits{isReplica, hasSecond},
			receive(func(m *Message) { m.Order = &storepb.Order{Kind: storepb.Order_DISABLE, Revision: 2} }),
			keyEdits{updated, ordered(storepb.Order_DISABLE, 2, 0), stateChanged}},
		{"same material under another id", keyEdits{isReplica, isImported},
			receive(func(m *Message) {
				m.AdoptsImport = true
				m.SameAs = first
				m.PrimaryVersion = second
				m.Versions = []*storepb.SharedVersion{{Id: second, CreatedMs: 700}}
			}),
			keyEdits{updated, secondIsPrimary, func(k *key) { k.ImportVersion, k.ImportCreatedMs = second, 700 }}},
	})
}

// A restore has lost a key that was out of use. When the key arrives again, it must not come back into use.
func TestReplicaOfAnAwaitedKeyStaysOutOfUse(t *testing.T) {
	receive := func(awaited *storepb.AwaitedKey) *key {
		share := importedShare()
		share.Initial = &storepb.InitialProperties{MaterialExpiresMs: now + dayMs}
		m := Message{KeyShare: share, From: "a", Offered: [][]byte{share.PrimaryVersion}}
		m.Regions = []string{"a", "b"}
		return Receive(&Local{Awaited: awaited, Room: Room{Keys: 1, Versions: 1, Aliases: 9}}, m, inRegionB).Key
	}
	withoutMaterial := func(k *key) {
		k.State = storepb.KeyState_PENDING_IMPORT
		k.PrimaryVersion = nil
		k.Versions = 0
		k.MaterialExpiresMs = 0
	}
	for awaited, changes := range map[*storepb.AwaitedKey]keyEdits{
		{}:                 {inState(storepb.KeyState_DISABLED), stateChanged},
		{NoMaterial: true}: {withoutMaterial, stateChanged},
	} {
		if diff := cmp.Diff(changes.applyTo(receive(nil)), receive(awaited), protocmp.Transform()); diff != "" {
			t.Errorf("the key, awaited as {%v} (-want +got):\n%s", awaited, diff)
		}
	}
}
