package store

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// changeFromPartner returns a command that delivers one change from the partner region to a pairedRegion.
func changeFromPartner(change *storepb.PairChange) *storepb.SyncPair {
	return &storepb.SyncPair{
		Request: &storepb.PairRequest{
			State:      storepb.Pair_ACTIVE,
			Generation: 1,
			AsOf:       newPosition(baseTimestamp, 1, nil),
			Complete:   true,
			Changes:    []*storepb.PairChange{change},
		},
		Replicas:  &storepb.SyncReplicas{From: peerRegion},
		UserLimit: highLimit,
	}
}

// keyFromPartner returns a command that delivers a key with one version from the partner region.
func keyFromPartner(key, version int) *storepb.SyncPair {
	c := changeFromPartner(&storepb.PairChange{Item: KeyItem(id(key)), Key: new(storepb.PairedKey)})
	c.Replicas = syncOfKey(peerRegion, key, baseTimestamp, version)
	return c
}

// wantProblem applies a command that delivers one change from the partner. It checks which replication problem the
// store then records for the changed key or user. With PairProblem_NONE, the change must have been accepted.
func (r *testRegion) wantProblem(want storepb.PairProblem_Kind, c *storepb.SyncPair) {
	r.t.Helper()
	synced := r.mustApply(c).Synced
	if len(synced) != 1 {
		r.t.Fatalf("got results for %d changes, want 1", len(synced))
	}
	wantEqual(r.t, "the change is accepted", synced[0].Accepted, want == storepb.PairProblem_NONE)
	r.read(func(v *View) {
		problem, err := v.PairProblem(c.Request.Changes[0].Item)
		r.must(err)
		wantEqual(r.t, "problem", problem.GetKind(), want)
	})
}

func TestMalformedRequestOfThePartnerIsRejected(t *testing.T) {
	r := pairedRegion(t)
	valid := keyFromPartner(newKey, newKey)
	for _, edit := range []func(*storepb.SyncPair){
		func(c *storepb.SyncPair) { c.Request = nil },
		func(c *storepb.SyncPair) { c.Replicas = nil },
		func(c *storepb.SyncPair) { c.Request.Generation = -1 },
		func(c *storepb.SyncPair) { c.Replicas.Keys[0].RotationIntervalMs = -1 },
		func(c *storepb.SyncPair) { c.Replicas.Keys[0].Initial = nil },
	} {
		r.wantRejected(invalidResult("a malformed request of the partner"), edited(valid, edit))
	}
	r.wantProblem(storepb.PairProblem_NONE, valid)
}

// The partner region sends a key with an alias. In this region, that alias already points to a key that is not
// replicated. The alias must not move, and the store must record a replication problem. Once the alias is deleted here,
// the same change is accepted.
func TestPartnerCannotTakeTheAliasOfALocalKey(t *testing.T) {
	r := pairedRegion(t)
	target := func() crypto.KeyID {
		key, err := FromView(r.store, func(v *View) (crypto.KeyID, error) { return v.readAlias("alias/a") })
		r.must(err)
		return key
	}
	r.mustApply(&storepb.CreateAlias{Name: "alias/a", KeyId: idOf(localKey)})
	c := keyFromPartner(partnerKey, partnerKey)
	c.Replicas.Keys[0].Aliases = []*storepb.SharedAlias{{Name: "alias/a", MovedMs: baseTimestamp + 1}}
	r.wantProblem(storepb.PairProblem_ALIAS_TAKEN, c)
	wantEqual(t, "key of the alias", target(), id(localKey))

	r.mustApply(&storepb.DeleteAlias{Name: "alias/a"})
	r.wantProblem(storepb.PairProblem_NONE, c)
	wantEqual(t, "key of the alias once its name is free", target(), id(partnerKey))
}

