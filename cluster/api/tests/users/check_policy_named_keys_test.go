package users_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/store/storetest/tier"
)

// randomKeyStatements returns up to three statements that name only keys, by ids in various forms.
func randomKeyStatements(random *rand.Rand, keys []string) (statements []string) {
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	for range 1 + random.IntN(3) {
		var resources []string
		for range 1 + random.IntN(9) {
			id := pick(keys...)
			resources = append(resources,
				pick(apitest.KMSARN, apitest.KMSARN, "acs:kms:*:*:", "*:", "acs:kms:cn-other:*:")+"key/"+
					pick(id, id, id, id, id, strings.ToUpper(id), "11111111-2222-4333-8444-555555555555", "key-hzz1"))
		}
		effect := []func(string, string, ...string) string{apitest.Allow, apitest.Allow, apitest.Deny}[random.IntN(3)]
		conditions := [][]string{
			nil, nil, {apitest.When("StringEquals", "kms:tag/team", "t0")}, {apitest.When("Bool", "acs:SecureTransport",
				"true")},
		}
		statements = append(statements, effect(pick("kms:Encrypt", "kms:Encrypt kms:Decrypt", "kms:*"),
			strings.Join(resources, " "), conditions[random.IntN(len(conditions))]...))
	}
	return statements
}

// Each random change is checked twice. The second time, it also has a statement that matches nothing but forces a scan.
func TestCheckPolicyOfNamedKeysEqualsTheScan(t *testing.T) {
	tier.Slow(t)
	h := apitest.NewHarness(t, api.Limits{})
	random := rand.New(rand.NewPCG(1, 2))
	users := []*apitest.Harness{h.UserNamed(t, "ann"), h.UserNamed(t, "bob")}
	users[0].May(t, apitest.Allow("kms:Encrypt", "*", apitest.When("StringEquals", "kms:tag/team", "t1")))
	users[1].May(t, apitest.Allow("kms:GenerateDataKey", "*"))
	var keys []string
	for i := range 15 {
		if i%3 == 0 { // keys of the same time are ordered by id
			h.Clock.Advance(time.Second)
		}
		tags := fmt.Sprintf(`[{"TagKey":"team","TagValue":"t%d"}]`, i%2)
		key := h.OK(t, "CreateKey", params{"Tags": tags}).Text("KeyMetadata.KeyId")
		keys = append(keys, key)
		h.OK(t, "CreateAlias", params{"KeyId": key, "AliasName": fmt.Sprint("alias/key/", key)})
		users[1].OK(t, "GenerateDataKey", params{"KeyId": key})
	}
	h.SetKeyPolicy(t, keys[0], apitest.Deny("kms:Encrypt", "*", apitest.Whom("*")))
	h.SetKeyPolicy(t, keys[1], apitest.Allow("kms:Decrypt", "*", apitest.Whom("user/ann")))
	h.OK(t, "CreatePolicy", params{"PolicyName": "p", "PolicyDocument": apitest.Document(apitest.Allow("kms:Sign", "*"))})
	attachment := func(user string) params { return params{"PolicyName": "p", "PolicyType": "Custom", "UserName": user} }
	h.OK(t, "AttachPolicyToUser", attachment("bob"))
	put := func(statements ...string) {
		h.OK(t, "CreatePolicyVersion", params{
			"PolicyName": "p", "PolicyDocument": apitest.Document(statements...), "SetAsDefault": "true",
			"RotateStrategy": apitest.RotateOldest,
		})
	}
	requestID := regexp.MustCompile(`"RequestId":"[^"]*"`)
	check := func(p params) (string, int) {
		r, views := h.CountViews(t, "CheckPolicy", apitest.With(p, "WithUses", "true"))
		return requestID.ReplaceAllString(r.Raw, ""), views
	}
	compare := func(p params, forceScan func()) {
		t.Helper()
		got, views := check(p)
		forceScan()
		want, scanViews := check(p)
		if got != want {
			t.Fatalf("%v gives\n%s\nbut the scan gives\n%s", p, got, want)
		}
		if views >= scanViews {
			t.Fatalf("%v takes %d views, want fewer than the scan's %d", p, views, scanViews)
		}
	}
	noMatch := apitest.Allow("kms:Encrypt", "acs:kms:nowhere:*:key/*")
	kept := apitest.Allow("kms:Decrypt", "*", apitest.When("StringEquals", "kms:tag/team", "t1"))
	for range 40 {
		old := randomKeyStatements(random, keys)
		for change, user := range map[string]string{"Attach": "ann", "Detach": "bob"} {
			put(old...)
			compare(apitest.With(attachment(user), "Change", change), func() { put(append(old, noMatch)...) })
		}
		put(append(old, kept)...)
		next := append(randomKeyStatements(random, keys), kept, old[0])
		p := params{"Change": "PolicyVersion", "PolicyName": "p", "PolicyDocument": apitest.Document(next...)}
		compare(p, func() { p["PolicyDocument"] = apitest.Document(append(next, noMatch)...) })
	}
}

func TestCheckPolicyScansUnlessStatementsNameOnlyKeyIDs(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	a := h.KeyCalled(t, "alias/a")
	h.KeyCalled(t, "alias/b", "alias/key/"+a)
	kept := apitest.Allow("kms:Decrypt", "*")
	h.UserNamed(t, "ann").May(t, kept)
	notA := strings.Replace(apitest.Allow("kms:Encrypt", apitest.KMSARN+"key/"+a), "Resource", "NotResource", 1)
	for statement, want := range map[string]string{
		notA: "ann kms:Encrypt alias/b,key/*: never > always",
		apitest.Allow("kms:Encrypt", apitest.KMSARN+"key/"+a[:35]+"?"): "ann kms:Encrypt alias/a: never > always",
		apitest.Allow("kms:Encrypt", apitest.KMSARN+"key/"+a+"*"):      "ann kms:Encrypt alias/a: never > always",
		apitest.Allow("kms:Encrypt", "*"+a):                            "ann kms:Encrypt alias/a: never > always",
	} {
		p := params{"Change": "PolicyVersion", "PolicyName": "ann", "PolicyDocument": apitest.Document(kept, statement)}
		wantDifferences(t, h, p, want)
	}
}
