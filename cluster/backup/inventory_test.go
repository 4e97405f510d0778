package backup

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// Each case changes who has access, after a backup was taken. Diff must list that change. A restore of the backup must
// warn of the changes that it would undo.
func TestDiffAndRestoreNameEveryChangeOfAccess(t *testing.T) {
	key := crypto.KeyID{1}
	user := func(edit func(*storepb.User)) func(*region) { return func(r *region) { r.editUser("ann", edit) } }
	command := func(c *storepb.Command) func(*region) { return func(r *region) { r.apply(c) } }
	for name, c := range map[string]struct {
		change        func(*region)
		diff, restore []string // the kinds of change that Diff lists, and that a restore says it would undo
	}{
		"untrust": {
			command(&storepb.Command{Body: &storepb.Command_UntrustRegion{UntrustRegion: &storepb.UntrustRegion{Id: "partner"}}}),
			[]string{"trusted region"}, []string{"trusted region"},
		},
		"key policy": {
			command(&storepb.Command{Body: &storepb.Command_SetKeyPolicy{
				SetKeyPolicy: &storepb.SetKeyPolicy{KeyId: key[:], Policy: "{}"},
			}}),
			[]string{"key policy"}, []string{"key policy"},
		},
		"tag": {
			command(&storepb.Command{Body: &storepb.Command_TagKeys{
				TagKeys: &storepb.TagKeys{KeyIds: [][]byte{key[:]}, Tags: []*storepb.Tag{{Key: "a"}}},
			}}),
			[]string{"tag"}, nil,
		},
		"attachment": {
			user(func(u *storepb.User) { u.Policies = []*storepb.Attachment{{Name: "AdministratorAccess", System: true}} }),
			[]string{"attached policy"}, []string{"attached policy"},
		},
		"new user": {func(r *region) { r.user("eve", "E1") }, []string{"access key", "user"}, []string{"access key", "user"}},
		// A restore reapplies revocations from after the backup, so it has nothing to warn of in these two cases.
		"disabled access key": {user(func(u *storepb.User) { u.AccessKeys[0].Inactive = true }), []string{"access key status"}, nil},
		"deleted user":        {user(nil), []string{"access key", "user"}, nil},
	} {
		r := newRegion(t)
		r.key(1, "r1")
		r.raiseLevel(store.FeatureLevel)
		r.user("ann", "A1")
		partner := &storepb.TrustedRegion{Id: "partner", TransportKey: random(32), Endpoints: []string{"https://partner:9410"}}
		r.apply(&storepb.Command{Body: &storepb.Command_TrustRegion{TrustRegion: &storepb.TrustRegion{Region: partner, Limit: 1}}})
		before := r.backup()
		c.change(r)

		kinds := func(differences []Difference) (all []string) {
			for _, d := range differences {
				all = append(all, d.Kind)
			}
			return all
		}
		read := func(file []byte) *Reader { return must.Get(NewReader(t.Context(), bytes.NewReader(file))) }
		if got := must.Get(Diff(read(before), read(r.backup()))); !slices.Equal(kinds(got), c.diff) {
			t.Errorf("%s: Diff returned %v; want the kinds %q", name, got, c.diff)
		}
		checked := must.Get(r.check(before, r.listFile()))
		if got := checked.Sequel.Undone(checked.Inventory); !slices.Equal(kinds(got), c.restore) {
			t.Errorf("%s: the restore would undo %v; want the kinds %q", name, got, c.restore)
		}
	}
}

func TestAnotherCAIsADifference(t *testing.T) {
	withCA := func(chain string) []Item {
		return inventoryItems(&storepb.Roster{Api: &storepb.Authority{Chain: []byte(chain)}})
	}
	if got := compareItems(withCA("old"), withCA("new")); len(got) != 1 || fmt.Sprint(got[0].Kind, " ", got[0].Name) != "CA api" {
		t.Errorf("the differences are %v; want only the CA of the API", got)
	}
}
