package store

import (
	"testing"

	"meridian/store/storepb"
	"meridian/store/workload"
)

// In these tests the partner of activePair takes over, and is called the survivor. The home is lost, keeps changing
// its objects, and then returns.

// splitPair returns the regions of activePair after the takeover. The commands in setUp have reached both before.
func splitPair(t *testing.T, setUp ...any) (lost, survivor *testRegion) {
	lost, survivor = activePair(t)
	lost.mustApplyAll(setUp...)
	lost.deliver(survivor)
	lost.acknowledge(survivor.pair().Received)
	survivor.enter(storepb.Pair_SURVIVOR, 0)
	lost.timestamp += 2000
	return lost, survivor
}

// startRejoin makes the survivor ready to merge the state of the lost region.
func startRejoin(lost, survivor *testRegion) {
	survivor.enter(storepb.Pair_MERGING, 2)
	lost.enter(storepb.Pair_RETURNING, 2)
}

// compared sets how the permissions in each change relate to those of the survivor.
func compared(comparison storepb.PairChange_Comparison) func(*storepb.SyncPair) {
	return func(c *storepb.SyncPair) {
		for _, change := range c.Request.Changes {
			change.Comparison = comparison
		}
	}
}

// switchPrimaryTo makes a version the primary one of key n.
func (r *testRegion) switchPrimaryTo(n, version int) {
	r.t.Helper()
	revision := r.key(id(n)).Replication.Revision
	r.mustApply(&storepb.SwitchPrimary{KeyId: idOf(n), VersionId: versionOf(version), Revision: revision})
}

// finishRejoin sends the merged state to the returning region.
func finishRejoin(lost, survivor *testRegion) {
	survivor.t.Helper()
	wantEqual(survivor.t, "state of the survivor after the merge", survivor.pair().State, storepb.Pair_ACTIVE)
	survivor.mustApply(new(storepb.ConvertPair))
	survivor.deliver(lost)
	wantEqual(lost.t, "state of the region that has returned", lost.pair().State, storepb.Pair_ACTIVE)
	wantEqual(lost.t, "time of its return", lost.pair().SinceMs, lost.timestamp)
}

// The lost region has changed the permissions of a key and of a user. The survivor adopts those that are stricter,
// ignores those that are looser, and disables the objects if it cannot tell.
func TestMergeAdoptsOnlyStricterPermissions(t *testing.T) {
	for _, tt := range []struct {
		comparison       storepb.PairChange_Comparison
		adopts, disables bool
	}{
		{comparison: storepb.PairChange_STRICTER, adopts: true},
		{comparison: storepb.PairChange_LOOSER},
		{comparison: storepb.PairChange_DIFFERENT, disables: true},
	} {
		t.Run(tt.comparison.String(), func(t *testing.T) {
			bob := newUser("bob")
			attach("q")(bob.User)
			lost, survivor := splitPair(t, sharedPolicy("q", "Allow"), bob)
			lost.mustApply(&storepb.SetKeyPolicy{KeyId: idOf(1), Policy: "{}"})
			lost.changeUser("ann", detachAll)
			lost.mustApply(lost.setDefaultVersion("q", 2))
			startRejoin(lost, survivor)
			lost.deliver(survivor, compared(tt.comparison))

			wantEqual(t, "the key has the new policy", survivor.key(id(1)).hasPolicy, tt.adopts)
			wantEqual(t, "the key is disabled", survivor.key(id(1)).State == Disabled, tt.disables)
			wantEqual(t, "the user has lost its policy", len(survivor.user("ann").Policies) == 0, tt.adopts)
			wantEqual(t, "the user is disabled", survivor.user("ann").Disabled, tt.disables)
			wantEqual(t, "the policy has the new version", survivor.namedPolicy("q").DefaultVersion == 2, tt.adopts)
			wantEqual(t, "the policy's user is disabled", survivor.user("bob").Disabled, tt.disables)
			finishRejoin(lost, survivor)
			ignoring().wantEqual(survivor, lost)
		})
	}
}

