package api

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
)

// conditionsOf parses a response of ListKeyUsers. It maps "USER ACTION" to the condition under which that user may call
// that action.
func conditionsOf(t *testing.T, r reply) map[string]string {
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
	if err := json.Unmarshal([]byte(r.raw), &response); err != nil {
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
	h := newHarness(t, Limits{})
	key := h.namedKey(t, "pay", "pay")
	team := func(name string) string { return when("StringEquals", "kms:tag/team", name) }
	var users []*harness
	for name, statements := range map[string][]string{
		"all":           {allow("kms:*", "*")},
		"by-context":    {allow("kms:Encrypt", "*", forApp("pay"))},
		"by-key-policy": nil,
		"by-tag":        {allow("kms:Decrypt", "*", team("pay"))},
		"denied":        {allow("kms:*", "*"), deny("kms:Decrypt", kmsARN+"key/"+key)},
		"denied-by-key": {allow("kms:*", "*")},
		"nothing":       nil,
		"other-key":     {allow("kms:*", kmsARN+"key/"+absentKey)},
		"other-tag":     {allow("kms:*", "*", team("shop"))},
		"unless":        {allow("kms:Encrypt", "*"), deny("kms:Encrypt", "*", forApp("shop"))},
	} {
		u := h.userNamed(t, name)
		if statements != nil {
			u.may(t, statements...)
		}
		users = append(users, u)
	}
	system := h.userNamed(t, "system")
	h.ok(t, "AttachPolicyToUser", system.named("PolicyName", "AliyunKMSCryptoUserAccess", "PolicyType", "System"))
	h.setKeyPolicy(t, key,
		allow("kms:Encrypt", "*", whom("user/by-key-policy")), deny("kms:*", "*", whom("user/denied-by-key")))

	r := h.ok(t, "ListKeyUsers", params{"KeyId": "alias/pay"})
	wantTexts(t, r, "KeyId", key)
	wantTexts(t, r, "Users.User[].UserName",
		"all", "by-context", "by-key-policy", "by-tag", "denied", "system", "unless")
	conditions := conditionsOf(t, r)
	for _, u := range append(users, system) {
		for _, action := range []string{"Encrypt", "Decrypt", "DescribeKey", "ListResourceTags"} {
			var allowed []bool
			for _, context := range []string{pay, shop} {
				blob := h.encrypt(t, key, "x", "EncryptionContext", context)
				p := params{"KeyId": key, "Plaintext": "AA==", "CiphertextBlob": blob, "EncryptionContext": context}
				allowed = append(allowed, u.call(t, action, p).code == "")
			}
			condition, listed := conditions[u.user+" kms:"+action]
			conditional := allowed[0] != allowed[1]
			if listed != slices.Contains(allowed, true) || conditional != strings.Contains(condition, "Context:app") ||
				conditional != (condition != "") {
				t.Errorf("%s, %s: listed %v with condition %q, but allowed %v",
					u.user, action, listed, condition, allowed)
			}
		}
	}
}

// ListKeyUsers includes inactive users, and truncates its list at MaxItems. If the caller may not read a user's policy,
// the response omits that user, and lists the missing permission under "Withheld".
func TestListKeyUsersLimitsAndHiddenPolicies(t *testing.T) {
	h := newHarness(t, Limits{})
	question := params{"KeyId": h.newKey(t)}
	h.userNamed(t, "ann").may(t, allow("kms:Encrypt", "*", forApp("confidential")))
	bob := h.userNamed(t, "bob")
	bob.may(t, allow("kms:GetKeyPolicy kms:ListResourceTags ram:*", "*"), deny("ram:GetPolicy", ramARN+"policy/ann"))
	h.ok(t, "RestrictUser", params{"UserName": "ann", "Status": "Inactive"})
	for maxItems, want := range map[string][]string{
		"1": {"Inactive"}, "2": {"Inactive", "Active"}, "1000": {"Inactive", "Active"},
	} {
		r := h.ok(t, "ListKeyUsers", with(question, "MaxItems", maxItems))
		wantTexts(t, r, "Users.User[].Status", want...)
		if r.number("TotalCount") != 2 || r.body["IsTruncated"] != (maxItems == "1") {
			t.Errorf("MaxItems %s: got %s; want TotalCount 2, and IsTruncated only for MaxItems 1", maxItems, r.raw)
		}
	}
	h.fails(t, protocol.CodeInvalidParameter, "ListKeyUsers", with(question, "MaxItems", "1001"))

	r := bob.ok(t, "ListKeyUsers", question)
	wantTexts(t, r, "Users.User[].UserName", "bob")
	wantTexts(t, r, "TotalCount", "1")
	wantTexts(t, r, "Withheld.Permission[]", "ram:GetPolicy")
}

// Who may use a key can depend on its tags, so ListKeyUsers needs kms:ListResourceTags. It also omits each user whose
// attached policies the caller may not list.
func TestListKeyUsersRevealsNeitherAttachmentsNorTags(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.namedKey(t, "pay", "pay")
	question := params{"KeyId": "alias/pay"}
	h.userNamed(t, "ann").may(t, allow("kms:Decrypt", "*", when("StringEquals", "kms:tag/team", "pay")))
	bob := h.userNamed(t, "bob")
	bob.may(t, allow("kms:GetKeyPolicy ram:*", "*"))
	r := bob.fails(t, forbidden, "ListKeyUsers", question)
	if !strings.Contains(r.message(), "kms:ListResourceTags") || strings.Contains(r.raw, key) {
		t.Errorf("the denial lacks the permission, or reveals the key behind the alias: %s", r.raw)
	}

	// Bob may neither list the policies attached to ann, nor read the policy that she has. The response's field
	// Withheld lists the permissions that he lacks. It must name only ram:ListPoliciesForUser, because naming
	// ram:GetPolicy would reveal that the unreadable policy is attached to some user.
	bob.may(t, allow("kms:GetKeyPolicy kms:ListResourceTags ram:*", "*"),
		deny("ram:ListPoliciesForUser", ramARN+"user/ann"), deny("ram:GetPolicy", ramARN+"policy/ann"))
	r = bob.ok(t, "ListKeyUsers", question)
	wantTexts(t, r, "Users.User[].UserName", "bob")
	wantTexts(t, r, "TotalCount", "1")
	wantTexts(t, r, "Withheld.Permission[]", "ram:ListPoliciesForUser")
}

// ListKeyUsers reserves memory from the caller's quota while it builds its response, and must stop if a reservation
// fails. The test calls the handler directly. Through the server, the request would be rejected for lack of memory even
// if the handler ran to its end.
func TestListKeyUsersStopsWhenTheCallerHasNoMemoryLeft(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	h.newUser(t, allow("kms:Encrypt", "*"))
	list := func(rejection *wire.Error) error {
		c := h.server.service.NewCall(new(wire.Response))
		c.Response.BeginDocument(wire.JSON, "")
		c.Action = entry("ListKeyUsers")
		c.Identity = h.identity
		c.Params = wire.Params{{Name: "KeyId", Value: key}}
		c.ReserveMemory = func(int) *wire.Error { return rejection }
		return c.Action.Handle(t.Context(), c)
	}
	if err := list(nil); err != nil {
		t.Errorf("with enough memory, got the error %v, want none", err)
	}
	throttled := wire.Throttled("no memory is left", time.Second)
	if err := list(throttled); err != throttled {
		t.Errorf("without memory, got the error %v, want %v", err, throttled)
	}
}
