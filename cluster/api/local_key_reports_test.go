package api

import (
	"slices"
	"strings"
	"testing"
)

// A wildcard of a user from the partner reaches no local key. Each report on who may use a key must say the same.
func TestReportsOnALocalKeyAgreeWithRealCalls(t *testing.T) {
	f := newFailoverFixture(t)
	home := f.lost
	here := f.partner
	users := map[string]*harness{}
	for name, resource := range map[string]string{"named": home.arn("key/" + f.local), "wildcard": "*"} {
		created := home.userNamed(t, name)
		created.may(t, allow("kms:Encrypt", resource))
		followed := here.root()
		followed.user = name
		followed.accessKey = created.accessKey
		followed.secret = created.secret
		users[name] = followed
	}
	users["own"] = here.userNamed(t, "own")
	users["own"].may(t, allow("kms:Encrypt", "*"))
	f.settle(t)

	for key, want := range map[string][]string{f.local: {"named", "own"}, f.paired: {"own", "wildcard"}} {
		p := params{"KeyId": key}
		wantTexts(t, here.ok(t, "ListKeyUsers", p), "Users.User[].UserName", want...)
		wantTexts(t, here.ok(t, "DescribeKeyUse", with(p, "WithPolicies", "true")), "Policies.Policy[].PolicyName", want...)
		for name, u := range users {
			isAllowed := u.call(t, "Encrypt", with(p, "Plaintext", "AA==")).code == ""
			check := here.ok(t, "CheckPolicy", u.named("Change", "Detach"))
			if isAllowed != slices.Contains(want, name) || isAllowed != strings.Contains(check.raw, key) {
				t.Errorf("%s on %s: allowed is %t, the users are %v, and a detachment changes %s",
					name, key, isAllowed, want, check.raw)
			}
		}
	}

	denial := users["wildcard"].fails(t, forbidden, "Encrypt", params{"KeyId": f.local, "Plaintext": "AA=="})
	wantTexts(t, here.explain(t, denial), "Permission.Mismatches.Mismatch[]", "LocalKey")
}
