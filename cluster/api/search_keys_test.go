package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/audit/usage"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
)

const foundKeys = "Keys.Key[].KeyMetadata.KeyId"

// addIncompletePeers adds two simulated nodes, and returns their ids. The server sends them its node-to-node queries on
// the given topic. The first node is down. The second acts like an older build, and ignores the query fields with the
// given names. The returned function says how many queries the second node has received.
func (h *harness) addIncompletePeers(topic node.Topic, unknown ...string) (ids []string, queries func() int) {
	current := h.memories[topic][0]
	asked := 0
	h.HandlePeerQuery(topic, func(context.Context, []byte) ([]byte, error) { return nil, errors.New("down") })
	h.HandlePeerQuery(topic, func(ctx context.Context, query []byte) ([]byte, error) {
		asked++
		var fields map[string]json.RawMessage
		if err := json.Unmarshal(query, &fields); err != nil {
			return nil, err
		}
		for _, name := range unknown {
			delete(fields, name)
		}
		query, err := json.Marshal(fields)
		if err != nil {
			return nil, err
		}
		return current(ctx, query)
	})
	n := len(h.memories[topic])
	return []string{fmt.Sprint("hz-", n-1), fmt.Sprint("hz-", n)}, func() int { return asked }
}

// namedKey creates a key whose tag "team" has the given value, and gives it the aliases. It first advances the clock,
// so that keys are listed in the order of the calls.
func (h *harness) namedKey(t *testing.T, team string, aliases ...string) string {
	t.Helper()
	h.clock.advance(time.Second)
	tags := `[{"TagKey":"team","TagValue":"` + team + `"}]`
	key := h.ok(t, "CreateKey", params{"Tags": tags}).text("KeyMetadata.KeyId")
	for _, alias := range aliases {
		h.ok(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/" + alias})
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
	h := newHarness(t, Limits{})
	pay := h.namedKey(t, "pay", "Payments")
	repay := h.namedKey(t, "shop", "shop/repay")
	plain := h.namedKey(t, "pay")
	h.ok(t, "DisableKey", params{"KeyId": repay})
	h.ok(t, "UpdateKeyDescription", params{"KeyId": pay, "Description": "Cards of the Café"})
	h.ok(t, "UpdateKeyDescription", params{"KeyId": repay, "Description": "gift cards"})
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
		r := h.ok(t, "SearchKeys", tt.query)
		wantTexts(t, r, foundKeys, tt.want...)
		if r.number("TotalCount") != len(tt.want) {
			t.Errorf("%v counts %d keys, want %d", tt.query, r.number("TotalCount"), len(tt.want))
		}
	}
	h.fails(t, protocol.CodeMissingParameter, "SearchKeys", params{"TagValue": "pay"})
	for name, value := range (params{
		"Text": strings.Repeat("x", 262), "TagKey": strings.Repeat("x", 129), "PageSize": "102", "KeyState": "On",
		"Description": strings.Repeat("x", 262),
	}) {
		h.fails(t, protocol.CodeInvalidParameter, "SearchKeys", params{name: value})
	}
}

// A result has at most five aliases, and those that match the search come first.
func TestSearchKeysShowsFiveAliases(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.namedKey(t, "pay", "g", "h", "i", "j", "k")
	// The function expect searches for the given text, and checks the key's AliasCount and its listed aliases. In the
	// expected aliases, "/g" stands for "alias/g".
	expect := func(text, count, aliases string) {
		t.Helper()
		r := h.ok(t, "SearchKeys", params{"Text": text})
		wantTexts(t, r, "Keys.Key[].Aliases.AliasName[]", strings.Fields(strings.ReplaceAll(aliases, "/", "alias/"))...)
		wantTexts(t, r, "Keys.Key[].AliasCount", count)
		wantTexts(t, r, "Keys.Key[].Tags.Tag[].TagValue", "pay")
	}
	expect("", "5", "/g /h /i /j /k")
	h.ok(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/z"})
	expect("", "6", "/g /h /i /j /k")
	expect("Z", "6", "/z /g /h /i /j")
}

// A user may list all keys, but read the details of only one. SearchKeys must neither show nor match the other key's
// aliases and tags. It must name the missing permissions in the response's field Withheld.
func TestSearchKeysUsesOnlyDetailsThatTheCallerMayRead(t *testing.T) {
	h := newHarness(t, Limits{})
	open := h.namedKey(t, "blue", "pay-open")
	hidden := h.namedKey(t, "red", "pay-hidden")
	h.encrypt(t, hidden, "x")
	const parts = "kms:DescribeKey kms:ListAliasesByKeyId kms:ListResourceTags"
	u := h.newUser(t, allow("kms:ListKeys", "*"), allow(parts, "*", when("StringEquals", "kms:tag/team", "blue")))

	r := u.ok(t, "SearchKeys", nil)
	wantTexts(t, r, foundKeys, open, hidden)
	wantTexts(t, r, "Keys.Key[].KeyMetadata.KeyState", "Enabled")
	wantTexts(t, r, "Keys.Key[].Aliases.AliasName[]", "alias/pay-open")
	wantTexts(t, r, "Keys.Key[].AliasCount", "1", "0")
	wantTexts(t, r, "Keys.Key[].Tags.Tag[].TagValue", "blue")
	wantTexts(t, r, "Keys.Key[].LastUsedDate", "", "")
	wantTexts(t, r, "Withheld.Permission[]", strings.Fields(parts)...)
	wantTexts(t, u.ok(t, "SearchKeys", params{"Text": "pay"}), foundKeys, open)
	wantTexts(t, u.ok(t, "SearchKeys", params{"Text": hidden}), foundKeys, hidden)

	// A search for a detail that the caller may not read must get the same response as a search for one that does not
	// exist.
	response := func(p params) string {
		r := u.ok(t, "SearchKeys", p)
		return strings.Replace(r.raw, r.text("RequestId"), "", 1)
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
	wantTexts(t, u.ok(t, "SearchKeys", params{"Text": "nothing"}), "Withheld.Permission[]", "kms:ListAliasesByKeyId")

	// With all permissions the user finds the hidden key's alias, until a Deny in the key's policy hides it again.
	u.may(t, allow("kms:*", "*"))
	wantTexts(t, u.ok(t, "SearchKeys", params{"Text": "hidden"}), foundKeys, hidden)
	h.setKeyPolicy(t, hidden, deny(parts, "*", whom("user/"+u.user)))
	expectNoDifference()
}

func TestSearchKeysMatchesOnlyDescriptionsThatTheCallerMayRead(t *testing.T) {
	h := newHarness(t, Limits{})
	open := h.namedKey(t, "blue")
	for _, key := range []string{open, h.namedKey(t, "red")} {
		h.ok(t, "UpdateKeyDescription", params{"KeyId": key, "Description": "merger"})
	}
	onlyBlue := allow("kms:DescribeKey", "*", when("StringEquals", "kms:tag/team", "blue"))
	u := h.newUser(t, allow("kms:ListKeys", "*"), onlyBlue)
	r := u.ok(t, "SearchKeys", params{"Description": "merger"})
	wantTexts(t, r, foundKeys, open)
	wantTexts(t, r, "TotalCount", "1")
	wantTexts(t, u.ok(t, "SearchKeys", params{"Description": "absent"}), "Withheld.Permission[]", "kms:DescribeKey")
}

// SearchKeys reports the last use of each key on any node. It asks each node once for the whole page. A key counts as
// never used only if all nodes have responded.
func TestSearchKeysAsksEachNodeOnce(t *testing.T) {
	h := newHarness(t, Limits{})
	used := h.namedKey(t, "a")
	h.namedKey(t, "b")
	h.encrypt(t, used, "x")
	h.clock.advance(time.Minute)
	h.onNewNode(t, firstStart).encrypt(t, used, "x")
	last := h.clock.now().Format(wire.TimeLayout)
	r := h.ok(t, "SearchKeys", nil)
	wantTexts(t, r, "Keys.Key[].LastUsedDate", last, "")
	wantTexts(t, r, "Keys.Key[].NeverUsed", "false", "true")

	// Add a node that is down, and one that is too old to understand the query. The response lists both in SilentNodes.
	unresponsive, queries := h.addIncompletePeers(usage.Topic, "Keys")
	r = h.ok(t, "SearchKeys", nil)
	wantTexts(t, r, "Keys.Key[].LastUsedDate", last, "")
	wantTexts(t, r, "Keys.Key[].NeverUsed", "false", "false")
	wantTexts(t, r, "SilentNodes.NodeId[]", unresponsive...)
	if queries() != 1 {
		t.Errorf("a node was asked %d times for one page; want 1", queries())
	}
	// The nodes are asked only about keys that the caller may describe. This user may describe none, so no node is
	// asked, and none is listed in SilentNodes.
	wantTexts(t, h.newUser(t, allow("kms:ListKeys", "*")).ok(t, "SearchKeys", nil), "SilentNodes.NodeId[]")
}

// addKeys adds n keys without material. Each has the alias alias/key-NUMBER and the tag team=pay.
func (h *harness) addKeys(tb testing.TB, n int) {
	var commands []*storepb.Command
	for i := range n {
		id := crypto.NewKeyID()
		create := &storepb.CreateKey{KeyId: id[:], Origin: "EXTERNAL", Tags: []*storepb.Tag{{Key: "team", Value: "pay"}}}
		alias := &storepb.CreateAlias{KeyId: id[:], Name: fmt.Sprint("alias/key-", i)}
		commands = append(commands,
			&storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: create}},
			&storepb.Command{Body: &storepb.Command_CreateAlias{CreateAlias: alias}})
	}
	h.applyAll(tb, commands)
}

// SearchKeys reads 1,000 keys per read transaction. With 1,000 and with 1,001 keys, it must return the same pages as
// ListKeys. At seven keys per page, page 143 holds keys 995 to 1,001, and page 144 is empty.
func TestSearchKeysPagesAcrossSteps(t *testing.T) {
	h := newHarness(t, Limits{})
	h.addKeys(t, 1000)
	for total := 1000; total <= 1001; total++ {
		for _, number := range []string{"1", "143", "144"} {
			page := params{"PageSize": "7", "PageNumber": number}
			r := h.ok(t, "SearchKeys", with(page, "TagKey", "team"))
			wantTexts(t, r, foundKeys, h.ok(t, "ListKeys", page).list("Keys", "Key", "KeyId")...)
			if r.number("TotalCount") != total {
				t.Errorf("page %s counts %d keys, want %d", number, r.number("TotalCount"), total)
			}
		}
		h.namedKey(t, "pay")
	}
}

// DescribeKeyUse lists a key's calls by day and principal. It names at most eight principals, and merges the others.
func TestKeyUseByDay(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	question := params{"KeyId": key, "WithDays": "true"}
	if r := h.ok(t, "DescribeKeyUse", question); !strings.Contains(r.raw, `"Days":{"Day":[]}`) {
		t.Errorf("for an unused key, got %s; want an empty list of days", r.raw)
	}
	if r := h.ok(t, "DescribeKeyUse", params{"KeyId": key}); r.body["Days"] != nil || r.body["NodesWithoutDays"] != nil {
		t.Errorf("without WithDays, got %s; want neither Days nor NodesWithoutDays", r.raw)
	}

	// The root user encrypts once. On the next day, eight other users encrypt twice each. A response names at most eight
	// principals, so after the last user's calls, root's call is listed without a name.
	h.encrypt(t, key, "x")
	h.clock.advance(24 * time.Hour)
	var names []string
	for i := range 8 {
		u := h.userNamed(t, fmt.Sprint("u", i))
		u.may(t, allow("kms:Encrypt kms:DescribeKey", "*"))
		u.encrypt(t, key, "x")
		u.encrypt(t, key, "x")
		names = append(names, principal+"user/"+u.user)
		if i == 6 { // with root, there are exactly eight principals
			wantTexts(t, h.ok(t, "DescribeKeyUse", question), "Days.Day[].Principal",
				append([]string{principal + "root"}, names...)...)
		}
	}
	wantTexts(t, h.ok(t, "DescribeKeyUse", question), "Days.Day[].Principal", append([]string{""}, names...)...)

	// Add a node that is down, and one with an older build that cannot report calls by day. Then ask as a user who may
	// only describe the key, and who therefore must see no principals.
	peers, _ := h.addIncompletePeers(usage.Topic, "WithDays")
	r := h.newUser(t, allow("kms:DescribeKey", "*")).ok(t, "DescribeKeyUse", question)
	wantTexts(t, r, "Days.Day[].Date", "2026-11-24", "2026-11-25")
	wantTexts(t, r, "Days.Day[].Principal", "", "")
	wantTexts(t, r, "Days.Day[].Calls", "1", "16")
	// The total includes the node with the older build, which reports the same 17 calls as the up-to-date node.
	wantTexts(t, r, "Calls", "34")
	wantTexts(t, r, "SilentNodes.NodeId[]", peers[0])
	wantTexts(t, r, "NodesWithoutDays.NodeId[]", peers[1])
}

// With PreferExact, a whole id or alias finds only its key, unless the query has another condition or the caller may
// not read the alias.
func TestSearchKeysLooksUpAWholeIDOrAlias(t *testing.T) {
	h := newHarness(t, Limits{})
	const noKey = "11111111-2222-4333-8444-555555555555"
	pay := h.namedKey(t, "pay", "pay")
	other := h.namedKey(t, "pay", "pay-eu", "copy-"+pay, "tenant-"+noKey)
	limited := h.newUser(t, allow("kms:ListKeys", "*"), allow("kms:ListAliasesByKeyId", kmsARN+"key/"+other))
	for _, tt := range []struct {
		caller *harness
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
		wantTexts(t, tt.caller.ok(t, "SearchKeys", with(tt.query, "PreferExact", "true")), foundKeys, tt.want...)
	}
	wantTexts(t, h.ok(t, "SearchKeys", params{"Text": "pay"}), foundKeys, pay, other)
}
