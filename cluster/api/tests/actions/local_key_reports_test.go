package actions_test

import (
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api/tests/apitest"
)

// A local key is not replicated to the paired region. A user who was created in that other region may use the key only
// if a policy names it explicitly. A wildcard is not enough. The reports of ListKeyUsers, DescribeKeyUse, CheckPolicy
// and ExplainRefusal must all agree with the results of real calls.
func TestReportsOnALocalKeyAgreeWithRealCalls(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	home := f.Lost
	here := f.Partner

	// The users "named" and "wildcard" are created in region a, and the user "own" in region b. Only region b has the
	// local key.
	users := map[string]*apitest.Harness{}
	for name, resource := range map[string]string{"named": home.ARN("key/" + f.Local), "wildcard": "*"} {
		created := home.UserNamed(t, name)
		created.May(t, apitest.Allow("kms:Encrypt", resource))
		replicated := here.Root()
		replicated.User = name
		replicated.AccessKey = created.AccessKey
		replicated.Secret = created.Secret
		users[name] = replicated
	}
	users["own"] = here.UserNamed(t, "own")
	users["own"].May(t, apitest.Allow("kms:Encrypt", "*"))
	f.Settle(t)

	// The map lists the users who may encrypt with the local key, and those who may encrypt with a replicated key.
	for key, want := range map[string][]string{f.Local: {"named", "own"}, f.Paired: {"own", "wildcard"}} {
		p := params{"KeyId": key}
		apitest.WantTexts(t, here.OK(t, "ListKeyUsers", p), "Users.User[].UserName", want...)
		apitest.WantTexts(t, here.OK(t, "DescribeKeyUse", apitest.With(p, "WithPolicies", "true")),
			"Policies.Policy[].PolicyName", want...)
		for name, u := range users {
			isAllowed := u.Call(t, "Encrypt", apitest.With(p, "Plaintext", "AA==")).Code == ""
			check := here.OK(t, "CheckPolicy", u.Named("Change", "Detach"))
			if isAllowed != slices.Contains(want, name) || isAllowed != strings.Contains(check.Raw, key) {
				t.Errorf("%s on %s: allowed is %t, the users are %v, and a detachment changes %s",
					name, key, isAllowed, want, check.Raw)
			}
		}
	}

	denial := users["wildcard"].Fails(t, apitest.Forbidden, "Encrypt", params{"KeyId": f.Local, "Plaintext": "AA=="})
	apitest.WantTexts(t, here.Explain(t, denial), "Permission.Mismatches.Mismatch[]", "LocalKey")
}
