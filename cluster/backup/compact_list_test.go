package backup

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

func (r *region) raiseLevel(level uint32) {
	body := &storepb.RaiseFeatureLevel{Level: level}
	r.apply(&storepb.Command{Body: &storepb.Command_RaiseFeatureLevel{RaiseFeatureLevel: body}})
}

func (r *region) localKey(n byte) crypto.KeyID {
	id := crypto.KeyID{n}
	binding := crypto.MaterialBinding("r1", id, crypto.VersionID(id), crypto.AlgorithmXAES256GCM)
	r.apply(&storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: &storepb.CreateKey{
		KeyId: id[:], VersionId: id[:], Algorithm: uint32(crypto.AlgorithmXAES256GCM), Local: true,
		Wrapped: must.Get(r.ring.Wrap(binding, random(32))),
	}}})
	return id
}

func (r *region) enable(id crypto.KeyID) {
	r.apply(&storepb.Command{Body: &storepb.Command_EnableKey{EnableKey: &storepb.EnableKey{KeyId: id[:]}}})
}

// completeListFile returns a revocation list that names every paired key, as a region writes it below the feature level
// store.CompactListLevel.
func (r *region) completeListFile() []byte {
	l := r.list()
	l.KeyRevocations = must.Get(store.FromView(r.state, (*store.View).KeyRevocations))
	if l.Pair != nil {
		l.Pair.KeyRegions = ""
	}
	var b bytes.Buffer
	r.ok(new(RevocationFile).write(&b, l, r.ring))
	return b.Bytes()
}

// describeKeys returns the state and the regions of each live key.
func (r *region) describeKeys() (lines []string) {
	v := must.Get(r.state.View())
	defer v.Close()
	keys, _, err := v.Keys(0, 1000, nil)
	r.ok(err)
	for _, k := range keys {
		lines = append(lines, fmt.Sprintln(k.ID, k.State, k.Replication != nil, k.Replication.GetPrimaryRegion(),
			k.Replication.GetRegions(), k.Pairing.GetLocal(), k.Pairing.GetRevocations()))
	}
	return lines
}

// A revocation list tells a restore what was revoked after the backup. It has two formats:
//   - Format 1 names every key that is or was paired. It is used below the feature level CompactListLevel, and after
//     the pair has ended.
//   - Format 2 omits the keys that are still usable, and older builds reject it. A paired region uses it from that
//     level on.
func TestListOmitsPairedKeysFromItsLevelOn(t *testing.T) {
	r := newLinkedRegion(t)
	inUse := r.key(1, "r1")
	disabled := r.key(2, "r1")
	r.changePair(storepb.Pair_ACTIVE, 1)
	r.disable(disabled)
	expect := func(format string, ids ...crypto.KeyID) {
		t.Helper()
		var named []crypto.KeyID
		for _, w := range r.list().KeyRevocations {
			named = append(named, w.Key)
		}
		r.wantIDs("named in the list", named, ids...)
		if file := r.listFile(); !bytes.HasPrefix(file, []byte(`{"format":"`+format)) {
			t.Errorf("the list starts with %.40s; want the format %s", file, format)
		}
	}
	expect(listFormat1, inUse, disabled)
	r.raiseLevel(store.CompactListLevel)
	expect(listFormat2, disabled)
	compact := must.Get(parseRevocationFile("list", r.listFile()))
	r.changePair(storepb.Pair_ENDED, 0)
	expect(listFormat1, inUse, disabled)

	// One file can hold several revocation lists, because each restore starts a new one under a new id (DataEpoch). If
	// any of those lists omits keys, the whole file must have format 2.
	later := r.list()
	later.DataEpoch = "another"
	var file bytes.Buffer
	r.ok(compact.write(&file, later, r.ring))
	if !bytes.HasPrefix(file.Bytes(), []byte(`{"format":"`+listFormat2)) {
		t.Errorf("the file starts with %.40s; want the format %s", &file, listFormat2)
	}
}

