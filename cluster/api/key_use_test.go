package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/audit"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// lists checks a nested list in the response. For Callers.Caller, the parameter outer is "Callers" and the parameter
// inner is "Caller". The given field of the items must have the wanted values, in order. If no field is given, the
// items themselves are compared.
func (r reply) lists(t *testing.T, outer, inner, field string, want ...string) {
	t.Helper()
	var got []string
	items, _ := r.body[outer].(map[string]any)[inner].([]any)
	for _, item := range items {
		if field != "" {
			item = item.(map[string]any)[field]
		}
		got = append(got, fmt.Sprint(item))
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s.%s: %q, want %q", outer, field, got, want)
	}
}

// firstStart configures a node as one that has never served calls before, so that it cannot have lost any usage counts.
func firstStart(c *Config) { c.FirstStart = true }

// Dry runs, denials and failed decryptions do not count as uses of a key.
func TestOnlySuccessfulCallsCountAsUses(t *testing.T) {
	h := newHarness(t, Limits{})
	h.clock.advance(time.Minute)
	key, unused := h.newKey(t), h.newKey(t)
	u := h.newUser(t, allow("kms:Encrypt kms:Decrypt", "*")).onNewNode(t, firstStart)
	blob := u.encrypt(t, key, "AA==")
	first := h.clock.now().Format(wire.TimeLayout)

	h.clock.advance(time.Minute)

	// The user's next three calls must not count. Root then encrypts twice with a new version.
	u.fails(t, protocol.CodeDryRunOperationError, "Decrypt", params{"CiphertextBlob": blob, "DryRun": "true"})
	u.fails(t, forbidden, "GenerateDataKey", params{"KeyId": key})
	if u.call(t, "Decrypt", params{"CiphertextBlob": blob, "EncryptionContext": `{"a":"b"}`}).code == "" {
		t.Fatal("Decrypt succeeded with the wrong context")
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

	// Add a node that has served calls before, but has lost its usage counts. That node may have used the key, so the
	// region can no longer say that the key was never used.
	h.onNewNode(t)
	r = h.ok(t, "DescribeKeyUse", params{"KeyId": unused})
	r.has(t, params{"KnownSince": h.clock.now().Format(wire.TimeLayout)})
	r.lists(t, "KeyVersions", "KeyVersion", "NeverUsed", "false")
}

// The test builds the audit record of a migration batch with 499 successful rows and four rejected ones, and lets the
// server count it. DescribeKeyUse must then report 499 calls.
func TestOnlySuccessfulRowsOfAMigrationCountAsUses(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	x := h.server.exchanges.Get().(*exchange)
	id, _ := crypto.ParseKeyID(key)
	x.call.Record.Batch = true
	x.call.Record.Who = "somebody"
	x.call.Record.Keys = []audit.KeyUse{
		{Key: id, Version: crypto.VersionID{1}, Rows: 499, Rejected: 1},
		{Key: id, Version: crypto.VersionID{2}, Rejected: 3},
	}
	export, _ := actionTable.Lookup(protocol.MeridianVersion, "ExportDataKeys")
	x.countUses(&requestResult{code: codeOK, action: export})
	h.ok(t, "DescribeKeyUse", params{"KeyId": key}).lists(t, "Callers", "Caller", "Calls", "499")
}

func TestDescribeKeyUseListsPoliciesAndWithholdsWhatTheCallerMayNotRead(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	h.ok(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/pay"})
	// Each user gets a policy that is named after it. The first three policies cover the key: by id, by alias, and by a
	// wildcard. The fourth covers only other keys, but its user is named in the key's own policy.
	h.userNamed(t, "a-key").may(t, allow("kms:Encrypt", kmsARN+"key/"+key))
	h.userNamed(t, "b-alias").may(t, allow("kms:UpdateAlias", kmsARN+"alias/pay"))
	h.userNamed(t, "c-all").may(t, allow("kms:Decrypt", kmsARN+"key/*"))
	h.userNamed(t, "d-other").may(t, allow("kms:*",
		kmsARN+"key/"+h.newKey(t)+" "+strings.Replace(kmsARN, testRegionID, "other", 1)+"key/"+key), allow("ram:*", "*"))
	h.setKeyPolicy(t, key, allow("kms:Encrypt", "*", whom("user/d-other")))
	h.encrypt(t, key, "AA==")
	question := params{"KeyId": "alias/pay", "WithPolicies": "true"}
	r := h.ok(t, "DescribeKeyUse", question)
	r.lists(t, "Policies", "Policy", "PolicyName", "a-key", "b-alias", "c-all")
	r.lists(t, "Policies", "Policy", "ByPattern", "false", "false", "true")
	r.lists(t, "KeyPolicyUsers", "UserName", "", "d-other")
	r.lists(t, "Withheld", "Permission", "")

	// A user who may only describe the key sees only the number of calls. The field Withheld names the permissions that
	// the user would need to see the rest.
	u := h.userNamed(t, "looker")
	u.may(t, allow("kms:DescribeKey", "*"))
	r = u.ok(t, "DescribeKeyUse", question)
	r.lists(t, "Withheld", "Permission", "", "ram:ListUsers", "kms:ListKeyVersions", "kms:GetKeyPolicy", "ram:ListPolicies")
	r.omits(t, "a-key", "d-other", ":root", "KeyVersionId")
	if got := r.number("Calls"); got != 1 {
		t.Errorf("DescribeKeyUse counts %d calls, want 1", got)
	}

	// With permissions for the RAM actions, which manage users and policies, the user sees every policy except the one
	// that it is denied.
	u.may(t, allow("kms:DescribeKey ram:*", "*"), deny("ram:GetPolicy", "acs:ram:*:*:policy/a-key"))
	u.ok(t, "DescribeKeyUse", question).lists(t, "Policies", "Policy", "PolicyName", "b-alias", "c-all", "looker")
}

// CheckPolicy previews a change of permissions, but lists only a few of the affected keys. It must not leave out a key
// that the user actually uses. Here the user has access to seven keys, and has used only the last. Each previewed
// change takes that key away, so the preview must report the user's call to it.
func TestCheckPolicyReportsTheKeysThatAUserHasUsed(t *testing.T) {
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

// DescribeKeyUse reads the key, gathers its usage from the nodes, and reads the key again. Here the alias moves to
// another key after the first read. The response must be exactly the one for the alias's new key.
func TestKeyUseStartsAgainIfTheAliasIsMoved(t *testing.T) {
	h := newHarness(t, Limits{})
	h.keyCalled(t, "alias/a")
	next := h.newKey(t)
	h.encrypt(t, next, "x")
	want := h.ok(t, "DescribeKeyUse", params{"KeyId": next}).body

	h.afterNextRead(func() { h.ok(t, "UpdateAlias", params{"AliasName": "alias/a", "KeyId": next}) })
	got := h.ok(t, "DescribeKeyUse", params{"KeyId": "alias/a"}).body
	delete(want, "RequestId")
	delete(got, "RequestId")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the response differs from that for the alias's new key (-want +got):\n%s", diff)
	}
}
