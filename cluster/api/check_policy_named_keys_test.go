package api

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"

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
				pick(kmsARN, kmsARN, "acs:kms:*:*:", "*:", "acs:kms:cn-other:*:")+"key/"+
					pick(id, id, id, id, id, strings.ToUpper(id), "11111111-2222-4333-8444-555555555555", "key-hzz1"))
		}
		effect := []func(string, string, ...string) string{allow, allow, deny}[random.IntN(3)]
		conditions := [][]string{
			nil, nil, {when("StringEquals", "kms:tag/team", "t0")}, {when("Bool", "acs:SecureTransport", "true")},
		}
		statements = append(statements, effect(pick("kms:Encrypt", "kms:Encrypt kms:Decrypt", "kms:*"),
			strings.Join(resources, " "), conditions[random.IntN(len(conditions))]...))
	}
	return statements
}

// Each random change is checked twice. The second time, it also has a statement that matches nothing but forces a scan.
func TestCheckPolicyOfNamedKeysEqualsTheScan(t *testing.T) {
	tier.Slow(t)
	h := newHarness(t, Limits{})
	random := rand.New(rand.NewPCG(1, 2))
	users := []*harness{h.userNamed(t, "ann"), h.userNamed(t, "bob")}
	users[0].may(t, allow("kms:Encrypt", "*", when("StringEquals", "kms:tag/team", "t1")))
	users[1].may(t, allow("kms:GenerateDataKey", "*"))
	var keys []string
	for i := range 15 {
		if i%3 == 0 { // keys of the same time are ordered by id
			h.clock.advance(time.Second)
		}
		tags := fmt.Sprintf(`[{"TagKey":"team","TagValue":"t%d"}]`, i%2)
		key := h.ok(t, "CreateKey", params{"Tags": tags}).text("KeyMetadata.KeyId")
		keys = append(keys, key)
		h.ok(t, "CreateAlias", params{"KeyId": key, "AliasName": fmt.Sprint("alias/key/", key)})
		users[1].ok(t, "GenerateDataKey", params{"KeyId": key})
	}
	h.setKeyPolicy(t, keys[0], deny("kms:Encrypt", "*", whom("*")))
	h.setKeyPolicy(t, keys[1], allow("kms:Decrypt", "*", whom("user/ann")))
	h.ok(t, "CreatePolicy", params{"PolicyName": "p", "PolicyDocument": document(allow("kms:Sign", "*"))})
	attachment := func(user string) params { return params{"PolicyName": "p", "PolicyType": "Custom", "UserName": user} }
	h.ok(t, "AttachPolicyToUser", attachment("bob"))
	put := func(statements ...string) {
		h.ok(t, "CreatePolicyVersion", params{
			"PolicyName": "p", "PolicyDocument": document(statements...), "SetAsDefault": "true",
			"RotateStrategy": rotateOldest,
		})
	}
	requestID := regexp.MustCompile(`"RequestId":"[^"]*"`)
	check := func(p params) (string, int) {
		r, views := h.countViews(t, "CheckPolicy", with(p, "WithUses", "true"))
		return requestID.ReplaceAllString(r.raw, ""), views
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
	noMatch := allow("kms:Encrypt", "acs:kms:nowhere:*:key/*")
	kept := allow("kms:Decrypt", "*", when("StringEquals", "kms:tag/team", "t1"))
	for range 40 {
		old := randomKeyStatements(random, keys)
		for change, user := range map[string]string{"Attach": "ann", "Detach": "bob"} {
			put(old...)
			compare(with(attachment(user), "Change", change), func() { put(append(old, noMatch)...) })
		}
		put(append(old, kept)...)
		next := append(randomKeyStatements(random, keys), kept, old[0])
		p := params{"Change": "PolicyVersion", "PolicyName": "p", "PolicyDocument": document(next...)}
		compare(p, func() { p["PolicyDocument"] = document(append(next, noMatch)...) })
	}
}

func TestCheckPolicyScansUnlessStatementsNameOnlyKeyIDs(t *testing.T) {
	h := newHarness(t, Limits{})
	a := h.keyCalled(t, "alias/a")
	h.keyCalled(t, "alias/b", "alias/key/"+a)
	kept := allow("kms:Decrypt", "*")
	h.userNamed(t, "ann").may(t, kept)
	notA := strings.Replace(allow("kms:Encrypt", kmsARN+"key/"+a), "Resource", "NotResource", 1)
	for statement, want := range map[string]string{
		notA: "ann kms:Encrypt alias/b,key/*: never > always",
		allow("kms:Encrypt", kmsARN+"key/"+a[:35]+"?"): "ann kms:Encrypt alias/a: never > always",
		allow("kms:Encrypt", kmsARN+"key/"+a+"*"):      "ann kms:Encrypt alias/a: never > always",
		allow("kms:Encrypt", "*"+a):                    "ann kms:Encrypt alias/a: never > always",
	} {
		p := params{"Change": "PolicyVersion", "PolicyName": "ann", "PolicyDocument": document(kept, statement)}
		h.wantDifferences(t, p, want)
	}
}
