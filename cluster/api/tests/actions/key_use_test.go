package actions_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/api"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// firstStart configures a node as one that has never served calls before, so that it cannot have lost any usage counts.
func firstStart(c *api.Config) { c.FirstStart = true }

// Dry runs, denials and failed decryptions do not count as uses of a key.
func TestOnlySuccessfulCallsCountAsUses(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	h.Clock.Advance(time.Minute)
	key, unused := h.NewKey(t), h.NewKey(t)
	u := h.NewUser(t, apitest.Allow("kms:Encrypt kms:Decrypt", "*")).OnNewNode(t, firstStart)
	blob := u.Encrypt(t, key, "AA==")
	first := h.Clock.Now().Format(wire.TimeLayout)

	h.Clock.Advance(time.Minute)

	// The user's next three calls must not count. Root then encrypts twice with a new version.
	u.Fails(t, protocol.CodeDryRunOperationError, "Decrypt", params{"CiphertextBlob": blob, "DryRun": "true"})
	u.Fails(t, apitest.Forbidden, "GenerateDataKey", params{"KeyId": key})
	if u.Call(t, "Decrypt", params{"CiphertextBlob": blob, "EncryptionContext": `{"a":"b"}`}).Code == "" {
		t.Fatal("Decrypt succeeded with the wrong context")
	}
	h.OK(t, "CreateKeyVersion", params{"KeyId": key})
	h.Encrypt(t, key, "AA==")
	h.Encrypt(t, key, "AA==")
	last := h.Clock.Now().Format(wire.TimeLayout)

	r := h.OK(t, "DescribeKeyUse", params{"KeyId": key})
	r.Has(t, params{"LastUsedDate": last})
	r.Lists(t, "Callers", "Caller", "Principal", apitest.Principal+"root", apitest.Principal+"user/"+u.User)
	r.Lists(t, "Callers", "Caller", "Calls", "2", "1")
	r.Lists(t, "KeyVersions", "KeyVersion", "LastUsedDate", last, first)
	h.OK(t, "DescribeKeyUse", params{"KeyId": unused}).Lists(t, "KeyVersions", "KeyVersion", "NeverUsed", "true")

	h.Clock.Advance(time.Minute)

	// Add a node that has served calls before, but has lost its usage counts. That node may have used the key, so the
	// region can no longer say that the key was never used.
	h.OnNewNode(t)
	r = h.OK(t, "DescribeKeyUse", params{"KeyId": unused})
	r.Has(t, params{"KnownSince": h.Clock.Now().Format(wire.TimeLayout)})
	r.Lists(t, "KeyVersions", "KeyVersion", "NeverUsed", "false")
}

