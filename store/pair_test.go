package store

import (
	"testing"

	"meridian/store/storepb"
)

// The numbers of the keys in pairedRegion.
const (
	ownKey     = 1 // replicated; owned by this region, so only this region may change it
	localKey   = 2 // not replicated to the partner region
	partnerKey = 3 // replicated; owned by the partner region
	newKey     = 4 // does not exist
)

// pairedRegion returns a region that is paired with peerRegion. This is their first pairing, so the pairing's number
// (its generation) is 1. The region has the keys ownKey, localKey and partnerKey.
func pairedRegion(t testing.TB) *testRegion { return pairedRegionAt(t, FeatureLevel) }

// pairedRegionAt is pairedRegion at the given feature level.
func pairedRegionAt(t testing.TB, level uint32) *testRegion {
	r := linkedRegionAt(t, level)
	r.mustApplyAll(
		changePairTo(storepb.Pair_ACTIVE, 1), new(storepb.ConvertPair),
		createKey(ownKey), createLocalKey(localKey), keyFromPartner(partnerKey, partnerKey),
	)
	return r
}

// changePairTo returns a command that sets the state of this region's pairing with peerRegion. The documentation of
// package pair describes the states.
func changePairTo(state storepb.Pair_State, generation int64) *storepb.ChangePair {
	return &storepb.ChangePair{State: state, Partner: peerRegion, PartnerAccount: "2", Generation: generation}
}

func createLocalKey(n int) *storepb.CreateKey {
	c := createKey(n)
	c.Local = true
	return c
}

// describeKey returns a command that changes the description of key n.
func describeKey(n int) *storepb.UpdateKeyDescription {
	return &storepb.UpdateKeyDescription{KeyId: idOf(n), Description: "changed"}
}

// rejectedByPair returns the result of a command that is rejected for the given reason. Unlike rejectedResult, it also
// names the partner region in the result's field Home.
func rejectedByPair(reason storepb.Rejection) *storepb.Result {
	result := rejectedResult(reason)
	result.Home = peerRegion
	return result
}

// The test covers three rules for a pair of regions. A region can merge its partner's state only after it has declared
// that partner lost. A region that is being paired again cannot exclude a key from replication if that key is already
// replicated. A region cannot stop trusting its partner while they are paired, or are being paired again.
func TestRejectedChangesOfThePair(t *testing.T) {
	takeOver := changePairTo(storepb.Pair_SURVIVOR, 0)
	merge := changePairTo(storepb.Pair_MERGING, 2)
	untrustPartner := &storepb.UntrustRegion{Id: peerRegion}
	untrustThird := &storepb.UntrustRegion{Id: thirdRegion}
	// returnWithout returns a command that starts pairing this region with its partner again, but excludes the given key
	// from replication.
	returnWithout := func(key int) *storepb.ChangePair {
		c := changePairTo(storepb.Pair_RETURNING, 2)
		c.LeaveOut = []*storepb.PairItem{KeyItem(id(key))}
		return c
	}
	testRejections(t, pairedRegion, []rejectionCase{{
		name:     "merge without a takeover",
		rejected: merge,
		want:     rejectedResult(storepb.Rejection_PAIR_STATE),
		accepted: []any{takeOver, merge},
	}, {
		name:     "leave out a paired key",
		rejected: returnWithout(ownKey),
		want:     rejectedResult(storepb.Rejection_ALREADY_PAIRED),
		accepted: []any{returnWithout(localKey)},
	}, {
		name:     "leave out an unknown key",
		rejected: returnWithout(newKey),
		want:     rejectedResult(storepb.Rejection_ALREADY_PAIRED),
		accepted: []any{returnWithout(localKey)},
	}, {
		name:     "untrust the partner of an active pair",
		rejected: untrustPartner,
		want:     rejectedByPair(storepb.Rejection_PAIR_STATE),
		accepted: []any{takeOver, untrustPartner},
	}, {
		name:     "untrust the partner while merging",
		setUp:    []any{takeOver, merge},
		rejected: untrustPartner,
		want:     rejectedByPair(storepb.Rejection_PAIR_STATE),
		accepted: []any{untrustThird},
	}, {
		name:     "untrust the partner while returning",
		setUp:    []any{changePairTo(storepb.Pair_RETURNING, 2)},
		rejected: untrustPartner,
		want:     rejectedByPair(storepb.Rejection_PAIR_STATE),
		accepted: []any{untrustThird},
	}})
}

