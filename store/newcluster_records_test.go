package store

import (
	"testing"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/pair"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

// A restore must leave nothing of the old cluster's identity or secrets in the state, and must record itself.
func TestNewClusterReplacesTheIdentityOfTheOldOne(t *testing.T) {
	tier.Slow(t)
	r := linkedRegion(t)
	r.mustApplyAll(importKey(1), createToken(1, 1), membershipCommand(1, "old"))
	r.mustApply(&storepb.RegisterNode{Id: "old", Incarnation: idOf(1)})
	c := &NewClusterConfig{
		DataEpoch: []byte("data epoch 00002"), Index: 1000, Term: 7, At: timeFromMs(baseTimestamp + dayMs),
		Configuration: []byte("configuration"), Roster: membershipCommand(5, "new").Roster, Keyring: keyringCommand(1, 1),
	}
	c.Keyring.NeedsBackup = true
	c.Keyring.Canary = []byte("new canary")
	before := from(r, func(v *View) (Region, error) {
		region, _ := v.Region()
		return region, nil
	})
	r.must(r.store.ForceNewCluster(c))

	v := r.view()
	want := before.WithKeyring(c.Keyring)
	want.DataEpoch = c.DataEpoch
	want.Restored = c.At
	want.BackupNeededIndex = c.Index
	got, _ := v.Region()
	wantNoDiff(t, "region", got, want)
	wantNoDiff(t, "membership", from(r, (*View).DesiredMembership), c.Roster)
	wantNoDiff(t, "last restore", from(r, (*View).LastRestore), RestoreNote{From: timeFromMs(baseTimestamp), At: c.At})
	wantEqual(t, "time of the state", PositionTime(v.Position()), c.At.UnixMilli())
	index, term := r.store.Applied()
	wantEqual(t, "log position", []uint64{index, term}, []uint64{c.Index, c.Term})
	index, configuration, err := v.Configuration()
	r.must(err)
	wantEqual(t, "index of the Raft configuration", index, c.Index)
	wantEqual(t, "Raft configuration", configuration, c.Configuration)
	for _, region := range from(r, (*View).TrustedRegions) {
		wantNoDiff(t, "link to "+region.Id, region.Link, nil)
	}
	for _, bucket := range []record.Bucket{record.Nodes, record.ImportTokens} {
		names, err := v.readNames(bucket, nil, nil, highLimit)
		r.must(err)
		wantEqual(t, "records in "+bucket.Name(), len(names), 0)
	}
}

// A restore has lost a paired key that was out of use. The next revocation list must still have the key's whole entry,
// so that a second restore does not lose it, and the key must come back with its revocation.
func TestRestoreRemembersTheRevocationOfAKeyThatItHasLost(t *testing.T) {
	home, r := activePair(t)
	home.mustApply(createKey(2))
	revocations := pair.Revocations{{Region: peerRegion, MadeMs: baseTimestamp + 1}}
	entry := KeyRevocation{
		Key: id(2), State: Disabled.String(), NoMaterial: true, Since: timeFromMs(baseTimestamp + 1),
		Regions: ownRegion + "," + peerRegion, Revoked: pair.Format(revocations), PairWide: true,
	}
	r.forceNewCluster(&NewClusterConfig{Pair: from(r, (*View).PairNote), Withdrawals: []KeyRevocation{entry}})
	wantNoDiff(t, "next revocation list", from(r, (*View).ListedKeyRevocations), []KeyRevocation{entry})
	r.wantQueued("key 2, revocation")

	r.mustApplyAll(linkingBodies(ownRegion)...)
	home.enter(storepb.Pair_SURVIVOR, 0)
	startRejoin(r, home)
	r.deliver(home)
	wantEqual(t, "state in the survivor", home.key(id(2)).State, Disabled)
	home.mustApplyAll(new(storepb.ConvertPair), &storepb.EnableKey{KeyId: idOf(2)})
	home.deliver(r)
	wantEqual(t, "state after the survivor has lifted the revocation", r.key(id(2)).State, Enabled)
	wantNoDiff(t, "revocation list after that", from(r, (*View).ListedKeyRevocations), nil)
}

// A second revocation list says that a lost key has been destroyed. Its id must be reserved, and no longer be awaited.
func TestRestoreReservesTheIDOfADestroyedKeyThatItLacks(t *testing.T) {
	r := linkedRegion(t)
	lost := KeyRevocation{Key: id(1), State: Disabled.String(), Regions: peerRegion}
	r.forceNewCluster(&NewClusterConfig{Withdrawals: []KeyRevocation{lost, {Key: id(1), State: Destroyed}}})
	want := KeyRevocation{Key: id(1), State: Destroyed, Since: timeFromMs(r.timestamp)}
	wantNoDiff(t, "revocation list", from(r, (*View).KeyRevocations), []KeyRevocation{want})
	r.mustReject(storepb.Code_KEY_EXISTS, createKey(1))
}

// The entry of a soft-deleted key has everything that a restore needs to delete the key again.
func TestRevocationListDescribesASoftDeletedKey(t *testing.T) {
	home, partner := activePair(t)
	home.mustApply(importKey(3))
	revoked := pair.Revocations{{Region: ownRegion, MadeMs: home.timestamp}}
	deleteEverywhere(home, partner, 3)
	wantNoDiff(t, "revocation list", from(home, (*View).ListedKeyRevocations), []KeyRevocation{{
		Key: id(3), State: Deleted.String(), NoMaterial: true, Since: timeFromMs(home.timestamp),
		Regions: ownRegion + "," + peerRegion, Revoked: pair.Format(revoked), PairWide: true,
	}})
}

// The deletion of a paired key was cancelled after the backup. The restored region must tell its partner so, and the
// home's next enable must be enough to enable the key.
func TestRestoreSendsTheCancellationOfADeletion(t *testing.T) {
	r, _ := activePair(t)
	r.mustApply(scheduleDeletion(1, 7))
	r.forceNewCluster(&NewClusterConfig{Pair: from(r, (*View).PairNote), Cancelled: []crypto.KeyID{id(1)}})
	r.wantQueued("key 1, permissions")
	wantEqual(t, "state", r.key(id(1)).State, Disabled)
	r.mustApply(&storepb.ChangePair{State: storepb.Pair_SURVIVOR, Partner: peerRegion})
	r.mustApplyAll(new(storepb.ConvertPair), &storepb.EnableKey{KeyId: idOf(1)})
	wantEqual(t, "state after a takeover and an enable", r.key(id(1)).State, Enabled)
}

// A backup's time is in the future, and the restore sets it back. The outbox's entries must move to the new time,
// because a cursor would otherwise never pass them in order.
func TestRestoreThatResetsTheTimeMovesTheOutbox(t *testing.T) {
	r, _ := activePair(t)
	r.timestamp += dayMs
	r.mustApply(describeKey(1))
	r.timestamp -= dayMs
	r.forceNewCluster(&NewClusterConfig{ResetTime: true})
	r.wantQueued("key 1", "policy p", "user id-ann (ann)")
	entry := from(r, func(v *View) (*storepb.OutboxEntry, error) { return v.OutboxEntry(KeyItem(id(1))) })
	wantEqual(t, "time of the key's entry", PositionTime(entry.Position), r.timestamp)
}

// A revocation list has records that the backup's feature level does not allow. The restore must raise the level.
func TestRestoreRaisesTheLevelToTheFloor(t *testing.T) {
	lockOut := &storepb.LockOut{IssuerId: fullIssuerID, Person: "eve"}
	for name, config := range map[string]*NewClusterConfig{
		"no records": {},
		"keyring":    {Keyring: keyringCommand(1, 1)},
		"issuers":    {Trusts: []*TrustNote{{}}},
		"lock-out":   {Trusts: []*TrustNote{{LockOuts: []*storepb.LockOut{lockOut}}}},
		"replica":    {Withdrawals: []KeyRevocation{{Key: id(1), Regions: peerRegion}}},
		"deletion":   {Withdrawals: []KeyRevocation{{Key: id(1), State: Deleted.String()}}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRegion(t)
			r.mustApply(createKey(1))
			r.forceNewCluster(config)
			region, _ := r.view().Region()
			wantEqual(t, "feature level", region.FeatureLevel, FloorLevel)
		})
	}
}

