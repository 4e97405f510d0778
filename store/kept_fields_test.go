package store

// An update from the partner builds a new record, and must carry over what only the old record knows.

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.etcd.io/bbolt"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"meridian/store/internal/record"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

// wholeRecords returns a region's replicated records, including their regional fields.
func wholeRecords(r *testRegion) map[string]proto.Message {
	return (&comparison{isSet: map[string]bool{}}).records(r)
}

// wantNoChange applies changes that a region already has, and requires that all its records stay as they are.
func (r *testRegion) wantNoChange(c *storepb.SyncPair) {
	r.t.Helper()
	before := wholeRecords(r)
	current, err := FromView(r.store, (*View).Pair)
	r.must(err)
	c.Request.From = current.Received
	r.timestamp++
	wantEqual(r.t, "number of applied changes", len(r.mustApply(c).Synced), len(c.Request.Changes))
	if diff := cmp.Diff(before, wholeRecords(r), protocmp.Transform()); diff != "" {
		r.t.Fatalf("a repeated change must keep every field of the old record (-before +after):\n%s", diff)
	}
}

// The partner receives each change twice, as after a lost response. During an incomplete transfer, its records also
// note what must wait for the end.
func TestRepeatedChangeFromThePartnerKeepsEveryField(t *testing.T) {
	tier.Slow(t)
	for _, isComplete := range []bool{true, false} {
		t.Run(fmt.Sprint("complete=", isComplete), func(t *testing.T) {
			home, partner := twoRegions(t)
			home.pairWith(peerRegion)
			partner.pairWith(ownRegion)
			kinds := map[storepb.PairItem_Kind]bool{
				storepb.PairItem_UNSPECIFIED: true,
				storepb.PairItem_DELETED_KEY: true, // never sent
				storepb.PairItem_ACCESS_KEY:  true, // sent as part of its user
			}
			do := home.stepsFollowedBy(func() {
				c := home.outboxFor(partner)
				c.Request.Complete = isComplete
				partner.timestamp = home.timestamp
				partner.mustApply(c)
				partner.wantNoChange(c)
				for _, change := range c.Request.Changes {
					kinds[change.Item.Kind] = true
				}
			})
			home.setKeyFields(do, noCommands)
			home.setAccessFields(do)
			home.setRevocationFields(do)
			do(home.editUser("ann", func(u *storepb.User) {
				u.Disabled = false
				u.AccessKeys[0].Inactive = false
			}))
			do(&storepb.SetLockOuts{IssuerId: fullIssuerID, People: []string{"eve"}, Lift: true})
			do(scheduleDeletion(4, 7))
			do(home.editUser("ann", nil))
			for kind, name := range storepb.PairItem_Kind_name {
				if !kinds[storepb.PairItem_Kind(kind)] {
					t.Errorf("no change of kind %s was sent: add a step to this test", name)
				}
			}
		})
	}
}

// The partner's copies have a history of their own: an import before the pairing, and revocations that have not reached
// the home yet. The home's changes lack those fields, and must not erase them.
func TestChangeFromThePartnerKeepsTheRegionalHistory(t *testing.T) {
	tier.Slow(t)
	home, partner := twoRegions(t)
	home.pairWith(peerRegion)
	partner.pairWith(ownRegion)
	home.setAccessFields(home.stepsFollowedBy(func() {}))
	c := home.outboxFor(partner)
	partner.timestamp = home.timestamp
	partner.mustApply(c)

	partner.mustApply(&storepb.DisableKey{KeyId: idOf(5)})
	partner.mustApply(partner.editUser("ann", func(u *storepb.User) {
		u.Disabled = true
		u.AccessKeys[0].Inactive = true
		u.AccessKeys[0].Trust.SessionsEndedMs = 12
	}))
	user := partner.user("ann")
	user.FirstId = "7"
	user.Transfers = []*storepb.Transfer{{Region: thirdRegion}}
	user.Detached = []*storepb.Attachment{{Name: "former"}}
	user.AccessKeys[0].ExportedTo = []string{thirdRegion}
	user.AccessKeys[0].ImportedFrom = thirdRegion
	policy, err := FromView(partner.store, func(v *View) (*storepb.NamedPolicy, error) { return v.NamedPolicy("p") })
	partner.must(err)
	policy.ImportedRevision = 3
	partner.overwriteRegionRecord(record.UserKey("ann"), user)
	partner.overwriteRegionRecord(record.NamedPolicyKey("p"), policy)
	partner.reopen() // the open store still serves its earlier view
	partner.wantNoChange(c)
}

// overwriteRegionRecord writes a record without a command, and without updating the state hash.
func (r *testRegion) overwriteRegionRecord(key []byte, m proto.Message) {
	message, err := encode(m)
	r.must(err)
	value, _ := record.AppendChecksum(record.Region, key, message)
	r.must(r.store.db.Update(func(tx *bbolt.Tx) error { return tx.Bucket([]byte(record.Region.Name())).Put(key, value) }))
}
