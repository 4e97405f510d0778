package actions_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
)

// ScanKeys returns the keys that match all given filters and tags, in the order of creation. Its Marker is the id of
// the key after which to continue.
func TestScanKeysMatches(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	// The arguments of namedKey are the value of the key's tag "team", and then its aliases.
	pay := namedKey(t, h, "pay", "b", "a")
	shop := namedKey(t, h, "shop")
	old := namedKey(t, h, "pay")
	h.OK(t, "DisableKey", params{"KeyId": old})
	h.OK(t, "TagResource", params{"KeyId": old, "Tags": `[{"TagKey":"plan","TagValue":"free"}]`})
	const disabled = `[{"Key":"KeyState","Values":["Disabled","PendingImport"]}]`
	for _, c := range []struct {
		query params
		want  []string
	}{
		{nil, []string{pay, shop, old}},
		{params{"Marker": pay}, []string{shop, old}},
		{params{"Marker": old}, nil},
		{params{"Filters": disabled}, []string{old}},
		{params{"Tag.1.Key": "team", "Tag.1.Value": "pay"}, []string{pay, old}},
		{params{"Tag.1.Key": "team", "Tag.1.Value": "pay", "Tag.2.Key": "plan"}, []string{old}},
		{params{"Tag.1.Key": "team", "Tag.1.Value": "shop", "Filters": disabled}, nil},
	} {
		r := h.OK(t, "ScanKeys", c.query)
		apitest.WantTexts(t, r, foundKeys, c.want...)
		apitest.WantTexts(t, r, "Marker", "")
	}
	apitest.WantTexts(t, h.OK(t, "ScanKeys", nil), "Keys.Key[].Aliases.AliasName[]", "alias/a", "alias/b")
	for _, marker := range []string{"x", crypto.NewKeyID().String()} {
		h.Fails(t, protocol.CodeInvalidParameter, "ScanKeys", params{"Marker": marker})
	}
}

// A page of ScanKeys ends once it has 100 matching keys, or once the server has scanned 1,000 keys or 1,000 aliases for
// it.
func TestScanKeysEndsPagesAtItsLimits(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	h.AddKeys(t, 1000)
	last := namedKey(t, h, "last")
	pages := func(p params) (sizes []int) {
		seen := map[any]bool{}
		for {
			r := h.OK(t, "ScanKeys", p)
			ids := apitest.FieldsAt(r.Body, strings.Split(foundKeys, "."))
			for _, id := range ids {
				if seen[id] {
					t.Fatalf("%v lists %s twice", p, id)
				}
				seen[id] = true
			}
			sizes = append(sizes, len(ids))
			p["Marker"] = r.Text("Marker")
			if p["Marker"] == "" {
				return sizes
			}
		}
	}

	// There are 1,001 keys, and only the last one has the tag team=last. A page scans at most 1,000 keys, so the first
	// page of a search for that tag is empty.
	if got, want := pages(params{}), append(slices.Repeat([]int{100}, 10), 1); !slices.Equal(got, want) {
		t.Errorf("the pages of all keys have the sizes %v; want %v", got, want)
	}
	if got := pages(params{"Tag.1.Key": "team", "Tag.1.Value": "last"}); !slices.Equal(got, []int{0, 1}) {
		t.Errorf("the pages for a rare tag have the sizes %v; want 0 and 1", got)
	}

	// Give the last key 1,001 aliases, and add another key with the same tag after it. The page must end at the key
	// with the aliases, because that key alone exceeds a page's limit of 1,000 aliases.
	var commands []*storepb.Command
	var id crypto.KeyID
	if err := id.UnmarshalText([]byte(last)); err != nil {
		t.Fatal(err)
	}
	for i := range 1001 {
		alias := &storepb.CreateAlias{KeyId: id[:], Name: fmt.Sprint("alias/more-", i)}
		commands = append(commands, &storepb.Command{Body: &storepb.Command_CreateAlias{CreateAlias: alias}})
	}
	h.ApplyAll(t, commands)
	namedKey(t, h, "last")
	secondPage := h.OK(t, "ScanKeys", nil).Text("Marker")
	r := h.OK(t, "ScanKeys", params{"Tag.1.Key": "team", "Tag.1.Value": "last", "Marker": secondPage})
	apitest.WantTexts(t, r, "Keys.Key[].AliasCount", "1001")
	apitest.WantTexts(t, r, "Marker", last)
	if got := strings.Count(r.Raw, "alias/more-"); got != 1000 {
		t.Errorf("the response has %d aliases; want 1000", got)
	}
}

func TestScanKeysContinuesAfterADeletedKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	deleted := namedKey(t, h, "pay")
	next := namedKey(t, h, "pay")
	h.OK(t, "ScheduleKeyDeletion", params{"KeyId": deleted, "PendingWindowInDays": "7"})
	h.Clock.Advance(8 * 24 * time.Hour)
	var id crypto.KeyID
	if err := id.UnmarshalText([]byte(deleted)); err != nil {
		t.Fatal(err)
	}
	destroy := &storepb.DestroyKeys{KeyIds: [][]byte{id[:]}}
	h.ApplyAll(t, []*storepb.Command{{Body: &storepb.Command_DestroyKeys{DestroyKeys: destroy}}})
	apitest.WantTexts(t, h.OK(t, "ScanKeys", nil), foundKeys, next)
	apitest.WantTexts(t, h.OK(t, "ScanKeys", params{"Marker": deleted}), foundKeys, next)
}

