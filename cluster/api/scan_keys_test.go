package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
)

// ScanKeys returns the keys that match all given filters and tags, in the order of creation. Its Marker is the id of
// the key after which to continue.
func TestScanKeysMatches(t *testing.T) {
	h := newHarness(t, Limits{})
	// The arguments of namedKey are the value of the key's tag "team", and then its aliases.
	pay := h.namedKey(t, "pay", "b", "a")
	shop := h.namedKey(t, "shop")
	old := h.namedKey(t, "pay")
	h.ok(t, "DisableKey", params{"KeyId": old})
	h.ok(t, "TagResource", params{"KeyId": old, "Tags": `[{"TagKey":"plan","TagValue":"free"}]`})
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
		r := h.ok(t, "ScanKeys", c.query)
		wantTexts(t, r, foundKeys, c.want...)
		wantTexts(t, r, "Marker", "")
	}
	wantTexts(t, h.ok(t, "ScanKeys", nil), "Keys.Key[].Aliases.AliasName[]", "alias/a", "alias/b")
	for _, marker := range []string{"x", crypto.NewKeyID().String()} {
		h.fails(t, protocol.CodeInvalidParameter, "ScanKeys", params{"Marker": marker})
	}
}

// A page of ScanKeys ends once it has 100 matching keys, or once the server has scanned 1,000 keys or 1,000 aliases for
// it.
func TestScanKeysEndsPagesAtItsLimits(t *testing.T) {
	h := newHarness(t, Limits{})
	h.addKeys(t, 1000)
	last := h.namedKey(t, "last")
	pages := func(p params) (sizes []int) {
		seen := map[any]bool{}
		for {
			r := h.ok(t, "ScanKeys", p)
			ids := fieldsAt(r.body, strings.Split(foundKeys, "."))
			for _, id := range ids {
				if seen[id] {
					t.Fatalf("%v lists %s twice", p, id)
				}
				seen[id] = true
			}
			sizes = append(sizes, len(ids))
			p["Marker"] = r.text("Marker")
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
	h.applyAll(t, commands)
	h.namedKey(t, "last")
	secondPage := h.ok(t, "ScanKeys", nil).text("Marker")
	r := h.ok(t, "ScanKeys", params{"Tag.1.Key": "team", "Tag.1.Value": "last", "Marker": secondPage})
	wantTexts(t, r, "Keys.Key[].AliasCount", "1001")
	wantTexts(t, r, "Marker", last)
	if got := strings.Count(r.raw, "alias/more-"); got != 1000 {
		t.Errorf("the response has %d aliases; want 1000", got)
	}
}

func TestScanKeysContinuesAfterADeletedKey(t *testing.T) {
	h := newHarness(t, Limits{})
	deleted := h.namedKey(t, "pay")
	next := h.namedKey(t, "pay")
	h.ok(t, "ScheduleKeyDeletion", params{"KeyId": deleted, "PendingWindowInDays": "7"})
	h.clock.advance(8 * 24 * time.Hour)
	var id crypto.KeyID
	if err := id.UnmarshalText([]byte(deleted)); err != nil {
		t.Fatal(err)
	}
	destroy := &storepb.DestroyKeys{KeyIds: [][]byte{id[:]}}
	h.applyAll(t, []*storepb.Command{{Body: &storepb.Command_DestroyKeys{DestroyKeys: destroy}}})
	wantTexts(t, h.ok(t, "ScanKeys", nil), foundKeys, next)
	wantTexts(t, h.ok(t, "ScanKeys", params{"Marker": deleted}), foundKeys, next)
}

// A user may list all keys, but read the details of only one. For the other key, ScanKeys returns only the id, and
// names the missing permissions in Withheld. Filtering by a tag of that key must give the same response as filtering by
// a tag that no key has.
func TestScanKeysShowsOnlyDetailsThatTheCallerMayRead(t *testing.T) {
	h := newHarness(t, Limits{})
	open := h.namedKey(t, "blue", "open")
	hidden := h.namedKey(t, "red", "hidden")
	onlyBlue := allow("kms:DescribeKey kms:ListResourceTags", "*", when("StringEquals", "kms:tag/team", "blue"))
	u := h.newUser(t, allow("kms:ListKeys", "*"), onlyBlue)
	r := u.ok(t, "ScanKeys", nil)
	wantTexts(t, r, foundKeys, open, hidden)
	wantTexts(t, r, "Keys.Key[].KeyMetadata.KeyState", "Enabled")
	wantTexts(t, r, "Keys.Key[].AliasCount", "0", "0")
	wantTexts(t, r, "Withheld.Permission[]", "kms:ListAliases")

	r = u.ok(t, "ScanKeys", params{"Tag.1.Key": "team"})
	wantTexts(t, r, foundKeys, open)
	wantTexts(t, r, "Withheld.Permission[]", "kms:ListAliases", "kms:ListResourceTags")
	response := func(team string) string {
		r := u.ok(t, "ScanKeys", params{"Tag.1.Key": "team", "Tag.1.Value": team})
		return strings.Replace(r.raw, r.text("RequestId"), "", 1)
	}
	if response("red") != response("green") {
		t.Errorf("a hidden tag gives %s, but an absent one %s", response("red"), response("green"))
	}

	u.may(t, allow("kms:ListKeys", "*"), allow("kms:ListAliases", "acs:kms:*:*:alias"))
	wantTexts(t, u.ok(t, "ScanKeys", nil), "Keys.Key[].Aliases.AliasName[]", "alias/open", "alias/hidden")
}

// With Details, ScanKeys omits the tags and the policy that the caller may not read, but still lists the key. A stored
// copy of the default policy is not a custom policy.
func TestScanKeysDetails(t *testing.T) {
	h := newHarness(t, Limits{})
	open := h.namedKey(t, "blue")
	hidden := h.namedKey(t, "red")
	standard := h.ok(t, "GetKeyPolicy", params{"KeyId": open}).text("Policy")
	h.ok(t, "SetKeyPolicy", params{"KeyId": open, "Policy": strings.ReplaceAll(standard, ",", ",\n ")})
	h.ok(t, "SetKeyPolicy", params{"KeyId": hidden, "Policy": strings.Replace(standard, "kms:*", "kms:Encrypt", 1)})
	r := h.ok(t, "ScanKeys", params{"Details": "true"})
	wantTexts(t, r, "Keys.Key[].Tags.Tag[].TagValue", "blue", "red")
	wantTexts(t, r, "Keys.Key[].CustomPolicy", "false", "true")

	onlyBlue := allow("kms:GetKeyPolicy kms:ListResourceTags", "*", when("StringEquals", "kms:tag/team", "blue"))
	r = h.newUser(t, allow("kms:ListKeys", "*"), onlyBlue).ok(t, "ScanKeys", params{"Details": "true"})
	wantTexts(t, r, foundKeys, open, hidden)
	wantTexts(t, r, "Keys.Key[].Tags.Tag[].TagValue", "blue")
	wantTexts(t, r, "Keys.Key[].CustomPolicy", "false")
}
