package policycatalog

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/crypto"
	"meridian/store/policy"
	"meridian/store/storetest/tier"
)

const (
	lintKey      = "0a0a0a0a-1111-4222-8333-444444444444"
	lintOtherKey = "0b0b0b0b-1111-4222-8333-444444444444" // a key that does not exist in the region
	lintARN      = "acs:kms:cn-a:123:"
)

var lintNow = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

func lintCatalog() *policy.Catalog {
	c := PolicyCatalog()
	c.Region = "cn-a"
	c.Account = "123"
	c.Now = lintNow
	c.KeyExists = func(id string) bool { return id == lintKey }
	c.KeyOfAlias = func(alias string) string {
		return map[string]string{"alias/pay": lintKey, "alias/hr": lintOtherKey}[alias]
	}
	c.UserExists = func(name string) bool { return name == "app" }
	return &c
}

// lint returns the linter's findings for one statement, in which single quotes stand for double quotes. A statement
// with a Principal is linted as a key policy, and any other as a user's policy.
func lint(t *testing.T, statement string) []policy.Finding {
	t.Helper()
	document := strings.ReplaceAll(`{'Version':'1','Statement':[{`+statement+`}]}`, "'", `"`)
	if strings.Contains(statement, "Principal") {
		p, err := ParseKeyPolicy(document)
		if err != nil {
			t.Fatalf("%s: %v", statement, err)
		}
		return lintCatalog().LintKeyPolicy(p, lintKey)
	}
	p, err := ParsePolicy("p", document)
	if err != nil {
		t.Fatalf("%s: %v", statement, err)
	}
	return lintCatalog().Lint(p)
}

// Each statement parses, but most cannot work as their author meant. The linter's finding must contain the given text.
// An empty text means that there must be no finding.
func TestLinterNamesTheCorrection(t *testing.T) {
	deny := func(action, resource string) string {
		return `'Effect':'Deny','Action':'` + action + `','Resource':'` + resource + `'`
	}
	denyIf := func(action, condition string) string { return deny(action, "*") + `,'Condition':` + condition }
	allowTo := func(principal string) string {
		return `'Effect':'Allow','Action':'kms:Decrypt','Resource':'*','Principal':{'RAM':'` + principal + `'}`
	}
	for statement, want := range map[string]string{
		deny("kms:Decrypt", lintARN+"alias/pay"):                                             "authorized on the key that the alias points to; write " + lintARN + "key/KEYID",
		deny("kms:ReEncrypt", "*"):                                                           "write kms:ReEncryptFrom and kms:ReEncryptTo",
		deny("kms:DeleteKey", "*"):                                                           "write kms:ScheduleKeyDeletion",
		deny("kms:Decrpyt", "*"):                                                             "write kms:Decrypt",
		deny("kmz:Decrypt", "*"):                                                             "write kms:Decrypt",
		deny("ksm:*", "*"):                                                                   "there is no such permission",
		deny("kms:*", "acs:KMS:*:*:key/*"):                                                   "authorized on",
		deny("kms:*", "acs:oss:*:*:bucket"):                                                  "authorized on",
		deny("*", "acs:ksm:*:*:key/*"):                                                       "authorized on",
		deny("*", "acs:cms:*:*:alarm/*"):                                                     "",
		denyIf("kms:Decrypt", `{'StringEquals':{'kms:tag/team':'${team}'}}`):                 "replace the placeholder",
		deny("kms:CreateGrant", "*"):                                                         "Meridian lacks this action",
		deny("kms:Frobnicate", "*"):                                                          "there is no such permission",
		deny("kms:DescribeRegions", "*"):                                                     "every caller may use it",
		deny("kms:Decrypt", "acs:kms:cn-b:123:key/*"):                                        "this region is cn-a",
		deny("kms:Decrypt", "acs:kms:*:456:key/*"):                                           "this account is 123",
		deny("kms:Decrypt", "acs:kms:${region}:*:key/*"):                                     "replace the placeholder",
		deny("kms:Decrypt", lintARN+"key/"+lintKey+" "):                                      "remove the spaces",
		deny("kms:Decrypt", lintARN+"key/"+lintOtherKey):                                     "this region has no such key",
		deny("kms:ListKeys", lintARN+"key/"+lintKey):                                         "authorized on",
		denyIf("kms:Decrypt", `{'Bool':{'acs:MFAPresent':true}}`):                            "is never true",
		denyIf("kms:Decrypt", `{'Bool':{'acs:MFAPresent':false}}`):                           "is always true",
		denyIf("kms:Decrypt", `{'StringNotEquals':{'acs:SourceVpc':'v'}}`):                   "is always true",
		denyIf("kms:Decrypt", `{'DateLessThan':{'acs:CurrentTime':'2026-01-01T00:00:00Z'}}`): "its time has passed",
		denyIf("kms:DisableKey", `{'StringEquals':{'kms:EncryptionContext:app':'pay'}}`):     "its requests have no kms:EncryptionContext:app",
		allowTo("acs:ram::456:user/app"):                                                     "cannot exist here",
		allowTo("acs:ram::123:role/app"):                                                     "cannot exist here",
		allowTo("acs:ram::123:user/gone"):                                                    "is not an existing user",

		deny("kms:Decrypt", lintARN+"key/"+lintKey):  "",
		deny("KMS:decrypt", "acs:kms:*"):             "",
		deny("kms:DeleteAlias", lintARN+"alias/pay"): "",
		deny("kms:GetSecretValue", "*"):              "",
		allowTo("acs:ram::123:user/app"):             "",
		deny("oss:GetObject", "acs:oss:*:*:bucket/*") + `,'Condition':{'StringLike':{'oss:Prefix':'a'}}`: "",
	} {
		got := lint(t, statement)
		if (len(got) == 0) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s:\ngot %v\nwant %q", statement, got, want)
		}
	}
}