// The partner region sends a different user with the name of an existing one. The existing user is kept, and the store
// records a problem. Once that user is deleted, the same change is accepted.
func TestPartnerCannotTakeTheNameOfThisRegionsUser(t *testing.T) {
	r := pairedRegion(t)
	r.mustApply(newUser("ann"))
	ours := r.user("ann")
	theirs := &storepb.User{Id: "other-id", Name: "ann", Pairing: &storepb.Pairing{Origin: peerRegion}}
	c := changeFromPartner(&storepb.PairChange{Item: userItem(theirs), User: theirs})
	r.wantProblem(storepb.PairProblem_NAME_TAKEN, c)
	if got := r.user("ann"); !proto.Equal(got, ours) {
		t.Errorf("the user changed to {%v}, want {%v}", got, ours)
	}

	r.mustApply(r.editUser("ann", nil))
	r.wantProblem(storepb.PairProblem_NONE, c)
	wantEqual(t, "id of the user once its name is free", r.user("ann").GetId(), theirs.Id)
}

// The partner region twice sends the same ban on a person's sign-ins (a LockOut). The second command changes nothing,
// so it must not advance AccessIndex, the log index of the last change to who has access.
func TestRepeatedLockOutFromThePartnerKeepsTheAccessIndex(t *testing.T) {
	r := pairedRegion(t)
	lockOut := &storepb.LockOut{
		IssuerId:    newIssuer("A", "cluster").Issuer.Id,
		Person:      "ann",
		Revocations: []*storepb.Revocation{{Region: peerRegion, MadeMs: baseTimestamp}},
	}
	item := lockOutItem(workload.LockOutID(lockOut.IssuerId, lockOut.Person))
	c := changeFromPartner(&storepb.PairChange{Item: item, LockOut: lockOut})
	first := r.mustApply(c).CommandIndex
	r.mustApply(c)
	r.read(func(v *View) { wantEqual(t, "access index", v.AccessIndex(), first) })
}

// mergingRegion returns a paired region that has declared its partner lost. The partner is now coming back, and the
// region is merging the partner's state into its own.
func mergingRegion(t testing.TB) *testRegion { return mergingRegionAt(t, FeatureLevel) }

// mergingRegionAt is mergingRegion at the given feature level.
func mergingRegionAt(t testing.TB, level uint32) *testRegion {
	r := pairedRegionAt(t, level)
	r.mustApplyAll(
		changePairTo(storepb.Pair_SURVIVOR, 0), new(storepb.ConvertPair),
		changePairTo(storepb.Pair_MERGING, 2), new(storepb.ConvertPair),
	)
	return r
}

// whileReturning edits a command from changeFromPartner so that a mergingRegion accepts it. The edited command comes
// from a partner that is returning to the pair, and is not the last command of the merge.
func whileReturning(c *storepb.SyncPair) *storepb.SyncPair {
	c.Request.State = storepb.Pair_RETURNING
	c.Request.Generation = 2
	c.Request.Complete = false
	return c
}

// The partner region returns after a separation, and reports that a key or user is too large to send. That must block
// the merge of the two states only for a key that this region lacks, because that key's ciphertexts would become
// unreadable.
func TestObjectThatIsTooLargeBlocksAMergeOnlyIfItIsAMissingKey(t *testing.T) {
	for _, tt := range []struct {
		name string
		item *storepb.PairItem
		want storepb.PairProblem_Kind
	}{
		{"missing key", KeyItem(id(newKey)), storepb.PairProblem_TOO_LARGE},
		{"existing key", KeyItem(id(ownKey)), storepb.PairProblem_NONE},
		{"missing user", userItem(&storepb.User{Id: "1234567890123456"}), storepb.PairProblem_NONE},
	} {
		t.Run(tt.name, func(t *testing.T) {
			change := &storepb.PairChange{Item: tt.item, Problem: storepb.PairProblem_TOO_LARGE}
			mergingRegion(t).wantProblem(tt.want, whileReturning(changeFromPartner(change)))
		})
	}
}

// The partner region returns after a separation, and sends a new version of a key that both regions have. The version
// is added only if the two copies of the key have the same spec and origin. In the table, "" stands for the default
// spec or origin, which is that of this region's copy.
func TestMergeTakesNoVersionFromAKeyOfAnotherSpecOrOrigin(t *testing.T) {
	for _, tt := range []struct {
		name, spec, origin string
		wantVersions       int
	}{
		{"same key", "", "", 2},
		{"another spec", "EC_P256", "", 1},
		{"another origin", "", originExternal, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := mergingRegion(t)
			c := whileReturning(keyFromPartner(ownKey, 100))
			c.Replicas.Keys[0].Spec = tt.spec
			c.Replicas.Keys[0].Origin = tt.origin
			r.wantProblem(storepb.PairProblem_NONE, c)
			wantEqual(t, "versions", r.key(id(ownKey)).Versions, tt.wantVersions)
		})
	}
}

