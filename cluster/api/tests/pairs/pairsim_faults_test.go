package pairs_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/pair"
	"meridian/store/storepb"
)

// forge sends the partner region an arbitrary request, correctly authenticated as coming from this region.
func (r *simRegion) forge(request *storepb.PairRequest, shares ...*storepb.KeyShare) error {
	w := r.w
	encoded, err := proto.Marshal(&storepb.SyncRequest{Challenge: make([]byte, 16), Pair: request, Keys: shares})
	w.must(err)
	to := r.other()
	secret, _, err := r.Server.Parts().Replication.Secret(w.t.Context(), to.ID)
	w.must(err)
	_, err = to.follower.Server.Parts().Replication.Receive(w.t.Context(), r.ID, secret, encoded, to.Propose)
	return err
}

// forgeChange is like forge for a request with one change, which the partner must accept.
func (r *simRegion) forgeChange(c *storepb.PairChange, shares ...*storepb.KeyShare) {
	theirs := r.other().pairRecord()
	r.w.must(r.forge(&storepb.PairRequest{
		State:      r.pairRecord().State,
		Generation: theirs.Generation,
		AsOf:       pair.LaterPosition([]byte{0}, theirs.ReceivedAsOf),
		Final:      true,
		Changes:    []*storepb.PairChange{c},
	}, shares...))
}

func (k *simKey) item() *storepb.PairItem {
	id, ok := crypto.ParseKeyID(k.id)
	if !ok {
		panic("the key id " + k.id + " is malformed")
	}
	return store.KeyItem(id)
}

// createUntrackedKey creates a key without adding it to the simulation's list of keys, so the invariant checks ignore
// it.
func (r *simRegion) createUntrackedKey(p params) *simKey {
	return &simKey{id: r.OK(r.w.t, "CreateKey", p).Text("KeyMetadata.KeyId")}
}

// Region b cannot decrypt the material of region a's new key. That material is encrypted to region b's public transport
// key, but region b has rotated its transport key twice. Without the new key, the pair does not report ready. Even so,
// a later disable of another key must reach region b.
func TestRevocationIsDeliveredDespiteMaterialThatThePartnerCannotDecrypt(t *testing.T) {
	s := newPairScene(t, 0)
	s.b.OK(t, "RotateTransportKey", nil)
	s.b.OK(t, "RotateTransportKey", nil)
	s.a.createUntrackedKey(nil)
	s.a.disableKey(s.key)
	s.settle()
	s.wantCode(protocol.CodeRejectedDisabled, s.a, s.b)
	if s.a.status().IsReady() {
		t.Error("the pair is ready, although the partner lacks a key")
	}
}

// Region b's disk is too full to store the material of a new key from region a. A later disable of another key must
// still reach region b.
func TestRevocationIsDeliveredDespiteMaterialThatThePartnerCannotStore(t *testing.T) {
	a, b := apitest.PairedPeers(t)
	key := a.NewKey(t)
	b.SpaceCheck = func(c *storepb.Command) (bool, error) {
		if len(c.GetSyncPair().GetReplicas().GetVersions()) > 0 {
			return true, errors.New("the disk is full")
		}
		return true, nil
	}
	a.OK(t, "CreateKey", nil)
	a.OK(t, "DisableKey", params{"KeyId": key})
	apitest.WantKeyState(t, key, "Disabled", b)
}

// Region b declares region a lost, takes over its users, and detaches one user's policy. Region a would apply that
// change only if the two were paired again. Here region b ends the pairing for good instead, so the user keeps the
// permission in region a. The response to UnpairRegion must name that user.
func TestUnpairNamesPermissionsThatALostRegionHasIgnored(t *testing.T) {
	s := newPairScene(t, 0)
	s.setCut(true)
	s.b.takeOver()
	s.succeeds(s.b.attachAllow(s.user, false))
	s.setCut(false)
	s.settle()
	if status := s.b.changePair(protocol.ActionUnpairRegion).Text("Status"); !strings.Contains(status, s.user.name) {
		t.Errorf("the status does not name the user: %s", status)
	}
}

// While two paired regions are disconnected, both end the pairing. Region a deletes an access key, either before or
// after that. Region b still has the access key. Once the regions are paired again, the access key must work in
// neither.
func TestRejoinAfterUnpairRevivesNoDeletedAccessKey(t *testing.T) {
	for _, isDeletedFirst := range []bool{false, true} {
		s := newPairScene(t, 0)
		s.setCut(true)
		if isDeletedFirst {
			s.succeeds(s.a.deleteAccessKey(s.accessKey))
		}
		s.succeeds(s.a.changePair(protocol.ActionUnpairRegion))
		s.succeeds(s.b.changePair(protocol.ActionUnpairRegion))
		s.settle()
		if !isDeletedFirst {
			s.succeeds(s.a.deleteAccessKey(s.accessKey))
		}
		s.setCut(false)
		s.b.rejoin()
		s.requireReady()
		s.wantCode(protocol.CodeForbiddenAccessKey, s.a, s.b)
	}
}

