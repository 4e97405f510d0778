package store

import (
	"slices"
	"strings"
	"testing"

	"meridian/store/storepb"
	"meridian/store/storetest/tier"
	"meridian/store/workload"
)

// Each command changes objects of a paired region. The outbox must say whether the change affects permissions, which
// decides a rejoin, and whether it revokes access. The result must name the same objects, so that the node delivers
// them before it responds.
func TestOutboxClassifiesEachChange(t *testing.T) {
	r, _ := activePair(t)
	want := func(body any, entries ...string) {
		t.Helper()
		r.timestamp++
		result := r.mustApply(body)
		r.wantQueued(entries...)
		isRevocation := func(entry string) bool { return strings.HasSuffix(entry, "revocation") }
		wantEqual(t, "the result revokes", result.Revokes, slices.ContainsFunc(entries, isRevocation))
		wantEqual(t, "number of objects in the result", len(result.ForPartner), len(entries))
	}

	want(createKey(2), "key 2")
	want(createLocalKey(3))
	want(describeKey(1), "key 1")
	want(tagCommand([]int{1}, "a=1"), "key 1, permissions, revocation")
	want(untagCommand([]int{1}, "a"), "key 1, permissions, revocation")
	want(&storepb.SetKeyPolicy{KeyId: idOf(1), Policy: "{}"}, "key 1, permissions, revocation")
	want(&storepb.CreateAlias{Name: "alias/a", KeyId: idOf(1)}, "key 1")
	want(&storepb.UpdateAlias{Name: "alias/a", KeyId: idOf(2)}, "key 1", "key 2")
	want(&storepb.DeleteAlias{Name: "alias/a"}, "key 2")
	want(&storepb.SetDeletionProtection{KeyId: idOf(1), Enabled: true}, "key 1, permissions")
	want(&storepb.DisableKey{KeyId: idOf(1)}, "key 1, revocation")
	want(&storepb.EnableKey{KeyId: idOf(1)}, "key 1")
	want(scheduleDeletion(2, 7), "key 2, revocation")
	want(&storepb.CancelKeyDeletion{KeyId: idOf(2)}, "key 2, permissions")
	want(importKey(4), "key 4")
	want(edited(importMaterial(4, 0), func(c *storepb.ImportKeyMaterial) { c.TokenHash = nil }), "key 4")

	want(sharedPolicy("allow", "Allow"), "policy allow, permissions")
	want(sharedPolicy("deny", "Deny"), "policy deny, permissions")
	want(r.setDefaultVersion("allow", 1), "policy allow")
	want(r.setDefaultVersion("allow", 2), "policy allow, permissions, revocation")

	want(r.editUser("ann", comment), "user id-ann (ann)")
	want(r.editUser("ann", attach("allow")), "user id-ann (ann), permissions")
	want(r.editUser("ann", attach("deny")), "user id-ann (ann), permissions, revocation")
	want(r.editUser("ann", detachAll), "user id-ann (ann), permissions, revocation")
	want(r.editUser("ann", grant(storepb.Grant_GRANT_OPERATE)), "user id-ann (ann)")
	want(r.editUser("ann", grant()), "user id-ann (ann), permissions, revocation")
	want(r.editUser("ann", disableAccessKey), "user id-ann (ann), revocation")
	want(r.editUser("ann", disable), "user id-ann (ann), revocation")
	// A repeated disable is a new revocation, because the partner may have lifted the earlier one.
	for _, disabled := range []string{"id-ann", firstAccessKey} {
		again := r.editUser("ann", comment)
		again.Disables = disabled
		want(again, "user id-ann (ann), revocation")
	}
	want(r.editUser("ann", deleteAccessKeys), "access key", "user id-ann (ann), revocation")
	want(r.editUser("ann", rename("anna")), "user id-ann (anna)")
	want(r.editUser("anna", nil), "user id-ann (anna), revocation")
	want(r.setDefaultVersion("allow", 0), "policy allow")

	issuer := newIssuer("A", "ci")
	want(issuer, "issuer")
	issuer.Issuer.Revision = r.index
	issuer.Issuer.KeySet.Keys[0].Id = "second"
	want(issuer, "issuer, revocation")
	want(&storepb.SetLockOuts{IssuerId: fullIssuerID, People: []string{"eve"}, Limit: highLimit}, "lock out, revocation")
	issuer.Issuer.Revision = r.index
	want(&storepb.SetLockOuts{IssuerId: fullIssuerID, People: []string{"eve"}, Lift: true}, "lock out")
	want(&storepb.SetIssuer{Issuer: workload.Removed(issuer.Issuer)}, "issuer, revocation")
}