// An alias withholds no cryptographic action, so it is a fault unless its own key stands beside it.
func TestLinterAcceptsAnAliasOnlyBesideItsKey(t *testing.T) {
	for _, c := range []struct {
		key, alias string
		isFault    bool
	}{
		{lintKey, lintARN + "alias/pay", false},
		{lintKey, "acs:kms:*:*:alias/pay", false},
		{lintOtherKey, lintARN + "alias/gone", false}, // both were deleted
		{lintKey, lintARN + "alias/hr", true},
		{lintKey, lintARN + "alias/gone", true},
		{lintKey, lintARN + "alias/pay*", true},
		{lintKey, "acs:kms:cn-b:123:alias/pay", true},
		{lintOtherKey, lintARN + "alias/pay", true},
	} {
		for _, form := range []string{`'Effect':'Deny','Resource'`, `'Effect':'Allow','NotResource'`} {
			for _, actions := range []string{
				`'kms:*'`, `'kms:Decrypt'`,
				`['kms:Decapsulate','kms:*Alias']`, `['kms:DeriveSharedSecret','kms:*Alias']`,
			} {
				statement := fmt.Sprintf(`%s:['%skey/%s','%s'],'Action':%s`, form, lintARN, c.key, c.alias, actions)
				isFault := slices.ContainsFunc(lint(t, statement), func(f policy.Finding) bool {
					return f.Weakens && !f.IsMissingKey
				})
				if isFault != c.isFault {
					t.Errorf("%s: has a fault: %t, want %t", statement, isFault, c.isFault)
				}
			}
		}
	}
}

// The linter warns of a condition that tests for a tag name or value that no tag can have. Each case gives a part of
// the expected warning, or "" if there must be none.
func TestLinterReportsImpossibleTags(t *testing.T) {
	for _, tc := range []struct{ operator, key, values, want string }{
		{"StringEquals", "team", `'Card\u00a0Payments'`, `character U+00A0 in "Card\u00a0Payments"`},
		{"StringNotEquals", "team", `['pay','a,b']`, "character U+002C ','"},
		{"ForAllValues:StringEquals", "team", `'pay\u200b'`, "character U+200B"},
		{"StringEquals", "team", `'pay*'`, "wildcards only under StringLike"},
		{"StringEqualsIgnoreCase", "team", `'pa?'`, "character U+003F '?'"},
		{"StringLike", "team", `'pay*!'`, "character U+0021 '!'"},
		{"StringLike", "te*", `'pay'`, "names a key that no tag can have: replace the character U+002A"},
		{"NumericEquals", `cost\u00a0center`, `1`, "names a key that no tag can have: replace the character U+00A0"},
		{"StringEquals", "acs:team", `'pay'`, "the prefix acs: is reserved"},
		{"StringEquals", strings.Repeat("k", 129), `'pay'`, "shorten it to 128 characters"},
		{"StringEquals", "team", `'` + strings.Repeat("v", 257) + `'`, "shorten it to 256 characters"},
		{"StringLike", strings.Repeat("k", 128), `'` + strings.Repeat("v", 256) + `*'`, ""},
		{"ForAnyValue:StringNotLike", "team", `'p?y*'`, ""},
		{"StringEquals", "部门", `['Card Payments','','é/\\_-.+=:@9']`, ""},
	} {
		condition := fmt.Sprintf(`{'%s':{'kms:tag/%s':%s}}`, tc.operator, tc.key, tc.values)
		got := lint(t, `'Effect':'Deny','Action':'kms:Encrypt','Resource':'*','Condition':`+condition)
		if (len(got) == 0) != (tc.want == "") || !strings.Contains(fmt.Sprint(got), tc.want) {
			t.Errorf("%s:\ngot %v\nwant %q", condition, got, tc.want)
		}
	}
}