// A key that is replicated to the partner may be changed only in the region that owns it. If the partner has declared
// that region lost, even the owner may not change the key until the two are paired again. The commands for multi-region
// keys cannot bypass these rules. Each case has a rejected command, and a list of commands that are allowed instead.
func TestRejectedChangesOfAPairedKey(t *testing.T) {
	takeOver := changePairTo(storepb.Pair_SURVIVOR, 0)
	promote := &storepb.SetPrimaryRegion{KeyId: idOf(partnerKey), Region: ownRegion, Revision: baseTimestamp}
	unusableKey := keyFromPartner(newKey, newKey)
	unusableKey.Request.Changes[0].Unusable = true
	testRejections(t, pairedRegion, []rejectionCase{{
		name:     "change outside the home",
		rejected: describeKey(partnerKey),
		want:     rejectedByPair(storepb.Rejection_OTHER_HOME),
		accepted: []any{describeKey(ownKey)},
	}, {
		name:     "change in a lost region",
		setUp:    []any{changePairTo(storepb.Pair_LOST, 1)},
		rejected: describeKey(ownKey),
		want:     rejectedByPair(storepb.Rejection_PAIR_SUSPENDED),
		accepted: []any{describeKey(localKey), &storepb.DisableKey{KeyId: idOf(ownKey)}},
	}, {
		name:     "create in a returning region",
		setUp:    []any{changePairTo(storepb.Pair_RETURNING, 2)},
		rejected: createKey(newKey),
		want:     rejectedByPair(storepb.Rejection_PAIR_SUSPENDED),
		accepted: []any{createLocalKey(newKey)},
	}, {
		name:     "replicate to the lost partner",
		setUp:    []any{takeOver, new(storepb.ConvertPair)},
		rejected: &storepb.AddReplica{KeyId: idOf(ownKey), Region: peerRegion},
		want:     rejectedByPair(storepb.Rejection_PAIR_STATE),
		accepted: []any{&storepb.AddReplica{KeyId: idOf(ownKey), Region: thirdRegion}},
	}, {
		name:     "remove the partner's copy",
		setUp:    []any{&storepb.AddReplica{KeyId: idOf(localKey), Region: peerRegion}},
		rejected: &storepb.RemoveReplica{KeyId: idOf(ownKey), Region: peerRegion},
		want:     rejectedByPair(storepb.Rejection_KEY_IS_PAIRED),
		accepted: []any{&storepb.RemoveReplica{KeyId: idOf(localKey), Region: peerRegion}},
	}, {
		name:     "follow a third region",
		rejected: &storepb.SetPrimaryRegion{KeyId: idOf(ownKey), Region: thirdRegion},
		want:     rejectedByPair(storepb.Rejection_KEY_IS_PAIRED),
		accepted: []any{&storepb.SetPrimaryRegion{KeyId: idOf(localKey), Region: thirdRegion}},
	}, {
		name:     "promote without a takeover",
		rejected: promote,
		want:     rejectedByPair(storepb.Rejection_KEY_IS_PAIRED),
		accepted: []any{takeOver, promote},
	}, {
		name:     "enable one copy of a revoked key",
		setUp:    []any{&storepb.DisableKey{KeyId: idOf(ownKey)}},
		rejected: &storepb.EnableKey{KeyId: idOf(ownKey), Here: true},
		want:     rejectedByPair(storepb.Rejection_PAIR_REVOKED),
		accepted: []any{&storepb.EnableKey{KeyId: idOf(ownKey)}},
	}, {
		name:     "enable a key whose policy has no equivalent here",
		setUp:    []any{unusableKey},
		rejected: &storepb.EnableKey{KeyId: idOf(newKey)},
		want:     rejectedByPair(storepb.Rejection_PAIR_REVOKED),
		accepted: []any{keyFromPartner(newKey, newKey), &storepb.EnableKey{KeyId: idOf(newKey)}},
	}})
}

// For a key that is replicated to the partner region, EnableKey, ScheduleKeyDeletion and CancelKeyDeletion affect both
// regions. Here the key also has a replica in a third region, which may be changed only by an explicit request for all
// regions. So the three commands are rejected until that replica is removed.
func TestOrdinaryCommandsDoNotReachAThirdRegion(t *testing.T) {
	addThird := &storepb.AddReplica{KeyId: idOf(ownKey), Region: thirdRegion}
	removeThird := &storepb.RemoveReplica{KeyId: idOf(ownKey), Region: thirdRegion}
	enable := &storepb.EnableKey{KeyId: idOf(ownKey)}
	cancelDeletion := &storepb.CancelKeyDeletion{KeyId: idOf(ownKey)}
	testRejections(t, pairedRegion, []rejectionCase{{
		name:     "enable",
		setUp:    []any{addThird, globalChange(storepb.Order_DISABLE, 0)},
		rejected: enable,
		want:     rejectedResult(storepb.Rejection_ORDER_IN_FORCE),
		accepted: []any{removeThird, enable},
	}, {
		name:     "schedule the deletion",
		setUp:    []any{addThird},
		rejected: scheduleDeletion(ownKey, 7),
		want:     rejectedResult(storepb.Rejection_HAS_REPLICAS),
		accepted: []any{removeThird, scheduleDeletion(ownKey, 7)},
	}, {
		name:     "cancel the deletion",
		setUp:    []any{addThird, globalChange(storepb.Order_DELETE, 7)},
		rejected: cancelDeletion,
		want:     rejectedResult(storepb.Rejection_ORDER_IN_FORCE),
		accepted: []any{removeThird, cancelDeletion},
	}})
}