// A key had replicas only between the backup and the loss of the region. Other regions may hold its ciphertexts, so it
// must count as replicated, with this region as its primary.
func TestRestoreMarksAKeyWhoseReplicasWereRemovedAgain(t *testing.T) {
	r := linkedRegion(t)
	r.mustApply(createKey(1))
	r.forceNewCluster(&NewClusterConfig{Withdrawals: []KeyRevocation{{Key: id(1), Regions: ownRegion}}})
	wantEqual(t, "primary region", r.key(id(1)).Replication.GetPrimaryRegion(), ownRegion)
	wantEqual(t, "regions", r.key(id(1)).Replication.GetRegions(), []string{ownRegion})
}

// The waiting period of a key is over, but its primary region still waits for a replica to learn of the deletion. After
// a restore the key has no primary region and waits for nobody, so its deletion must be postponed like any other.
func TestRestorePostponesADeletionThatWaitedForAReplica(t *testing.T) {
	r := regionWithReplica(t)
	r.mustApply(globalChange(storepb.Order_DELETE, 7))
	r.timestamp += 8 * dayMs
	c := new(NewClusterConfig)
	r.forceNewCluster(c)
	wantEqual(t, "time of the deletion", r.key(id(1)).DeleteAt.UnixMilli(), c.At.Add(RestoreDeletionDelay).UnixMilli())
}