func TestSystemPoliciesHaveNoFindings(t *testing.T) {
	for _, system := range SystemPolicies {
		p, err := ParsePolicy(system.Name, system.Default().Document)
		if err != nil {
			t.Fatal(err)
		}
		if findings := lintCatalog().Lint(p); len(findings) > 0 {
			t.Errorf("%s: Lint returned %v; want none", system.Name, findings)
		}
	}
}

// possibleRequests returns requests for every permission of the action table.
func possibleRequests(t *testing.T) (all []policy.Request) {
	context, err := crypto.NewContext([]crypto.Pair{{Name: "app", Value: "pay"}})
	if err != nil {
		t.Fatal(err)
	}
	fill := strings.NewReplacer("REGION", "cn-a", "ACCOUNT", "123", "KEYID", lintKey, "USERNAME", "app", "POLICYNAME", "p", "NAME", "pay")
	for _, p := range lintCatalog().Permissions {
		r := policy.Request{Action: p.Action, Resource: fill.Replace(p.Resource), Time: lintNow, Source: "10.0.0.1:1"}
		all = append(all, r)
		if strings.Contains(r.Resource, ":key/") {
			r.Tags = map[string]string{"team": "pay"}
		}
		if p.HasContext {
			r.Context = context
		}
		all = append(all, r)
	}
	return all
}

// mutate randomly edits a real action or resource, so that it may no longer match.
func mutate(random *rand.Rand, text string) string {
	for range random.IntN(3) {
		const prefix = len("acs:") // the prefix is never edited, or the policy would not parse
		if len(text) <= prefix {
			break
		}
		from := prefix + random.IntN(len(text)-prefix)
		to := from + random.IntN(min(len(text)-from, 1+random.IntN(30))+1)
		text = text[:from] + []string{"*", "*", "*", "?", "", "x"}[random.IntN(6)] + text[to:]
	}
	return text
}

// The linter must agree with the evaluator on random policies. If it flags an action or resource as never matching, a
// statement with only that entry must allow no request.
func TestLinterFlagsNothingThatCanMatch(t *testing.T) {
	tier.Slow(t)
	requests := possibleRequests(t)
	conditions := []string{
		`{}`, `{}`, `{}`, `{"StringEquals":{"kms:tag/team":"pay"}}`, `{"StringNotEquals":{"kms:EncryptionContext:app":"x"}}`,
		`{"StringEquals":{"kms:EncryptionContext:app":"pay"}}`, `{"ForAllValues:StringEquals":{"kms:EncryptionContextKeys":"app"}}`,
		`{"ForAnyValue:StringEquals":{"kms:EncryptionContextKeys":"app"}}`, `{"Bool":{"acs:MFAPresent":true}}`,
		`{"DateLessThanEquals":{"acs:CurrentTime":"2027-01-01T00:00:00Z"}}`, `{"DateLessThan":{"acs:CurrentTime":"2026-01-01T00:00:00Z"}}`,
	}
	random := rand.New(rand.NewPCG(31, 1))
	flagged, matching := 0, 0
	for range 1500 {
		var actions, resources []string
		for range 1 + random.IntN(2) {
			r := requests[random.IntN(len(requests))]
			actions = append(actions, mutate(random, r.Action))
			if random.IntN(4) == 0 {
				r = requests[random.IntN(len(requests))]
			}
			resources = append(resources, mutate(random, r.Resource))
		}
		resourceElement := []string{"Resource", "Resource", "NotResource"}[random.IntN(3)]
		condition := json.RawMessage(conditions[random.IntN(len(conditions))])
		parse := func(actions, resources []string) *policy.Policy {
			statement := map[string]any{"Effect": "Allow", "Action": actions, resourceElement: resources, "Condition": condition}
			document, _ := json.Marshal(map[string]any{"Version": "1", "Statement": []any{statement}})
			p, _ := ParsePolicy("p", string(document))
			return p
		}
		matches := func(p *policy.Policy) bool {
			return slices.ContainsFunc(requests, func(r policy.Request) bool { return policy.Allowed(&r, []*policy.Policy{p}, nil) })
		}
		whole := parse(actions, resources)
		if whole == nil {
			continue
		}
		if matches(whole) {
			matching++
		}
		for _, f := range lintCatalog().Lint(whole) {
			part := whole
			switch {
			case f.Element == "Action":
				part = parse([]string{f.Value}, resources)
			case f.Element == "Resource":
				part = parse(actions, []string{f.Value})
			case f.Element == "NotResource", strings.HasPrefix(f.Problem, "always"):
				continue
			}
			flagged++
			if matches(part) {
				t.Errorf("%s\nmatches a request, but has the finding: %s", whole.Statements[0].Text, f)
			}
		}
	}
	if flagged < 300 || matching < 300 {
		t.Errorf("only %d findings and %d matching statements: the generator no longer tests both sides", flagged, matching)
	}
}
