package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/cluster/audit"
	"meridian/crypto"
)

func (r reply) lists(t *testing.T, outer, inner, member string, want ...string) {
	t.Helper()
	var got []string
	items, _ := r.body[outer].(map[string]any)[inner].([]any)
	for _, item := range items {
		if member != "" {
			item = item.(map[string]any)[member]
		}
		got = append(got, fmt.Sprint(item))
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s.%s: %q, want %q", outer, member, got, want)
	}
}

func firstStart(c *Config) { c.FirstStart = true }

func TestWhatCountsAsUse(t *testing.T) {
	h := newHarness(t, Limits{})
	h.clock.advance(time.Minute)
	key, unused := h.newKey(t), h.newKey(t)
	u := h.newUser(t, allow("kms:Encrypt kms:Decrypt", "*")).onNewNode(t, firstStart)
	blob := u.encrypt(t, key, "AA==")
	first := h.clock.now().Format(wire.TimeLayout)

	h.clock.advance(time.Minute)
	u.fails(t, protocol.CodeDryRunOperationError, "Decrypt", params{"CiphertextBlob": blob, "DryRun": "true"})
	u.fails(t, forbidden, "GenerateDataKey", params{"KeyId": key})
	if u.call(t, "Decrypt", params{"CiphertextBlob": blob, "EncryptionContext": `{"a":"b"}`}).code == "" {
		t.Fatal("another context opens it")
	}
	h.ok(t, "CreateKeyVersion", params{"KeyId": key})
	h.encrypt(t, key, "AA==")
	h.encrypt(t, key, "AA==")
	last := h.clock.now().Format(wire.TimeLayout)

	r := h.ok(t, "DescribeKeyUse", params{"KeyId": key})
	r.has(t, params{"LastUsedDate": last})
	r.lists(t, "Callers", "Caller", "Principal", principal+"root", principal+"user/"+u.user)
	r.lists(t, "Callers", "Caller", "Calls", "2", "1")
	r.lists(t, "KeyVersions", "KeyVersion", "LastUsedDate", last, first)
	h.ok(t, "DescribeKeyUse", params{"KeyId": unused}).lists(t, "KeyVersions", "KeyVersion", "NeverUsed", "true")

	h.clock.advance(time.Minute)
	h.onNewNode(t) // which has served before, and not counted
	r = h.ok(t, "DescribeKeyUse", params{"KeyId": unused})
	r.has(t, params{"KnownSince": h.clock.now().Format(wire.TimeLayout)})
	r.lists(t, "KeyVersions", "KeyVersion", "NeverUsed", "false")
}

func TestRowsCountAsUses(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	x := h.server.exchanges.Get().(*exchange)
	id, _ := crypto.ParseKeyID(key)
	x.call.Record.Batch, x.call.Record.Who = true, "somebody"
	x.call.Record.Keys = []audit.KeyUse{{Key: id, Version: crypto.VersionID{1}, Rows: 499, Rejected: 1}, {Key: id, Version: crypto.VersionID{2}, Rejected: 3}}
	export, _ := actionTable.Lookup(protocol.MeridianVersion, "ExportDataKeys")
	x.countUses(&requestResult{code: codeOK, action: export})
	h.ok(t, "DescribeKeyUse", params{"KeyId": key}).lists(t, "Callers", "Caller", "Calls", "499")
}

func TestWhoLearnsWhatOfAKeysUse(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	h.ok(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/pay"})
	h.userNamed(t, "a-key").may(t, allow("kms:Encrypt", kmsARN+"key/"+key))
	h.userNamed(t, "b-alias").may(t, allow("kms:UpdateAlias", kmsARN+"alias/pay"))
	h.userNamed(t, "c-all").may(t, allow("kms:Decrypt", kmsARN+"key/*"))
	h.userNamed(t, "d-other").may(t, allow("kms:*", kmsARN+"key/"+h.newKey(t)+" "+strings.Replace(kmsARN, testRegionID, "other", 1)+"key/"+key), allow("ram:*", "*"))
	h.setKeyPolicy(t, key, allow("kms:Encrypt", "*", whom("user/d-other")))
	h.encrypt(t, key, "AA==")
	question := params{"KeyId": "alias/pay", "WithPolicies": "true"}
	r := h.ok(t, "DescribeKeyUse", question)
	r.lists(t, "Policies", "Policy", "PolicyName", "a-key", "b-alias", "c-all")
	r.lists(t, "Policies", "Policy", "ByPattern", "false", "false", "true")
	r.lists(t, "KeyPolicyUsers", "UserName", "", "d-other")
	r.lists(t, "Withheld", "Permission", "")

	u := h.userNamed(t, "looker")
	u.may(t, allow("kms:DescribeKey", "*"))
	r = u.ok(t, "DescribeKeyUse", question)
	r.lists(t, "Withheld", "Permission", "", "ram:ListUsers", "kms:ListKeyVersions", "kms:GetKeyPolicy", "ram:ListPolicies")
	for _, hidden := range []string{"a-key", "d-other", ":root", "KeyVersionId"} {
		if strings.Contains(r.raw, hidden) || r.number("Calls") != 1 {
			t.Errorf("%s: DescribeKeyUse returned %s; want the response not to contain %q and Calls = 1",
				hidden, r.raw, hidden)
		}
	}
	u.may(t, allow("kms:DescribeKey ram:*", "*"), deny("ram:GetPolicy", "acs:ram:*:*:policy/a-key"))
	u.ok(t, "DescribeKeyUse", question).lists(t, "Policies", "Policy", "PolicyName", "b-alias", "c-all", "looker")
}

// The key that is used is found also if it is none of those that a difference names.
func TestCheckPolicyWithUses(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t, allow("kms:Encrypt", "*"))
	var key string
	for range 7 {
		h.clock.advance(time.Second)
		key = h.newKey(t)
		h.encrypt(t, key, "AA==")
	}
	u.encrypt(t, key, "AA==")
	for _, change := range []params{
		u.named("Change", "Detach"),
		{"Change": "KeyPolicy", "KeyId": key, "Policy": document(deny("kms:Encrypt", "*", whom("*")))},
	} {
		r := h.ok(t, "CheckPolicy", with(change, "WithUses", "true"))
		if !strings.Contains(r.raw, `"UsedKeyCount":1,"Uses":{"Use":[{"KeyId":"`+key+`","AliasName":"","Calls":1,`) {
			t.Errorf("got the response %s; want one used key, %s, with one call", r.raw, key)
		}
	}
}