// A local policy is not replicated to the partner region, so it cannot be attached to a replicated user. The partner
// would get the user without the policy, and would miss any Deny in it.
func TestPairedUserCannotGetALocalPolicy(t *testing.T) {
	r := pairedRegion(t)
	localPolicy := newPolicy("local")
	localPolicy.Policy.Pairing = &storepb.Pairing{Local: true}
	localUser := newUser("bob")
	localUser.User.Pairing = &storepb.Pairing{Local: true}
	r.mustApplyAll(localPolicy, newPolicy("paired"), newUser("ann"), localUser)

	r.wantRejected(rejectedByPair(storepb.Rejection_POLICY_IS_LOCAL), r.editUser("ann", attach("local")))
	r.mustApply(r.editUser("ann", attach("paired")))
	r.mustApply(r.editUser("bob", attach("local")))
}

// A pair ends, and the next pairing leaves out a user and a policy of the former partner. The user keeps its origin,
// and a policy without an equivalent in this region stays unusable.
func TestObjectsThatAreLeftOutKeepTheirOriginAndStayUnusable(t *testing.T) {
	home, r := activePair(t)
	home.mustApply(home.setDefaultVersion("p", 2))
	home.deliver(r, func(c *storepb.SyncPair) { c.Request.Changes[0].Unusable = true })
	r.wantProblems("policy p: UNUSABLE_POLICY")
	r.enter(storepb.Pair_ENDED, 0)
	r.mustApply(&storepb.ChangePair{
		State: storepb.Pair_ACTIVE, Partner: ownRegion, PartnerAccount: "2", Generation: 2,
		LeaveOut: []*storepb.PairItem{policyItem("p"), {Kind: storepb.PairItem_USER, Name: []byte("ann")}},
	})
	wantNoDiff(t, "the user's pairing", r.user("ann").Pairing, &storepb.Pairing{Local: true, Origin: ownRegion})
	wantNoDiff(t, "the policy's pairing", r.namedPolicy("p").Pairing, &storepb.Pairing{Local: true, Unusable: true})
}

// A region takes over a policy and a key whose documents have no equivalent in it. Each is a problem until it is edited.
func TestEditMakesAnUntranslatedPolicyUsable(t *testing.T) {
	home, r := activePair(t)
	home.mustApplyAll(home.setDefaultVersion("p", 2), describeKey(1))
	home.deliver(r, func(c *storepb.SyncPair) {
		for _, change := range c.Request.Changes {
			change.Unusable = true
		}
	})
	r.enter(storepb.Pair_SURVIVOR, 0)
	r.wantProblems("key 1: UNUSABLE_POLICY", "policy p: UNUSABLE_POLICY")
	r.read(func(v *View) { wantEqual(t, "the policy allows Encrypt", policyPAllows(t, v, "kms:Encrypt"), false) })

	r.mustApplyAll(r.setDefaultVersion("p", 1), &storepb.SetKeyPolicy{KeyId: idOf(1)})
	r.wantProblems()
	wantEqual(t, "state of the key", r.key(id(1)).State, Enabled)
	r.read(func(v *View) {
		wantEqual(t, "the edited policy allows Decrypt", policyPAllows(t, v, "kms:Decrypt"), true)
	})
}

// A takeover, the end of its conversion, and a new issuer each change the revocation list, and so count as changes of
// access.
func TestChangeOfThePairAdvancesTheAccessIndex(t *testing.T) {
	r := pairedRegion(t)
	for _, body := range []any{changePairTo(storepb.Pair_SURVIVOR, 0), new(storepb.ConvertPair), newIssuer("A", "ci")} {
		r.mustApply(body)
		wantEqual(t, "access has changed", r.store.AccessChangedSince(r.index), true)
	}
}

// The leader records its contact with the partner repeatedly. The time since which the partner is away must stay that
// of the first failure, and a response must clear it.
func TestContactWithThePartnerIsRecorded(t *testing.T) {
	r := pairedRegion(t)
	for _, tt := range []struct {
		isAway    bool
		wantSince int64
	}{{true, baseTimestamp + 1}, {true, baseTimestamp + 1}, {false, 0}} {
		r.timestamp++
		r.mustApply(&storepb.RecordPairContact{Generation: 1, Away: tt.isAway, PartnerLacksKeys: tt.isAway})
		wantEqual(t, "away since", r.pair().AwaySinceMs, tt.wantSince)
		wantEqual(t, "the partner lacks keys", r.pair().PartnerLacksKeys, tt.isAway)
	}
}

// A request that describes an older state than the last one arrives late. It must not undo the later change.
func TestLateRequestOfThePartnerIsIgnored(t *testing.T) {
	home, partner := activePair(t)
	home.changeUser("ann", comment)
	late := home.requestFor(partner)
	home.changeUser("ann", detachAll)
	home.deliver(partner)
	wantEqual(t, "applied changes", len(partner.mustApply(late).Synced), 0)
	wantNoDiff(t, "policies", partner.user("ann").Policies, nil)
}