// After a separation, region a is being paired with region b again (a rejoin). One of its keys has 460 long aliases,
// too many to fit into a replication message. The rejoin must stall, and report that problem. It completes once the
// operator has deleted 200 aliases and requested the rejoin again.
func TestRejoinWaitsForAKeyThatItCannotSend(t *testing.T) {
	s := newPairScene(t, 0)
	s.setCut(true)
	s.b.takeOver()
	key := s.a.createUntrackedKey(nil)
	alias := func(i int) params { return params{"KeyId": key.id, "AliasName": fmt.Sprintf("alias/%0245d", i)} }
	var id crypto.KeyID
	if err := id.UnmarshalText([]byte(key.id)); err != nil {
		t.Fatal(err)
	}
	for i := range 460 { // CreateAlias refuses so many, but a key can have them from version 0.9.0
		create := &storepb.Command_CreateAlias{CreateAlias: &storepb.CreateAlias{Name: alias(i)["AliasName"], KeyId: id[:]}}
		s.a.MustPropose(t, &storepb.Command{Version: store.CommandVersion, Body: create})
	}
	s.setCut(false)
	s.b.rejoin()
	s.settle()
	if status := s.b.status(); status.State != protocol.PairMerging || status.MissingHere.Problems != 1 {
		t.Fatalf("the status is %+v; want a merge with one problem", status)
	}
	// While the rejoin is in progress, region a cannot change the key's aliases. So it first declares region b lost,
	// which lets it make changes alone.
	s.a.takeOver()
	for i := range 200 {
		s.a.OK(t, "DeleteAlias", apitest.With(alias(i), "KeyId", "-"))
	}
	s.b.rejoin()
	s.requireReady()
	s.b.OK(t, "Encrypt", params{"KeyId": key.id, "Plaintext": apitest.B64("text")})
}

// A key and a user of region a are excluded from its pairing with region b. Region a is then restored from a backup
// that predates the pairing, and so lacks that exclusion. When the two regions are paired again, neither the key nor
// the user may be copied to region b.
func TestLeftOutObjectsStayLocalAfterARestoreFromBeforeThePairing(t *testing.T) {
	w := newPairWorld(t, 1, 0)
	key := w.a.createUntrackedKey(nil)
	w.a.OK(t, "CreateUser", params{"UserName": "admin"})
	backup := w.a.backUp()
	generation := w.nextGeneration()
	w.succeeds(w.a.changePair(protocol.ActionPairRegion,
		"Generation", generation, "LeaveOutKeys", key.id, "LeaveOutUsers", "admin"))
	w.succeeds(w.b.changePair(protocol.ActionPairRegion, "Generation", generation))
	w.requireReady()
	w.a.restore(backup, true)
	w.b.rejoin()
	w.requireReady()
	w.b.Fails(t, protocol.CodeForbiddenKeyNotFound, "DescribeKey", params{"KeyId": key.id})
	w.b.Fails(t, protocol.CodeEntityNotExistUser, "GetUser", params{"UserName": "admin"})
}

// While two paired regions are disconnected, each creates a policy of the same name. Deleting either policy ends the
// conflict, and the pair reports ready again.
func TestConflictOfPoliciesEndsWhenOneIsDeleted(t *testing.T) {
	for _, deletesInA := range []bool{false, true} {
		w := newPairedWorld(t, 0)
		w.setCut(true)
		for _, r := range w.regions() {
			r.OK(t, "CreatePolicy", params{"PolicyName": "twin",
				"PolicyDocument": apitest.Document(apitest.Allow("kms:Encrypt", "*"))})
		}
		w.setCut(false)
		w.settle()
		w.setCut(true)
		deleter := w.b
		if deletesInA {
			deleter = w.a
		}
		deleter.OK(t, "DeletePolicy", params{"PolicyName": "twin"})
		w.setCut(false)
		w.requireReady()
	}
}

// Policies can depend on a key's tags, so removing a tag can revoke access. The partner region is unreachable here, so
// the response must warn that a revocation has not reached it yet.
func TestChangeOfTagsCountsAsRevocation(t *testing.T) {
	s := newPairScene(t, 0)
	s.a.OK(t, "TagResource", params{"KeyId": s.key.id, "Tags": `[{"TagKey":"team","TagValue":"pay"}]`})
	s.setCut(true)
	r := s.a.OK(t, "UntagResource", params{"KeyId": s.key.id, "TagKeys": `["team"]`})
	if pending := r.Header.Get(protocol.HeaderPending); !strings.HasSuffix(pending, protocol.PendingRevocation) {
		t.Errorf("the write is pending as %q; want a revocation", pending)
	}
}