func TestDescribeKeyUseListsPoliciesAndWithholdsWhatTheCallerMayNotRead(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	h.OK(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/pay"})
	// Each user gets a policy that is named after it. The first three policies cover the key: by id, by alias, and by a
	// wildcard. The fourth covers only other keys, but its user is named in the key's own policy.
	h.UserNamed(t, "a-key").May(t, apitest.Allow("kms:Encrypt", apitest.KMSARN+"key/"+key))
	h.UserNamed(t, "b-alias").May(t, apitest.Allow("kms:UpdateAlias", apitest.KMSARN+"alias/pay"))
	h.UserNamed(t, "c-all").May(t, apitest.Allow("kms:Decrypt", apitest.KMSARN+"key/*"))
	h.UserNamed(t, "d-other").May(t, apitest.Allow("kms:*",
		apitest.KMSARN+"key/"+h.NewKey(t)+" "+strings.Replace(apitest.KMSARN, apitest.RegionID, "other",
			1)+"key/"+key), apitest.Allow("ram:*", "*"))
	h.SetKeyPolicy(t, key, apitest.Allow("kms:Encrypt", "*", apitest.Whom("user/d-other")))
	h.Encrypt(t, key, "AA==")
	question := params{"KeyId": "alias/pay", "WithPolicies": "true"}
	r := h.OK(t, "DescribeKeyUse", question)
	r.Lists(t, "Policies", "Policy", "PolicyName", "a-key", "b-alias", "c-all")
	r.Lists(t, "Policies", "Policy", "ByPattern", "false", "false", "true")
	r.Lists(t, "KeyPolicyUsers", "UserName", "", "d-other")
	r.Lists(t, "Withheld", "Permission", "")

	// A user who may only describe the key sees only the number of calls. The field Withheld names the permissions that
	// the user would need to see the rest.
	u := h.UserNamed(t, "looker")
	u.May(t, apitest.Allow("kms:DescribeKey", "*"))
	r = u.OK(t, "DescribeKeyUse", question)
	r.Lists(t, "Withheld", "Permission", "", "ram:ListUsers", "kms:ListKeyVersions", "kms:GetKeyPolicy", "ram:ListPolicies")
	r.Omits(t, "a-key", "d-other", ":root", "KeyVersionId")
	if got := r.Number("Calls"); got != 1 {
		t.Errorf("DescribeKeyUse counts %d calls, want 1", got)
	}

	// With permissions for the RAM actions, which manage users and policies, the user sees every policy except the one
	// that it is denied.
	u.May(t, apitest.Allow("kms:DescribeKey ram:*", "*"), apitest.Deny("ram:GetPolicy", "acs:ram:*:*:policy/a-key"))
	u.OK(t, "DescribeKeyUse", question).Lists(t, "Policies", "Policy", "PolicyName", "b-alias", "c-all", "looker")
}

// A caller who may not list the key's tags must not learn them from the list of policies.
func TestDescribeKeyUseOmitsPoliciesForOtherTags(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	h.OK(t, "TagResource", params{"KeyId": key, "Tags": `[{"TagKey":"team","TagValue":"pay"}]`})
	for _, team := range []string{"build", "pay"} {
		h.UserNamed(t, team).May(t, apitest.Allow("kms:Decrypt", "*", apitest.When("StringEquals", "kms:tag/team", team)))
	}
	question := params{"KeyId": key, "WithPolicies": "true"}
	h.OK(t, "DescribeKeyUse", question).Lists(t, "Policies", "Policy", "PolicyName", "pay")

	u := h.UserNamed(t, "looker")
	u.May(t, apitest.Allow("kms:DescribeKey ram:*", "*"))
	u.OK(t, "DescribeKeyUse", question).Lists(t, "Policies", "Policy", "PolicyName", "build", "looker", "pay")
}

// CheckPolicy previews a change of permissions, but lists only a few of the affected keys. It must not leave out a key
// that the user actually uses. Here the user has access to seven keys, and has used only the last. Each previewed
// change takes that key away, so the preview must report the user's call to it.
func TestCheckPolicyReportsTheKeysThatAUserHasUsed(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t, apitest.Allow("kms:Encrypt", "*"))
	var key string
	for range 7 {
		h.Clock.Advance(time.Second)
		key = h.NewKey(t)
		h.Encrypt(t, key, "AA==")
	}
	u.Encrypt(t, key, "AA==")
	for _, change := range []params{
		u.Named("Change", "Detach"),
		{"Change": "KeyPolicy", "KeyId": key, "Policy": apitest.Document(apitest.Deny("kms:Encrypt", "*",
			apitest.Whom("*")))},
	} {
		r := h.OK(t, "CheckPolicy", apitest.With(change, "WithUses", "true"))
		if !strings.Contains(r.Raw, `"UsedKeyCount":1,"Uses":{"Use":[{"KeyId":"`+key+`","AliasName":"","Calls":1,`) {
			t.Errorf("got the response %s; want one used key, %s, with one call", r.Raw, key)
		}
	}
}

// DescribeKeyUse reads the key, gathers its usage from the nodes, and reads the key again. Here the alias moves to
// another key after the first read. The response must be exactly the one for the alias's new key.
func TestKeyUseStartsAgainIfTheAliasIsMoved(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	h.KeyCalled(t, "alias/a")
	next := h.NewKey(t)
	h.Encrypt(t, next, "x")
	want := h.OK(t, "DescribeKeyUse", params{"KeyId": next}).Body

	h.AfterNextRead(func() { h.OK(t, "UpdateAlias", params{"AliasName": "alias/a", "KeyId": next}) })
	got := h.OK(t, "DescribeKeyUse", params{"KeyId": "alias/a"}).Body
	delete(want, "RequestId")
	delete(got, "RequestId")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the response differs from that for the alias's new key (-want +got):\n%s", diff)
	}
}