// The partner region rotated a key while the two regions were apart. When they are merged again, the partner's new
// version becomes the primary version here, but only if the feature level is at least keptKeysLevel. Below that level
// this region keeps its own primary version, because older builds do so.
func TestMergeAdoptsThePartnersRotationOnlyFromKeptKeysLevel(t *testing.T) {
	for _, tt := range []struct {
		level       uint32
		wantPrimary crypto.VersionID
	}{
		{level: keptKeysLevel - 1, wantPrimary: version(ownKey)},
		{level: keptKeysLevel, wantPrimary: version(100)},
	} {
		t.Run(fmt.Sprint("level ", tt.level), func(t *testing.T) {
			r := mergingRegionAt(t, tt.level)
			c := whileReturning(keyFromPartner(ownKey, 100))
			c.Replicas = syncOfKey(peerRegion, ownKey, baseTimestamp, ownKey, 100)
			r.mustApply(c)
			c.Replicas.UseVersions = true // declares that every node has the new version, so that it may be used
			r.mustApply(c)
			wantEqual(t, "primary version", r.key(id(ownKey)).PrimaryVersion, tt.wantPrimary)
		})
	}
}

// The partner region returns after a separation, and sends two users with the same name. The first keeps the name, and
// the second gets its id as its name.
func TestMergeDoesNotRenameAUserThatItHasAlreadyStored(t *testing.T) {
	r := mergingRegion(t)
	for _, userID := range []string{"first", "second"} {
		u := &storepb.User{Id: userID, Name: "ann", Pairing: &storepb.Pairing{Origin: peerRegion}}
		r.mustApply(whileReturning(changeFromPartner(&storepb.PairChange{Item: userItem(u), User: u})))
	}
	wantEqual(t, "id of the user named ann", r.user("ann").GetId(), "first")
	wantEqual(t, "id of the user named second", r.user("second").GetId(), "second")
}

// This region could not store a key of its partner, because the material was missing. A later change that only names
// the key does not supply the material, so the recorded problem must remain.
func TestChangeWithoutContentKeepsTheProblemOfAMissingKey(t *testing.T) {
	r := pairedRegion(t)
	withoutMaterial := keyFromPartner(newKey, newKey)
	withoutMaterial.Replicas.Versions = nil
	r.wantProblem(storepb.PairProblem_LACKS_MATERIAL, withoutMaterial)

	item := KeyItem(id(newKey))
	r.mustApply(changeFromPartner(&storepb.PairChange{Item: item}))
	problem, err := r.view().PairProblem(item)
	r.must(err)
	wantEqual(t, "problem", problem.GetKind(), storepb.PairProblem_LACKS_MATERIAL)
}

// The partner region is sending its changes in several requests (a transfer). The transfer has changed a policy, and is
// still incomplete. A user with that policy must not be served until the transfer ends, which isHeld reports. That
// applies only to users that the partner owns.
func TestIncompleteTransferHoldsOnlyThePartnersUsers(t *testing.T) {
	const transfer = 7 // identifies the transfer
	p := &storepb.Pair{Partner: peerRegion, CatchingUp: true, CatchUp: transfer}
	findPolicy := func(string) *storepb.NamedPolicy {
		return &storepb.NamedPolicy{Pairing: &storepb.Pairing{CatchUp: transfer}}
	}
	userOf := func(home string) *storepb.User {
		return &storepb.User{Pairing: &storepb.Pairing{Home: home}, Policies: []*storepb.Attachment{{Name: "p"}}}
	}
	wantEqual(t, "the partner's user is held", isHeld(userOf(peerRegion), p, findPolicy), true)
	wantEqual(t, "this region's user is held", isHeld(userOf(ownRegion), p, findPolicy), false)
}
