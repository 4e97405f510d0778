package actions_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/audit/usage"
	"meridian/cluster/protocol"
)

const foundKeys = "Keys.Key[].KeyMetadata.KeyId"

// namedKey creates a key whose tag "team" has the given value, and gives it the aliases. It first advances the clock,
// so that keys are listed in the order of the calls.
func namedKey(t *testing.T, h *apitest.Harness, team string, aliases ...string) string {
	t.Helper()
	h.Clock.Advance(time.Second)
	tags := `[{"TagKey":"team","TagValue":"` + team + `"}]`
	key := h.OK(t, "CreateKey", params{"Tags": tags}).Text("KeyMetadata.KeyId")
	for _, alias := range aliases {
		h.OK(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/" + alias})
	}
	return key
}

// Each case is a query of SearchKeys, with the keys that it must find. A key must meet all of the query's conditions:
//
//   - Text matches any part of an alias after "alias/". It also matches the start of a whole alias or of a key id.
//   - Description matches any part of the key's description.
//   - TagKey and TagValue must match exactly.
//
// Text and Description ignore case, and may be up to 261 characters long.
func TestSearchKeysMatches(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	pay := namedKey(t, h, "pay", "Payments")
	repay := namedKey(t, h, "shop", "shop/repay")
	plain := namedKey(t, h, "pay")
	h.OK(t, "DisableKey", params{"KeyId": repay})
	h.OK(t, "UpdateKeyDescription", params{"KeyId": pay, "Description": "Cards of the Café"})
	h.OK(t, "UpdateKeyDescription", params{"KeyId": repay, "Description": "gift cards"})
	for _, tt := range []struct {
		query params
		want  []string
	}{
		{nil, []string{pay, repay, plain}},
		{params{"Text": "pAY"}, []string{pay, repay}},
		{params{"Text": "alias/pay"}, []string{pay}},
		{params{"Text": "lias"}, nil},
		{params{"Text": strings.ToUpper(plain[:13])}, []string{plain}},
		{params{"Text": plain[1:]}, nil},
		{params{"TagKey": "team"}, []string{pay, repay, plain}},
		{params{"TagKey": "tea"}, nil},
		{params{"Description": "cARDS"}, []string{pay, repay}},
		{params{"Description": "the CAFÉ"}, []string{pay}},
		{params{"Description": "cards", "KeyState": "Disabled"}, []string{repay}},
		{params{"Description": "gift", "Text": "payments"}, nil},
		{params{"Description": strings.Repeat("x", 261)}, nil},
		{params{"TagKey": "team", "TagValue": "pay"}, []string{pay, plain}},
		{params{"TagKey": "team", "TagValue": "Pay"}, nil},
		{params{"KeyState": "Disabled"}, []string{repay}},
		{params{"Text": "pay", "KeyState": "Enabled"}, []string{pay}},
		{params{"Text": "pay", "TagKey": "team", "TagValue": "shop", "KeyState": "Disabled"}, []string{repay}},
		{params{"Text": strings.Repeat("x", 261), "TagKey": strings.Repeat("x", 128), "PageSize": "101"}, nil},
	} {
		r := h.OK(t, "SearchKeys", tt.query)
		apitest.WantTexts(t, r, foundKeys, tt.want...)
		if r.Number("TotalCount") != len(tt.want) {
			t.Errorf("%v counts %d keys, want %d", tt.query, r.Number("TotalCount"), len(tt.want))
		}
	}
	h.Fails(t, protocol.CodeMissingParameter, "SearchKeys", params{"TagValue": "pay"})
	for name, value := range (params{
		"Text": strings.Repeat("x", 262), "TagKey": strings.Repeat("x", 129), "PageSize": "102", "KeyState": "On",
		"Description": strings.Repeat("x", 262),
	}) {
		h.Fails(t, protocol.CodeInvalidParameter, "SearchKeys", params{name: value})
	}
}

// A result has at most five aliases, and those that match the search come first.
func TestSearchKeysShowsFiveAliases(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := namedKey(t, h, "pay", "g", "h", "i", "j", "k")
	// The function expect searches for the given text, and checks the key's AliasCount and its listed aliases. In the
	// expected aliases, "/g" stands for "alias/g".
	expect := func(text, count, aliases string) {
		t.Helper()
		r := h.OK(t, "SearchKeys", params{"Text": text})
		apitest.WantTexts(t, r, "Keys.Key[].Aliases.AliasName[]",
			strings.Fields(strings.ReplaceAll(aliases, "/", "alias/"))...)
		apitest.WantTexts(t, r, "Keys.Key[].AliasCount", count)
		apitest.WantTexts(t, r, "Keys.Key[].Tags.Tag[].TagValue", "pay")
	}
	expect("", "5", "/g /h /i /j /k")
	h.OK(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/z"})
	expect("", "6", "/g /h /i /j /k")
	expect("Z", "6", "/z /g /h /i /j")
}

// A user may list all keys, but read the details of only one. SearchKeys must neither show nor match the other key's
// aliases and tags. It must name the missing permissions in the response's field Withheld.
func TestSearchKeysUsesOnlyDetailsThatTheCallerMayRead(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	open := namedKey(t, h, "blue", "pay-open")
	hidden := namedKey(t, h, "red", "pay-hidden")
	h.Encrypt(t, hidden, "x")
	const parts = "kms:DescribeKey kms:ListAliasesByKeyId kms:ListResourceTags"
	u := h.NewUser(t, apitest.Allow("kms:ListKeys", "*"),
		apitest.Allow(parts, "*", apitest.When("StringEquals", "kms:tag/team", "blue")))

	r := u.OK(t, "SearchKeys", nil)
	apitest.WantTexts(t, r, foundKeys, open, hidden)
	apitest.WantTexts(t, r, "Keys.Key[].KeyMetadata.KeyState", "Enabled")
	apitest.WantTexts(t, r, "Keys.Key[].Aliases.AliasName[]", "alias/pay-open")
	apitest.WantTexts(t, r, "Keys.Key[].AliasCount", "1", "0")
	apitest.WantTexts(t, r, "Keys.Key[].Tags.Tag[].TagValue", "blue")
	apitest.WantTexts(t, r, "Keys.Key[].LastUsedDate", "", "")
	apitest.WantTexts(t, r, "Withheld.Permission[]", strings.Fields(parts)...)
	apitest.WantTexts(t, u.OK(t, "SearchKeys", params{"Text": "pay"}), foundKeys, open)
	apitest.WantTexts(t, u.OK(t, "SearchKeys", params{"Text": hidden}), foundKeys, hidden)

	// A search for a detail that the caller may not read must get the same response as a search for one that does not
	// exist.
	response := func(p params) string {
		r := u.OK(t, "SearchKeys", p)
		return strings.Replace(r.Raw, r.Text("RequestId"), "", 1)
	}
	expectNoDifference := func() {
		t.Helper()
		for _, pair := range [][2]params{
			{{"Text": "hidden"}, {"Text": "nothing"}},
			{{"TagKey": "team", "TagValue": "red"}, {"TagKey": "team", "TagValue": "green"}},
			{{"Text": hidden, "TagKey": "team"}, {"Text": hidden, "TagKey": "other"}},
		} {
			if response(pair[0]) != response(pair[1]) {
				t.Errorf("%v gives %s, but %v gives %s", pair[0], response(pair[0]), pair[1], response(pair[1]))
			}
		}
	}
	expectNoDifference()
	apitest.WantTexts(t, u.OK(t, "SearchKeys", params{"Text": "nothing"}), "Withheld.Permission[]",
		"kms:ListAliasesByKeyId")

	// With all permissions the user finds the hidden key's alias, until a Deny in the key's policy hides it again.
	u.May(t, apitest.Allow("kms:*", "*"))
	apitest.WantTexts(t, u.OK(t, "SearchKeys", params{"Text": "hidden"}), foundKeys, hidden)
	h.SetKeyPolicy(t, hidden, apitest.Deny(parts, "*", apitest.Whom("user/"+u.User)))
	expectNoDifference()
}

func TestSearchKeysMatchesOnlyDescriptionsThatTheCallerMayRead(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	open := namedKey(t, h, "blue")
	for _, key := range []string{open, namedKey(t, h, "red")} {
		h.OK(t, "UpdateKeyDescription", params{"KeyId": key, "Description": "merger"})
	}
	onlyBlue := apitest.Allow("kms:DescribeKey", "*", apitest.When("StringEquals", "kms:tag/team", "blue"))
	u := h.NewUser(t, apitest.Allow("kms:ListKeys", "*"), onlyBlue)
	r := u.OK(t, "SearchKeys", params{"Description": "merger"})
	apitest.WantTexts(t, r, foundKeys, open)
	apitest.WantTexts(t, r, "TotalCount", "1")
	apitest.WantTexts(t, u.OK(t, "SearchKeys", params{"Description": "absent"}), "Withheld.Permission[]", "kms:DescribeKey")
}

// SearchKeys reports the last use of each key on any node. It asks each node once for the whole page. A key counts as
// never used only if all nodes have responded.
func TestSearchKeysAsksEachNodeOnce(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	used := namedKey(t, h, "a")
	namedKey(t, h, "b")
	h.Encrypt(t, used, "x")
	h.Clock.Advance(time.Minute)
	h.OnNewNode(t, firstStart).Encrypt(t, used, "x")
	last := h.Clock.Now().Format(wire.TimeLayout)
	r := h.OK(t, "SearchKeys", nil)
	apitest.WantTexts(t, r, "Keys.Key[].LastUsedDate", last, "")
	apitest.WantTexts(t, r, "Keys.Key[].NeverUsed", "false", "true")

	// Add a node that is down, and one that is too old to understand the query. The response lists both in SilentNodes.
	unresponsive, queries := h.AddIncompletePeers(usage.Topic, "Keys")
	r = h.OK(t, "SearchKeys", nil)
	apitest.WantTexts(t, r, "Keys.Key[].LastUsedDate", last, "")
	apitest.WantTexts(t, r, "Keys.Key[].NeverUsed", "false", "false")
	apitest.WantTexts(t, r, "SilentNodes.NodeId[]", unresponsive...)
	if queries() != 1 {
		t.Errorf("a node was asked %d times for one page; want 1", queries())
	}
	// The nodes are asked only about keys that the caller may describe. This user may describe none, so no node is
	// asked, and none is listed in SilentNodes.
	apitest.WantTexts(t, h.NewUser(t, apitest.Allow("kms:ListKeys", "*")).OK(t, "SearchKeys", nil), "SilentNodes.NodeId[]")
}

// SearchKeys reads 1,000 keys per read transaction. With 1,000 and with 1,001 keys, it must return the same pages as
// ListKeys. At seven keys per page, page 143 holds keys 995 to 1,001, and page 144 is empty.
func TestSearchKeysPagesAcrossSteps(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	h.AddKeys(t, 1000)
	for total := 1000; total <= 1001; total++ {
		for _, number := range []string{"1", "143", "144"} {
			page := params{"PageSize": "7", "PageNumber": number}
			r := h.OK(t, "SearchKeys", apitest.With(page, "TagKey", "team"))
			apitest.WantTexts(t, r, foundKeys, h.OK(t, "ListKeys", page).List("Keys", "Key", "KeyId")...)
			if r.Number("TotalCount") != total {
				t.Errorf("page %s counts %d keys, want %d", number, r.Number("TotalCount"), total)
			}
		}
		namedKey(t, h, "pay")
	}
}

// DescribeKeyUse lists a key's calls by day and principal. It names at most eight principals, and merges the others.
func TestKeyUseByDay(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	question := params{"KeyId": key, "WithDays": "true"}
	if r := h.OK(t, "DescribeKeyUse", question); !strings.Contains(r.Raw, `"Days":{"Day":[]}`) {
		t.Errorf("for an unused key, got %s; want an empty list of days", r.Raw)
	}
	if r := h.OK(t, "DescribeKeyUse", params{"KeyId": key}); r.Body["Days"] != nil {
		t.Errorf("without WithDays, got %s; want no Days", r.Raw)
	}

	// The root user encrypts once. On the next day, eight other users encrypt twice each. A response names at most eight
	// principals, so after the last user's calls, root's call is listed without a name.
	h.Encrypt(t, key, "x")
	h.Clock.Advance(24 * time.Hour)
	var names []string
	for i := range 8 {
		u := h.UserNamed(t, fmt.Sprint("u", i))
		u.May(t, apitest.Allow("kms:Encrypt kms:DescribeKey", "*"))
		u.Encrypt(t, key, "x")
		u.Encrypt(t, key, "x")
		names = append(names, apitest.Principal+"user/"+u.User)
		if i == 6 { // with root, there are exactly eight principals
			apitest.WantTexts(t, h.OK(t, "DescribeKeyUse", question), "Days.Day[].Principal",
				append([]string{apitest.Principal + "root"}, names...)...)
		}
	}
	apitest.WantTexts(t, h.OK(t, "DescribeKeyUse", question), "Days.Day[].Principal", append([]string{""}, names...)...)

	// Add a node that is down, and one whose response lacks the calls by day. Then ask as a user who may
	// only describe the key, and who therefore must see no principals.
	peers, _ := h.AddIncompletePeers(usage.Topic, "WithDays")
	r := h.NewUser(t, apitest.Allow("kms:DescribeKey", "*")).OK(t, "DescribeKeyUse", question)
	apitest.WantTexts(t, r, "Days.Day[].Date", "2026-11-24", "2026-11-25")
	apitest.WantTexts(t, r, "Days.Day[].Principal", "", "")
	apitest.WantTexts(t, r, "Days.Day[].Calls", "1", "16")
	apitest.WantTexts(t, r, "Calls", "17")
	apitest.WantTexts(t, r, "SilentNodes.NodeId[]", peers...)
}

// With PreferExact, a whole id or alias finds only its key, unless the query has another condition or the caller may
// not read the alias.
func TestSearchKeysLooksUpAWholeIDOrAlias(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	const noKey = "11111111-2222-4333-8444-555555555555"
	pay := namedKey(t, h, "pay", "pay")
	other := namedKey(t, h, "pay", "pay-eu", "copy-"+pay, "tenant-"+noKey)
	limited := h.NewUser(t, apitest.Allow("kms:ListKeys", "*"),
		apitest.Allow("kms:ListAliasesByKeyId", apitest.KMSARN+"key/"+other))
	for _, tt := range []struct {
		caller *apitest.Harness
		query  params
		want   []string
	}{
		{h, params{"Text": "pay"}, []string{pay}},
		{h, params{"Text": "alias/pay"}, []string{pay}},
		{h, params{"Text": strings.ToUpper(pay)}, []string{pay}},
		{h, params{"Text": "pa"}, []string{pay, other}},
		{h, params{"Text": noKey}, []string{other}},
		{h, params{"Text": "pay", "KeyState": "Enabled"}, []string{pay, other}},
		{h, params{"Text": "pay", "TagKey": "absent"}, nil},
		{h, params{"Text": "pay", "Description": "absent"}, nil},
		{h, params{"Text": "pay", "PageNumber": "2"}, nil},
		{limited, params{"Text": "pay"}, []string{other}},
		{limited, params{"Text": pay}, []string{pay}},
	} {
		apitest.WantTexts(t, tt.caller.OK(t, "SearchKeys", apitest.With(tt.query, "PreferExact", "true")), foundKeys,
			tt.want...)
	}
	apitest.WantTexts(t, h.OK(t, "SearchKeys", params{"Text": "pay"}), foundKeys, pay, other)
}
