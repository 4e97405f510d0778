package replicate

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// listContents lists the objects that the region would replicate if it were paired with the given region. It discards
// the list, and returns only the error. leaveOut names objects that the operator wants to exclude from replication.
func (r *region) listContents(partner string, leaveOut LeaveOut) error {
	return r.withView(func(v *store.View) error {
		naming := policy.Naming{Region: partner, Account: r.cfg.Account}
		_, err := r.ListContents(v, ContentsRequest{Partner: naming, LeaveOut: leaveOut})
		return err
	})
}

// An operator can exclude keys, users and policies from a pairing. Excluding one that does not exist is an error.
func TestMissingObjectCannotBeLeftOut(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, _ *region) {
		id := crypto.KeyID(randomID())
		key := LeaveOut{Keys: []crypto.KeyID{id}}
		for object, leaveOut := range map[string]LeaveOut{
			"key " + id.String(): key,
			"user alice":         {Users: []string{"alice"}},
			"policy readers":     {Policies: []string{"readers"}},
		} {
			want := "the " + object + " cannot be left out, because the region does not have it"
			wantRejection(w.t, a.listContents("b", leaveOut), want)
		}

		a.storeKey(id, symmetric)
		w.ok(a.listContents("b", key))
	})
}

// A key can be excluded from a pairing beforehand, but not once the regions are paired and the key is shared.
func TestPairedKeyCannotBeLeftOut(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		id := a.newKey(symmetric)
		leaveOut := LeaveOut{Keys: []crypto.KeyID{id}}
		w.ok(a.listContents("b", leaveOut))

		a.pairWith(b)
		want := "the key " + id.String() + " cannot be left out, because it follows to the partner already"
		wantRejection(w.t, a.listContents("b", leaveOut), want)
	})
}

func TestPairedRegionListsContentsOnlyForItsPartner(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		a.pairWith(b)
		wantRejection(w.t, a.listContents("c", LeaveOut{}), "a is paired with b: run meridian region unpair first")
		w.ok(a.listContents("b", LeaveOut{}))

		a.changePair(&storepb.ChangePair{State: storepb.Pair_ENDED, Partner: "b"})
		w.ok(a.listContents("c", LeaveOut{}))
	})
}

// pageWithKey returns one page of the list of objects that region "a" sends to its future partner before they are
// paired. The page describes one key.
func pageWithKey() *storepb.PairContents {
	share := newShare(1)
	change := &storepb.PairChange{Item: store.KeyItem(crypto.KeyID(share.KeyId)), Key: new(storepb.PairedKey)}
	return &storepb.PairContents{From: "a", Changes: []*storepb.PairChange{change}, Keys: []*storepb.KeyShare{share}}
}

// Before a pairing, a region sends its partner a listing of its objects, in pages. A page must stay within the size
// limit, and name a valid region as its sender. In the table, an empty string means that no error is expected.
func TestDecodeContents(t *testing.T) {
	ofSize := func(size int) *storepb.PairContents {
		page := pageWithKey()
		initial := page.Keys[0].Initial
		for proto.Size(page) != size {
			initial.Description = strings.Repeat("x", len(initial.Description)+size-proto.Size(page))
		}
		return page
	}
	tests := []struct {
		name string
		page *storepb.PairContents
		want string
	}{
		{"the largest page", ofSize(maxRequestBytes), ""},
		{"one byte more", ofSize(maxRequestBytes + 1), fmt.Sprintf("it has more than %d bytes", maxRequestBytes)},
		{"a valid region", &storepb.PairContents{From: "a"}, ""},
		{"no region", new(storepb.PairContents), "it names no region"},
		{"a malformed region", &storepb.PairContents{From: "a\nb"}, "it names no region"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			_, err := DecodeContents(must.Get(proto.Marshal(test.page)))
			wantError(t, err, test.want)
		})
	}
}

// Before a pairing, region b checks that region a's objects fit within its limits. Region b already has one key with
// one version. The table maps each expected error to the numbers of objects that region a would add.
func TestReviewRejectsContentsBeyondALimit(t *testing.T) {
	withLinkedRegions(t, func(w *world, _, b *region) {
		b.newKey(symmetric)
		b.setLimits(2, 3, 4) // keys, versions, aliases
		b.cfg.MaxUsers = 5
		b.cfg.MaxPolicies = 6
		for want, added := range map[string]*storepb.PairTotals{
			"": {Keys: 1, Versions: 2, Aliases: 4, Users: 5, Policies: 6}, // reaches every limit exactly

			"b has 1 keys and room for 2, but a would add 2: raise limits.keys":                 {Keys: 2},
			"b has 1 key versions and room for 3, but a would add 3: raise limits.key_versions": {Versions: 3},
			"b has 0 aliases and room for 4, but a would add 5: raise limits.aliases":           {Aliases: 5},
			"b has 0 users and room for 5, but a would add 6: raise limits.users":               {Users: 6},
			"b has 0 policies and room for 6, but a would add 7: raise limits.policies":         {Policies: 7},
		} {
			err := b.withView(func(v *store.View) error {
				_, err := b.ReviewContents(v, &storepb.PairContents{From: "a", Totals: added})
				return err
			})
			wantRejection(w.t, err, want)
		}
	})
}

// Region b has two keys, and its limit has been lowered to one. A pairing with region a must be rejected if it would
// add even one key, but not if it would add none.
func TestReviewOfRegionOverItsLimitRejectsOnlyAdditions(t *testing.T) {
	withLinkedRegions(t, func(w *world, _, b *region) {
		b.newKey(symmetric)
		b.newKey(symmetric)
		b.setLimits(1, 0, 0) // one key, and no limits on versions and aliases
		review := func(added *storepb.PairTotals) error {
			return b.withView(func(v *store.View) error {
				_, err := b.ReviewContents(v, &storepb.PairContents{From: "a", Totals: added})
				return err
			})
		}

		w.ok(review(&storepb.PairTotals{Keys: 0}))
		err := review(&storepb.PairTotals{Keys: 1})
		wantRejection(w.t, err, "b has 2 keys and room for 1, but a would add 1: raise limits.keys")
	})
}