// A user may list all keys, but read the details of only one. For the other key, ScanKeys returns only the id, and
// names the missing permissions in Withheld. Filtering by a tag of that key must give the same response as filtering by
// a tag that no key has.
func TestScanKeysShowsOnlyDetailsThatTheCallerMayRead(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	open := namedKey(t, h, "blue", "open")
	hidden := namedKey(t, h, "red", "hidden")
	onlyBlue := apitest.Allow("kms:DescribeKey kms:ListResourceTags", "*",
		apitest.When("StringEquals", "kms:tag/team", "blue"))
	u := h.NewUser(t, apitest.Allow("kms:ListKeys", "*"), onlyBlue)
	r := u.OK(t, "ScanKeys", nil)
	apitest.WantTexts(t, r, foundKeys, open, hidden)
	apitest.WantTexts(t, r, "Keys.Key[].KeyMetadata.KeyState", "Enabled")
	apitest.WantTexts(t, r, "Keys.Key[].AliasCount", "0", "0")
	apitest.WantTexts(t, r, "Withheld.Permission[]", "kms:ListAliases")

	r = u.OK(t, "ScanKeys", params{"Tag.1.Key": "team"})
	apitest.WantTexts(t, r, foundKeys, open)
	apitest.WantTexts(t, r, "Withheld.Permission[]", "kms:ListAliases", "kms:ListResourceTags")
	response := func(team string) string {
		r := u.OK(t, "ScanKeys", params{"Tag.1.Key": "team", "Tag.1.Value": team})
		return strings.Replace(r.Raw, r.Text("RequestId"), "", 1)
	}
	if response("red") != response("green") {
		t.Errorf("a hidden tag gives %s, but an absent one %s", response("red"), response("green"))
	}

	u.May(t, apitest.Allow("kms:ListKeys", "*"), apitest.Allow("kms:ListAliases", "acs:kms:*:*:alias"))
	apitest.WantTexts(t, u.OK(t, "ScanKeys", nil), "Keys.Key[].Aliases.AliasName[]", "alias/open", "alias/hidden")
}

// With Details, ScanKeys omits the tags and the policy that the caller may not read, but still lists the key. A stored
// copy of the default policy is not a custom policy.
func TestScanKeysDetails(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	open := namedKey(t, h, "blue")
	hidden := namedKey(t, h, "red")
	standard := h.OK(t, "GetKeyPolicy", params{"KeyId": open}).Text("Policy")
	h.OK(t, "SetKeyPolicy", params{"KeyId": open, "Policy": strings.ReplaceAll(standard, ",", ",\n ")})
	h.OK(t, "SetKeyPolicy", params{"KeyId": hidden, "Policy": strings.Replace(standard, "kms:*", "kms:Encrypt", 1)})
	r := h.OK(t, "ScanKeys", params{"Details": "true"})
	apitest.WantTexts(t, r, "Keys.Key[].Tags.Tag[].TagValue", "blue", "red")
	apitest.WantTexts(t, r, "Keys.Key[].CustomPolicy", "false", "true")

	onlyBlue := apitest.Allow("kms:GetKeyPolicy kms:ListResourceTags", "*",
		apitest.When("StringEquals", "kms:tag/team", "blue"))
	r = h.NewUser(t, apitest.Allow("kms:ListKeys", "*"), onlyBlue).OK(t, "ScanKeys", params{"Details": "true"})
	apitest.WantTexts(t, r, foundKeys, open, hidden)
	apitest.WantTexts(t, r, "Keys.Key[].Tags.Tag[].TagValue", "blue")
	apitest.WantTexts(t, r, "Keys.Key[].CustomPolicy", "false")
}

// OnlyHiddenTags lists the keys whose tags the caller may not read. It reveals no match of a hidden tag.
func TestScanKeysListsOnlyKeysWithHiddenTags(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	namedKey(t, h, "blue")
	hidden := namedKey(t, h, "red")
	onlyBlue := apitest.Allow("kms:ListResourceTags", "*", apitest.When("StringEquals", "kms:tag/team", "blue"))
	u := h.NewUser(t, apitest.Allow("kms:ListKeys", "*"), onlyBlue)
	apitest.WantTexts(t, u.OK(t, "ScanKeys", params{"OnlyHiddenTags": "true"}), foundKeys, hidden)
	apitest.WantTexts(t, u.OK(t, "ScanKeys", params{"OnlyHiddenTags": "true", "Tag.1.Key": "team"}), foundKeys)
	apitest.WantTexts(t, h.OK(t, "ScanKeys", params{"OnlyHiddenTags": "true"}), foundKeys)
}
