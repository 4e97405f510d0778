package actions_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// conditionsOf parses a response of ListKeyUsers. It maps "USER ACTION" to the condition under which that user may call
// that action.
func conditionsOf(t *testing.T, r apitest.Reply) map[string]string {
	t.Helper()
	type grant struct {
		Actions   struct{ Action []string }
		Condition string
	}
	type user struct {
		UserName string
		Grants   struct{ Grant []grant }
	}
	var response struct{ Users struct{ User []user } }
	if err := json.Unmarshal([]byte(r.Raw), &response); err != nil {
		t.Fatal(err)
	}
	conditions := map[string]string{}
	for _, u := range response.Users.User {
		for _, g := range u.Grants.Grant {
			for _, action := range g.Actions.Action {
				conditions[u.UserName+" "+action] = g.Condition
			}
		}
	}
	return conditions
}

// ListKeyUsers must agree with what users can really do. Each user here is allowed or denied one key by a different
// mechanism, and makes real calls with two encryption contexts. If both calls succeed, the permission must be listed
// without a condition. If one succeeds, it must be listed with a condition. If none does, it must not be listed.
func TestListKeyUsersAgreesWithRealCalls(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := namedKey(t, h, "pay", "pay")
	team := func(name string) string { return apitest.When("StringEquals", "kms:tag/team", name) }
	var users []*apitest.Harness
	for name, statements := range map[string][]string{
		"all":           {apitest.Allow("kms:*", "*")},
		"by-context":    {apitest.Allow("kms:Encrypt", "*", apitest.ForApp("pay"))},
		"by-key-policy": nil,
		"by-tag":        {apitest.Allow("kms:Decrypt", "*", team("pay"))},
		"denied":        {apitest.Allow("kms:*", "*"), apitest.Deny("kms:Decrypt", apitest.KMSARN+"key/"+key)},
		"denied-by-key": {apitest.Allow("kms:*", "*")},
		"nothing":       nil,
		"other-key":     {apitest.Allow("kms:*", apitest.KMSARN+"key/"+apitest.AbsentKey)},
		"other-tag":     {apitest.Allow("kms:*", "*", team("shop"))},
		"unless":        {apitest.Allow("kms:Encrypt", "*"), apitest.Deny("kms:Encrypt", "*", apitest.ForApp("shop"))},
	} {
		u := h.UserNamed(t, name)
		if statements != nil {
			u.May(t, statements...)
		}
		users = append(users, u)
	}
	system := h.UserNamed(t, "system")
	h.OK(t, "AttachPolicyToUser", system.Named("PolicyName", "AliyunKMSCryptoUserAccess", "PolicyType", "System"))
	h.SetKeyPolicy(t, key,
		apitest.Allow("kms:Encrypt", "*", apitest.Whom("user/by-key-policy")), apitest.Deny("kms:*", "*",
			apitest.Whom("user/denied-by-key")))

	r := h.OK(t, "ListKeyUsers", params{"KeyId": "alias/pay"})
	apitest.WantTexts(t, r, "KeyId", key)
	apitest.WantTexts(t, r, "Users.User[].UserName",
		"all", "by-context", "by-key-policy", "by-tag", "denied", "system", "unless")
	conditions := conditionsOf(t, r)
	for _, u := range append(users, system) {
		for _, action := range []string{"Encrypt", "Decrypt", "DescribeKey", "ListResourceTags"} {
			var allowed []bool
			for _, context := range []string{apitest.Pay, apitest.Shop} {
				blob := h.Encrypt(t, key, "x", "EncryptionContext", context)
				p := params{"KeyId": key, "Plaintext": "AA==", "CiphertextBlob": blob, "EncryptionContext": context}
				allowed = append(allowed, u.Call(t, action, p).Code == "")
			}
			condition, listed := conditions[u.User+" kms:"+action]
			conditional := allowed[0] != allowed[1]
			if listed != slices.Contains(allowed, true) || conditional != strings.Contains(condition, "Context:app") ||
				conditional != (condition != "") {
				t.Errorf("%s, %s: listed %v with condition %q, but allowed %v",
					u.User, action, listed, condition, allowed)
			}
		}
	}
}