// The lost region has attached a Deny under a name that a local policy of the survivor has. The survivor cannot adopt
// that, so it keeps the user's policies and disables the user. It also tells the other region to give the name up.
func TestMergeDisablesAUserWhoseStricterPoliciesItCannotAdopt(t *testing.T) {
	lost, survivor := splitPair(t)
	local := sharedPolicy("q", "Allow")
	local.Policy.Pairing = &storepb.Pairing{Local: true}
	survivor.mustApply(local)
	lost.mustApply(sharedPolicy("q", "Deny"))
	lost.changeUser("ann", detachAll, attach("q"))
	startRejoin(lost, survivor)
	lost.deliver(survivor, compared(storepb.PairChange_STRICTER))
	survivor.wantQueued("policy q", "user id-ann (ann), revocation")
	wantEqual(t, "disabled", survivor.user("ann").Disabled, true)
	wantNoDiff(t, "policies", survivor.user("ann").Policies, []*storepb.Attachment{{Name: "p"}})
}

// The lost region may be compromised, so its changes can revoke access but never give any. It has created a user
// with a grant, replaced another user's grant, lifted a lock-out, and replaced the key of an issuer.
func TestMergeGivesNoAccess(t *testing.T) {
	lockOut := &storepb.SetLockOuts{IssuerId: fullIssuerID, People: []string{"eve"}, Limit: highLimit}
	operator := newUser("bob")
	grant(storepb.Grant_GRANT_OPERATE)(operator.User)
	lost, survivor := splitPair(t, newIssuer("A", "ci"), lockOut, operator)

	intruder := newUser("eve", secondAccessKey)
	grant(storepb.Grant_GRANT_ADMINISTER)(intruder.User)
	attach("p")(intruder.User)
	lost.mustApply(intruder)
	lost.changeUser("bob", grant(storepb.Grant_GRANT_ADMINISTER))
	lost.mustApply(&storepb.SetLockOuts{IssuerId: fullIssuerID, People: []string{"eve"}, Lift: true})
	lost.mustApply(&storepb.SetLockOuts{IssuerId: fullIssuerID, People: []string{"joe"}, Limit: highLimit})
	readIssuer := func(v *View) (*storepb.Issuer, error) { return v.Issuer(fullIssuerID) }
	lost.mustApply(&storepb.SetIssuer{Issuer: edited(from(lost, readIssuer), func(i *storepb.Issuer) {
		i.KeySet.Keys[0].Id = "forged"
		i.KeySet.SetMs = lost.timestamp
	})})
	lockOutID := workload.LockOutID(fullIssuerID, "eve")
	lifted := from(lost, func(v *View) (*storepb.LockOut, error) { return v.LockOut(lockOutID) })
	startRejoin(lost, survivor)
	lost.deliver(survivor, func(c *storepb.SyncPair) {
		for _, change := range c.Request.Changes {
			if change.LockOut.GetPerson() == "eve" {
				wantNoDiff(t, "lifted revocations that the returning region sends", change.LockOut.Revocations, nil)
				change.LockOut = lifted // a compromised region sends it nevertheless
			}
		}
	})
	finishRejoin(lost, survivor)

	for name, r := range map[string]*testRegion{"survivor": survivor, "returned region": lost} {
		wantEqual(t, name+": the new user is disabled", r.user("eve").Disabled, true)
		wantNoDiff(t, name+": policies of the new user", r.user("eve").Policies, []*storepb.Attachment{{Name: "p"}})
		wantNoDiff(t, name+": grants of the new user", r.user("eve").Grants, nil)
		wantNoDiff(t, name+": grants of the existing user", r.user("bob").Grants, nil)
		wantNoDiff(t, name+": keys of the issuer", from(r, readIssuer).KeySet.Keys, nil)
		inForce := from(r, func(v *View) ([]*storepb.LockOut, error) { return v.LockOuts(fullIssuerID, "", highLimit) })
		wantEqual(t, name+": lock-outs in force", len(inForce), 2)
	}
}