// When two regions are paired, their existing users are marked for replication in batches, in the order of their names.
// The test creates 258 users, more than fit into one batch, and runs only the first batch (ConvertPair). It then
// renames the last user to "first", which sorts among the names that are already done. That user must still reach the
// partner region.
func TestUserThatIsRenamedDuringThePairingIsReplicated(t *testing.T) {
	w := newPairWorld(t, 1, 0)
	for i := range 258 {
		w.a.OK(t, "CreateUser", params{"UserName": fmt.Sprintf("user%03d", i)})
	}
	generation := w.nextGeneration()
	w.succeeds(w.a.changePair(protocol.ActionPairRegion, "Generation", generation))
	w.a.MustPropose(t, &storepb.Command{Body: &storepb.Command_ConvertPair{ConvertPair: new(storepb.ConvertPair)}})
	w.a.OK(t, "UpdateUser", params{"UserName": "user257", "NewUserName": "first"})
	w.succeeds(w.b.changePair(protocol.ActionPairRegion, "Generation", generation))
	w.requireReady()
	w.b.OK(t, "GetUser", params{"UserName": "first"})
}

// Two paired regions share a number (Generation) that must grow each time that they are reunited after a separation. It
// is normally a time in milliseconds. Region a sends a request with the highest possible value. Region b must reject
// it, or the two could never be reunited again.
func TestPartnerCannotUseUpTheGenerations(t *testing.T) {
	s := newPairScene(t, 0)
	const endOfYear9999 = 253402300799999
	if s.a.forge(&storepb.PairRequest{State: storepb.Pair_SURVIVOR, Generation: endOfYear9999}) == nil {
		t.Error("the partner accepts the last generation")
	}
	s.b.rejoin()
	s.requireReady()
}

// Only the region that owns a key (its home region) may enable it again. The owner, region a, disables the key. Its
// partner then sends a forged change that marks the disable as undone. The key must stay disabled in region a.
func TestOnlyTheHomeLiftsARevocation(t *testing.T) {
	s := newPairScene(t, 0)
	s.a.disableKey(s.key)
	lifted := pair.Lift(s.b.findKey(s.key).Pairing.Revocations)
	s.b.forgeChange(&storepb.PairChange{Item: s.key.item(), Revocations: lifted})
	s.wantCode(protocol.CodeRejectedDisabled, s.a)
}

// A disable survives the restore of an older backup, because a region also records it in a separate file, the
// revocation list. The partner region must not be able to make that list unusable. Here region b sends forged
// revocations of a key, in the names of eight invented regions. Region a then really disables the key, and is restored
// from the older backup. The key must still be disabled.
func TestPartnerCannotMakeTheRevocationListUnusable(t *testing.T) {
	s := newPairScene(t, 0)
	backup := s.a.backUp()
	c := &storepb.PairChange{Item: s.key.item()}
	for i := range 8 {
		c.Revocations = append(c.Revocations, &storepb.Revocation{Region: fmt.Sprint("invented-", i), MadeMs: 5})
	}
	s.b.forgeChange(c)
	s.setCut(true)
	s.a.disableKey(s.key)
	s.a.restore(backup, true)
	s.a.takeOver()
	s.wantCode(protocol.CodeRejectedDisabled, s.a)
}

// Region b has a local key, which is never replicated. While the two regions are being paired again, region a sends a
// forged key with the same id. That must not turn the local key into a replicated one.
func TestReturningRegionCannotClaimALocalKey(t *testing.T) {
	s := newPairScene(t, 0)
	local := s.b.createUntrackedKey(params{"Local": "true"})
	keyID := crypto.KeyID(s.key.item().Name)
	share := read(s.a, func(v *store.View) (*storepb.KeyShare, error) { return v.KeyShare(keyID) })
	share.KeyId = local.item().Name
	s.b.rejoin()
	s.setCut(true)
	s.b.stepPair()
	s.a.forgeChange(&storepb.PairChange{Item: local.item(), Key: new(storepb.PairedKey)}, share)
	s.setCut(false)
	s.requireReady()
	s.a.Fails(t, protocol.CodeForbiddenKeyNotFound, "DescribeKey", params{"KeyId": local.id})
}

// Region b disables a key twice, the second time while cut off from region a. Region a enables the key without knowing
// of the second disable. Region b then ends the pairing. Once the two regions are paired again, the key must be
// disabled in both.
func TestRepeatedRevocationOfAKeySurvivesAnUnpair(t *testing.T) {
	s := newPairScene(t, 0)
	s.b.disableKey(s.key)
	s.setCut(true)
	s.advance(time.Second)
	s.b.disableKey(s.key)
	s.a.enableKey(s.key) // Region a has seen only the first disable, so it undoes only that one.
	s.a.takeOver()
	s.succeeds(s.b.changePair(protocol.ActionUnpairRegion))
	s.settle()
	s.setCut(false)
	s.a.rejoin()
	s.requireReady()
	s.wantCode(protocol.CodeRejectedDisabled, s.a, s.b)
}