// One transaction applies a revocation and then an ordinary change. The second result must not inherit anything from
// the first command.
func TestResultsOfABatchNameOnlyTheirOwnChanges(t *testing.T) {
	r, _ := activePair(t)
	results, err := r.store.Apply([]Entry{
		r.entry(r.command(tagCommand([]int{1}, "a=1"))),
		r.entry(r.command(createKey(2))),
	})
	r.must(err)
	wantNoDiff(t, "objects of the second result", results[1].ForPartner, []*storepb.PairItem{KeyItem(id(2))})
	wantEqual(t, "the second result revokes", results[1].Revokes, false)
}

// A revocation is followed by an ordinary change of the same object. It stays pending until the partner has
// acknowledged it, and the acknowledgement then empties the outbox.
func TestPendingChangesAreCountedUntilTheyAreAcknowledged(t *testing.T) {
	r, partner := activePair(t)
	delivered := partner.pair().Received
	oldest := r.timestamp
	r.mustApplyAll(&storepb.DisableKey{KeyId: idOf(1)}, describeKey(1), sharedPolicy("q", "Allow"))
	r.timestamp += 500
	r.mustApplyAll(createKey(2), newIssuer("A", "ci"))
	r.mustApply(&storepb.SetLockOuts{IssuerId: fullIssuerID, People: []string{"eve"}, Limit: highLimit})
	r.changeUser("ann", deleteAccessKeys)
	r.read(func(v *View) {
		pending, revocations, err := v.Pending(delivered, timeFromMs(oldest+700), 2)
		r.must(err)
		want := &storepb.PairPending{Keys: 2, Users: 1, Policies: 1, Issuers: 1, LockOuts: 1, Revocations: 3, AgeMs: 700}
		wantNoDiff(t, "pending changes", pending, want)
		wantEqual(t, "listed revocations", len(revocations), 2)
	})

	r.deliver(partner)
	r.acknowledge(partner.pair().Received)
	wantNoDiff(t, "outbox", r.outboxSince(1), nil)
	r.acknowledge(delivered)
	wantNoDiff(t, "cursor after an older acknowledgement", r.pair().Acknowledged, partner.pair().Received)
}

// A region is restored without a revocation list, so it cannot know whether its objects were paired later. It must
// record their deletions and changes of permissions, so that no rejoin undoes them.
func TestRestoredRegionRecordsChangesThatARejoinCouldUndo(t *testing.T) {
	tier.Slow(t)
	r := linkedRegion(t)
	r.mustApplyAll(createKey(1), newPolicy("p"), newUser("ann", firstAccessKey))
	r.forceNewCluster(new(NewClusterConfig))

	r.mustApply(describeKey(1))
	r.wantQueued()
	r.mustApply(tagCommand([]int{1}, "a=1"))
	r.wantQueued("key 1, permissions")
	r.mustApply(r.setDefaultVersion("p", 2))
	r.wantQueued("policy p, permissions")
	r.changeUser("ann", attach("p"))
	r.wantQueued("user id-ann (ann), permissions")
	r.changeUser("ann", rename("anna"))
	r.wantQueued("user id-ann (anna)")
	r.changeUser("anna", nil)
	r.wantQueued("access key", "user id-ann (anna), revocation")
	r.mustApply(r.setDefaultVersion("p", 0))
	r.wantQueued("policy p")
}

// forceNewCluster makes the region a restored one, a second later. It completes c with the new cluster's identity.
func (r *testRegion) forceNewCluster(c *NewClusterConfig) {
	r.t.Helper()
	r.index++
	r.timestamp += 1000
	c.DataEpoch = []byte("data epoch 00002")
	c.Index = r.index
	c.Term = 1
	c.At = timeFromMs(r.timestamp)
	c.Roster = new(storepb.Roster)
	r.must(r.store.ForceNewCluster(c))
}

// When a pair ends, its outbox keeps only the deletions of users and access keys, and keeps recording those.
func TestEndedPairRemembersOnlyDeletions(t *testing.T) {
	r, _ := activePair(t)
	r.mustApply(newUser("bob"))
	r.changeUser("bob", nil)
	r.enter(storepb.Pair_ENDED, 0)
	wantNoDiff(t, "outbox", r.outboxSince(1), []string{"user id-bob (bob), revocation"})
	r.changeUser("ann", nil)
	r.wantQueued("access key", "user id-ann (ann), revocation")
}