// The lost region has enabled a key, a user and an access key. The survivor never learned of that, so they stay revoked.
func TestRejoinUndoesTheEnablesOfTheLostRegion(t *testing.T) {
	bob := newUser("bob", secondAccessKey)
	disable(bob.User)
	disableAccessKey(bob.User)
	lost, survivor := splitPair(t, bob, &storepb.DisableKey{KeyId: idOf(1)})
	lost.mustApply(&storepb.EnableKey{KeyId: idOf(1)})
	lost.changeUser("bob", enable, func(u *storepb.User) { u.AccessKeys[0].Inactive = false })
	startRejoin(lost, survivor)
	lost.deliver(survivor)
	finishRejoin(lost, survivor)
	for name, r := range map[string]*testRegion{"survivor": survivor, "returned region": lost} {
		wantEqual(t, name+": state of the key", r.key(id(1)).State, Disabled)
		wantEqual(t, name+": the user is disabled", r.user("bob").Disabled, true)
		wantEqual(t, name+": the access key is inactive", r.user("bob").AccessKeys[0].Inactive, true)
	}
}

// The lost region has deleted a user and an access key. The survivor deletes neither, but revokes both.
func TestMergeRevokesWhatTheLostRegionHasDeleted(t *testing.T) {
	lost, survivor := splitPair(t, newUser("bob"))
	lost.changeUser("bob", nil)
	lost.changeUser("ann", deleteAccessKeys)
	startRejoin(lost, survivor)
	lost.deliver(survivor)
	wantEqual(t, "the user is disabled", survivor.user("bob").Disabled, true)
	wantEqual(t, "the access key is inactive", survivor.user("ann").AccessKeys[0].Inactive, true)
}

// The lost region has created a key and a policy, imported material, and protected a key. The survivor keeps all that.
func TestMergeKeepsWhatOnlyTheLostRegionHas(t *testing.T) {
	lost, survivor := splitPair(t, importKey(3))
	lost.mustApplyAll(createKey(2), sharedPolicy("q", "Deny"), importAgain(3, baseTimestamp+dayMs))
	lost.mustApply(&storepb.SetDeletionProtection{KeyId: idOf(1), Enabled: true, Description: "in use"})
	startRejoin(lost, survivor)
	lost.deliver(survivor, compared(storepb.PairChange_SAME), func(c *storepb.SyncPair) {
		c.Replicas.Creator = "creator"
		c.Replicas.KeyLimit = 1 // a merge ignores the limits
	})
	wantEqual(t, "creator of the new key", survivor.key(id(2)).Creator, "creator")
	wantEqual(t, "the new policy exists", survivor.namedPolicy("q") != nil, true)
	wantEqual(t, "imported version", survivor.key(id(3)).ImportVersion, version(3))
	wantEqual(t, "expiry of the material", survivor.key(id(3)).MaterialExpires, timeFromMs(baseTimestamp+dayMs))
	wantEqual(t, "deletion protection", survivor.key(id(1)).DeletionProtection, true)
	wantEqual(t, "description of the protection", survivor.key(id(1)).DeletionProtectionDescription, "in use")
	finishRejoin(lost, survivor)
	ignoring().wantEqual(survivor, lost)
}