// A region is paired, declares its partner lost, and then ends the pair. Meanwhile keys are created, disabled and
// enabled at random. At each stage, the test restores every backup so far with two forms of the revocation list (the
// file that tells a restore what was revoked after the backup). The compact form omits usable keys, and the complete
// form names every paired key. Both restores must give the same keys.
func TestCompactListRestoresLikeTheCompleteOne(t *testing.T) {
	tier.Slow(t)
	for seed := range uint64(3) {
		random := rand.New(rand.NewPCG(seed, 0))
		r := newLinkedRegion(t)
		r.raiseLevel(store.CompactListLevel)
		var keys []crypto.KeyID
		var backups [][]byte
		for _, state := range []storepb.Pair_State{0, storepb.Pair_ACTIVE, storepb.Pair_SURVIVOR, storepb.Pair_ENDED} {
			switch state {
			case storepb.Pair_ACTIVE, storepb.Pair_SURVIVOR:
				r.changePair(state, 1)
			case storepb.Pair_ENDED:
				r.changePair(state, 0)
			}
			keys = append(keys, r.localKey(byte(len(keys)+1)))
			for range 12 {
				before := r.list().KeyRevocations
				index, _ := r.state.Applied()
				switch id := keys[random.IntN(len(keys))]; random.IntN(3) {
				case 0:
					keys = append(keys, r.key(byte(len(keys)+1), "r1"))
				case 1:
					r.disable(id)
				case 2:
					r.enable(id)
				}
				hasChanged := !slices.Equal(before, r.list().KeyRevocations)
				if got := r.state.KeyRevocationsChangedSince(index + 1); got != hasChanged {
					t.Fatalf("seed %d, %v: the store reports a change of the list: %t; want %t",
						seed, state, got, hasChanged)
				}
			}
			backups = append(backups, r.backup())
			for i, backup := range backups {
				got, _ := r.restore(backup, r.listFile())
				want, _ := r.restore(backup, r.completeListFile())
				if !slices.Equal(got.describeKeys(), want.describeKeys()) {
					t.Fatalf("seed %d: backup %d with the list of %v gives\n%v\nwant\n%v",
						seed, i, state, got.describeKeys(), want.describeKeys())
				}
			}
		}
	}
}

// A backup was made before the region was paired. The revocation list that is kept beside the backups is newer: it
// shows the pairing, but does not name the pair's usable keys. The restore must still treat the shared key as
// replicated, with no primary region until the partner is back. It must not change the local key, which is never
// shared.
func TestRestoreFromBeforeThePairWaitsForThePartner(t *testing.T) {
	r := newLinkedRegion(t)
	r.raiseLevel(store.CompactListLevel)
	paired := r.key(1, "r1")
	local := r.localKey(2)
	backup := r.backup()
	r.changePair(storepb.Pair_ACTIVE, 1)
	next, c := r.restore(backup, r.listFile())
	next.wantKey(paired, store.Enabled, "")
	r.wantIDs("without a primary region", c.Changes.WithoutPrimary, paired)
	k := must.Get(store.FromView(next.state, func(v *store.View) (*store.Key, error) { return v.Key(local) }))
	if k.Replication != nil {
		t.Errorf("the local key has the regions {%v}; want none", k.Replication)
	}
}

// The operator restores an older backup by mistake, pairs the region, and then restores the newer backup. That second
// restore reads the revocation list (the record of later revocations) that the region wrote after the first restore.
//
// Such a list omits the pair's usable keys, so a restore normally assumes that every unlisted key is paired. But this
// list also omits the two keys that only the newer backup has, because the region no longer knew them. Of the three
// keys, the restore must treat only the one that is in both backups as paired.
func TestListOfALaterEpochSaysNothingAboutTheKeysThatItLost(t *testing.T) {
	r := newLinkedRegion(t)
	r.raiseLevel(store.CompactListLevel)
	kept := r.key(1, "r1")
	older := r.backup()
	r.key(2, "r1")
	r.localKey(3)
	newer := r.backup()
	lists := r.listFile()

	mistaken, _ := r.restore(older, lists)
	mistaken.link("r2")
	mistaken.changePair(storepb.Pair_ACTIVE, 1)
	var file bytes.Buffer
	r.ok(must.Get(parseRevocationFile("list", lists)).write(&file, mistaken.list(), r.ring))
	_, c := r.restore(newer, file.Bytes())
	r.wantIDs("without a primary region", c.Changes.WithoutPrimary, kept)
}

// Every change of a key's policy must cause a new revocation list (the file that records revocations for a later
// restore). Policies that arrive from the partner region need no test of their own, because the store detects the
// change in the same way for every command.
func TestListFollowsAKeyPolicy(t *testing.T) {
	r := newLinkedRegion(t)
	id := r.key(1, "r1")
	for _, policy := range []string{"{}", `{"Version":"1"}`, ""} {
		index, _ := r.state.Applied()
		body := &storepb.SetKeyPolicy{KeyId: id[:], Policy: policy}
		r.apply(&storepb.Command{Body: &storepb.Command_SetKeyPolicy{SetKeyPolicy: body}})
		if !r.state.KeyRevocationsChangedSince(index + 1) {
			t.Errorf("the store reports no change of the list for the policy %q", policy)
		}
	}
}