// ListKeyUsers includes inactive users, and truncates its list at MaxItems. If the caller may not read a user's policy,
// the response omits that user, and lists the missing permission under "Withheld".
func TestListKeyUsersLimitsAndHiddenPolicies(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	question := params{"KeyId": h.NewKey(t)}
	h.UserNamed(t, "ann").May(t, apitest.Allow("kms:Encrypt", "*", apitest.ForApp("confidential")))
	bob := h.UserNamed(t, "bob")
	bob.May(t, apitest.Allow("kms:GetKeyPolicy kms:ListResourceTags ram:*", "*"),
		apitest.Deny("ram:GetPolicy", apitest.RAMARN+"policy/ann"))
	h.OK(t, "RestrictUser", params{"UserName": "ann", "Status": "Inactive"})
	for maxItems, want := range map[string][]string{
		"1": {"Inactive"}, "2": {"Inactive", "Active"}, "1000": {"Inactive", "Active"},
	} {
		r := h.OK(t, "ListKeyUsers", apitest.With(question, "MaxItems", maxItems))
		apitest.WantTexts(t, r, "Users.User[].Status", want...)
		if r.Number("TotalCount") != 2 || r.Body["IsTruncated"] != (maxItems == "1") {
			t.Errorf("MaxItems %s: got %s; want TotalCount 2, and IsTruncated only for MaxItems 1", maxItems, r.Raw)
		}
	}
	h.Fails(t, protocol.CodeInvalidParameter, "ListKeyUsers", apitest.With(question, "MaxItems", "1001"))

	r := bob.OK(t, "ListKeyUsers", question)
	apitest.WantTexts(t, r, "Users.User[].UserName", "bob")
	apitest.WantTexts(t, r, "TotalCount", "1")
	apitest.WantTexts(t, r, "Withheld.Permission[]", "ram:GetPolicy")
}

// Who may use a key can depend on its tags, so ListKeyUsers needs kms:ListResourceTags. It also omits each user whose
// attached policies the caller may not list.
func TestListKeyUsersRevealsNeitherAttachmentsNorTags(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := namedKey(t, h, "pay", "pay")
	question := params{"KeyId": "alias/pay"}
	h.UserNamed(t, "ann").May(t, apitest.Allow("kms:Decrypt", "*", apitest.When("StringEquals", "kms:tag/team", "pay")))
	bob := h.UserNamed(t, "bob")
	bob.May(t, apitest.Allow("kms:GetKeyPolicy ram:*", "*"))
	r := bob.Fails(t, apitest.Forbidden, "ListKeyUsers", question)
	if !strings.Contains(r.Message(), "kms:ListResourceTags") || strings.Contains(r.Raw, key) {
		t.Errorf("the denial lacks the permission, or reveals the key behind the alias: %s", r.Raw)
	}

	// Bob may neither list the policies attached to ann, nor read the policy that she has. The response's field
	// Withheld lists the permissions that he lacks. It must name only ram:ListPoliciesForUser, because naming
	// ram:GetPolicy would reveal that the unreadable policy is attached to some user.
	bob.May(t, apitest.Allow("kms:GetKeyPolicy kms:ListResourceTags ram:*", "*"),
		apitest.Deny("ram:ListPoliciesForUser", apitest.RAMARN+"user/ann"), apitest.Deny("ram:GetPolicy",
			apitest.RAMARN+"policy/ann"))
	r = bob.OK(t, "ListKeyUsers", question)
	apitest.WantTexts(t, r, "Users.User[].UserName", "bob")
	apitest.WantTexts(t, r, "TotalCount", "1")
	apitest.WantTexts(t, r, "Withheld.Permission[]", "ram:ListPoliciesForUser")
}