// The lost region has rotated a key. The merge waits for the version's material, and then until all nodes hold it.
// Only after that does the version become primary.
func TestMergeWaitsForEachStepOfARotation(t *testing.T) {
	lost, survivor := splitPair(t)
	lost.mustApply(rotateKey(1, 1, 11))
	rotated := lost.timestamp
	lost.switchPrimaryTo(1, 11)
	startRejoin(lost, survivor)
	c := lost.requestFor(survivor)

	survivor.mustApply(edited(c, func(c *storepb.SyncPair) { c.Replicas.Versions = nil }))
	survivor.wantProblems("key 1: LACKS_MATERIAL")
	wantEqual(t, "state without the material", survivor.pair().State, storepb.Pair_MERGING)

	synced := survivor.mustApply(edited(c, func(c *storepb.SyncPair) { c.Replicas.UseVersions = false })).Synced
	wantEqual(t, "the key waits", synced[len(synced)-1].Waiting, true)
	wantEqual(t, "state before all nodes hold the version", survivor.pair().State, storepb.Pair_MERGING)
	wantEqual(t, "primary version before that", survivor.key(id(1)).PrimaryVersion, version(1))

	survivor.mustApply(c)
	wantEqual(t, "primary version", survivor.key(id(1)).PrimaryVersion, version(11))
	wantEqual(t, "last rotation", survivor.key(id(1)).LastRotation, timeFromMs(rotated))
	finishRejoin(lost, survivor)
	survivor.check()
}

// The survivor has given a key a replica that the lost region does not know. That replica lacks the lost region's new
// primary version, so the version must be pending like that of any rotation.
func TestMergedRotationWaitsForAReplicaThatLacksIt(t *testing.T) {
	lost, survivor := splitPair(t)
	survivor.mustApplyAll(linkingBodies(thirdRegion)...)
	survivor.mustApply(&storepb.AddReplica{KeyId: idOf(1), Region: thirdRegion})
	lost.mustApply(rotateKey(1, 1, 11))
	lost.switchPrimaryTo(1, 11)
	startRejoin(lost, survivor)
	lost.deliver(survivor)
	wantEqual(t, "primary version", survivor.key(id(1)).PrimaryVersion, version(1))
	wantEqual(t, "pending version", survivor.key(id(1)).NextVersion, version(11))
}

// A key pair has a version that is not in use when the regions are split. The lost region puts it into use, and adds
// another. After the merge, the survivor must sign with the first but not with the second.
func TestMergeKeepsWhichVersionsOfAKeyPairAreInUse(t *testing.T) {
	lost, survivor := splitPair(t, createKeyPair(2), addKeyPairVersion(2, 11))
	lost.switchPrimaryTo(2, 11)
	lost.mustApply(addKeyPairVersion(2, 12))
	startRejoin(lost, survivor)
	lost.deliver(survivor)
	wantEqual(t, "unused versions", survivor.key(id(2)).Replication.UnusedVersions, [][]byte{versionOf(12)})
}

// The survivor has left a key out of the pair, although the returning region holds a replica of it and has revoked
// that. The key becomes paired, with the revocation.
func TestMergeAdoptsALocalKeyThatTheReturningRegionHolds(t *testing.T) {
	r := pairedRegion(t)
	r.mustApply(&storepb.AddReplica{KeyId: idOf(localKey), Region: peerRegion})
	r.mustApplyAll(tagCommand([]int{localKey}, "a=1"), changePairTo(storepb.Pair_SURVIVOR, 0), new(storepb.ConvertPair))
	r.enter(storepb.Pair_MERGING, 2)
	attributes := func(v *View) (KeyAttributes, error) { return v.KeyAttributes(id(localKey)) }
	wantEqual(t, "local before the merge", from(r, attributes).Local, true)

	c := whileReturning(keyFromPartner(localKey, localKey))
	c.Request.Changes[0].Revocations = []*storepb.Revocation{{Region: peerRegion, MadeMs: baseTimestamp}}
	r.mustApply(c)
	wantEqual(t, "local after the merge", from(r, attributes).Local, false)
	wantEqual(t, "state", r.key(id(localKey)).State, Disabled)
	wantEqual(t, "local keys", from(r, func(v *View) (uint64, error) { return v.CountLocal(storepb.PairItem_KEY) }), 0)
}
