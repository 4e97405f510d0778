package store

import (
	"testing"

	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

// A dry run of a pairing counts the objects that the partner would gain, without the local ones and those left out.
func TestDryRunCountsWhatThePartnerWouldGain(t *testing.T) {
	tier.Slow(t)
	r := linkedRegion(t)
	r.mustApplyAll(createKey(1), rotateKey(1, 1, 11), createKey(2), createLocalKey(3), createKey(4))
	r.mustApplyAll(&storepb.AddReplica{KeyId: idOf(4), Region: peerRegion}, createKey(5))
	r.mustApply(&storepb.CreateAlias{Name: "alias/a", KeyId: idOf(1)})
	r.mustApplyAll(newUser("ann"), newUser("bob"), newPolicy("p"), newPolicy("q"), newPolicy("bob"))
	isLeftOut := func(item *storepb.PairItem) bool {
		return itemName(item) == "key 5" || itemName(item) == "user bob"
	}
	got := from(r, func(v *View) (*storepb.PairTotals, error) {
		return v.CountUnshared(&storepb.Pair{Partner: peerRegion}, isLeftOut)
	})
	wantNoDiff(t, "totals", got, &storepb.PairTotals{Keys: 2, Versions: 3, Aliases: 1, Users: 1, Policies: 3})
}

// A dry run reads a region's objects in pages. Together, the pages must have the changes that the real pairing sends.
func TestDryRunShowsWhatThePairingSends(t *testing.T) {
	tier.Slow(t)
	home, partner := twoRegions(t)
	home.mustApplyAll(createKey(1), createKey(2), &storepb.DisableKey{KeyId: idOf(2)}, createLocalKey(3))
	home.mustApplyAll(sharedPolicy("p", "Deny"), sharedPolicy("q", "Allow"), newUser("ann"), newUser("bob"))
	home.mustApply(newIssuer("A", "ci"))
	home.mustApply(&storepb.SetLockOuts{IssuerId: fullIssuerID, People: []string{"eve"}, Limit: highLimit})
	target := &storepb.Pair{State: storepb.Pair_ACTIVE, Partner: peerRegion, PartnerAccount: initRegion().Account}
	previewed := map[string]*storepb.PairChange{}
	var next *storepb.PairItem
	for range 8 {
		home.read(func(v *View) {
			limits := PairLimits{Changes: 1, Keys: 1, Bytes: 1 << 20}
			batch, rest, err := v.ReadPairContents(target, next, func(*storepb.PairItem) bool { return false }, limits)
			home.must(err)
			for _, c := range batch.Changes {
				previewed[itemName(c.Item)] = c
			}
			next = rest
		})
	}
	wantNoDiff(t, "position after eight pages", next, nil)

	home.pairWith(peerRegion)
	partner.pairWith(ownRegion)
	sent := map[string]*storepb.PairChange{}
	for _, c := range home.outboxFor(partner).Request.Changes {
		sent[itemName(c.Item)] = c
	}
	wantNoDiff(t, "changes of the dry run", previewed, sent)
}

// Different tags make the permissions of a key differ only if a policy tests tags. Equal tags never do.
func TestTagsCountInAComparisonOnlyIfAPolicyTestsThem(t *testing.T) {
	r, _ := activePair(t)
	r.mustApply(tagCommand([]int{1}, "team=pay"))
	compare := func(team string) storepb.PairChange_Comparison {
		share := &storepb.KeyShare{KeyId: idOf(1), Initial: new(storepb.InitialProperties)}
		share.Initial.Tags = []*storepb.Tag{{Key: "team", Value: team}}
		return from(r, func(v *View) (storepb.PairChange_Comparison, error) {
			return v.ComparePermissions(&storepb.PairChange{Key: new(storepb.PairedKey)}, share, nil)
		})
	}
	wantEqual(t, "other tags without such a policy", compare("ops"), storepb.PairChange_SAME)
	onTags := newPolicy("tags")
	onTags.Policy.Versions[0].Document = `{"Version":"1","Statement":[{"Effect":"Allow","Action":"kms:*","Resource":"*",` +
		`"Condition":{"StringEquals":{"kms:tag/team":"pay"}}}]}`
	r.mustApply(onTags)
	wantEqual(t, "other tags", compare("ops"), storepb.PairChange_DIFFERENT)
	wantEqual(t, "the same tags", compare("pay"), storepb.PairChange_SAME)
}

// A merge compares a user's attachments by whether each policy allows or denies. System policies only allow.
func TestAttachmentsAreDescribedWithTheirEffects(t *testing.T) {
	r, _ := activePair(t)
	r.mustApply(sharedPolicy("q", "Deny"))
	u := &storepb.User{Policies: []*storepb.Attachment{{Name: "p"}, {Name: "q"}, {Name: "system", System: true}}}
	got := from(r, func(v *View) ([]*storepb.PairedAttachment, error) { return v.PairedAttachments(u) })
	wantNoDiff(t, "attachments", got, []*storepb.PairedAttachment{
		{Attachment: u.Policies[0], Home: ownRegion, Allows: true},
		{Attachment: u.Policies[1], Home: ownRegion, Denies: true},
		{Attachment: u.Policies[2], Allows: true},
	})
}
