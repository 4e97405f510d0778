package policy

import (
	"slices"
	"testing"
	"time"
)

// lintProblems lints a key policy that has one statement, as of 2027-01-31, and returns the problem of each finding.
// The statement allows every action, and has the given further fields.
func lintProblems(t *testing.T, fields string) (problems []string) {
	t.Helper()
	p, err := ParseKey(document(`'Effect':'Allow','Action':'*',` + fields + forPrincipals(UserARN("1", "ann"))))
	if err != nil {
		t.Fatalf("%s: %v", fields, err)
	}
	catalog := Catalog{
		Permissions: []Permission{{Action: ActionDecrypt, Resource: "acs:kms:REGION:ACCOUNT:key/KEYID"}},
		Now:         time.Date(2027, 1, 31, 0, 0, 0, 0, time.UTC),
	}
	for _, finding := range catalog.LintKeyPolicy(p, "") {
		problems = append(problems, finding.Problem)
	}
	return problems
}

// The linter reports a condition on the current time as expired only if it is well formed and holds only in the past.
func TestLinterReportsOnlyConditionsThatHaveExpired(t *testing.T) {
	const past = `'2020-01-01T00:00:00Z'`
	for _, c := range []struct {
		operator, value string
		want            []string
	}{
		{operator: "DateLessThan", value: past, want: []string{"can no longer be true, because its time has passed"}},
		{operator: "DateLessThan", value: `'2030-01-01T00:00:00Z'`},
		{operator: "DateLessThan", value: `'tomorrow'`},
		{operator: "DateNotEquals", value: past},
		{operator: "DateGreaterThan", value: past},
	} {
		got := lintProblems(t, `'Resource':'*'`+when(c.operator, KeyTime, c.value))
		if !slices.Equal(got, c.want) {
			t.Errorf("%s %s: got the problems %q, want %q", c.operator, c.value, got, c.want)
		}
	}
}

// A policy may also cover other Alibaba Cloud services, such as OSS, so the linter ignores their ARNs. A resource that
// only resembles such an ARN is reported, because it never matches a key.
func TestLinterIgnoresOnlyWellFormedARNsOfOtherServices(t *testing.T) {
	for _, c := range []struct {
		name, resource string
		want           []string
	}{
		{name: "another service", resource: "acs:oss:*:*:bucket"},
		{name: "nothing after the service", resource: "acs:oss", want: []string{neverMatches}},
		{name: "another prefix", resource: "arn:oss:*:*:bucket", want: []string{neverMatches}},
		{name: "wildcard in the service", resource: "acs:os?:*:*:bucket", want: []string{neverMatches}},
	} {
		if got := lintProblems(t, `'Resource':'`+c.resource+`'`); !slices.Equal(got, c.want) {
			t.Errorf("%s: got the problems %q, want %q", c.name, got, c.want)
		}
	}
}

// An exception in an Allow is void if it excludes less than it appears to, and not if it excludes more.
func TestLinterFindsVoidExceptions(t *testing.T) {
	const key = "acs:kms:REGION:ACCOUNT:key/KEYID"
	catalog := Catalog{Permissions: []Permission{
		{Action: ActionDecrypt, Resource: key, IsCrypto: true},
		{Action: "kms:DeleteAlias", Resource: key},
		{Action: "kms:DeleteAlias", Resource: "acs:kms:REGION:ACCOUNT:alias/NAME"},
		{Action: "kms:ListAliases", Resource: "acs:kms:REGION:ACCOUNT:alias"},
	}}
	for fields, want := range map[string]bool{
		`'NotAction':'kms:Decrpyt','Resource':'*'`:                                   true,
		`'Action':'kms:Decrypt','NotResource':'acs:kms:*:*:alias/a'`:                 true,
		`'Action':'kms:*','NotResource':'acs:kms:*:*:alias/a'`:                       true,
		`'Action':'kms:*','NotResource':['acs:kms:*:*:key/0*','*:alias/a']`:          true,
		`'Action':'kms:*','NotResource':'acs:kms:*:*:key/cards'`:                     true,
		`'NotAction':['kms:Decrypt','oss:*'],'Resource':'*'`:                         false,
		`'NotAction':'*','Resource':'*'`:                                             false,
		`'Action':'kms:Decrpyt','NotResource':'acs:kms:*:*:key/0*'`:                  false,
		`'Action':'kms:*Alias','NotResource':'acs:kms:*:*:alias/a'`:                  false,
		`'Action':'kms:*','NotResource':'acs:kms:*:*:alias'`:                         false,
		`'Action':'kms:*','NotResource':['acs:kms:*:*:key/*','acs:kms:*:*:alias/a']`: false,
	} {
		p, err := Parse("p", document(`'Effect':'Allow',`+fields))
		if err != nil {
			t.Fatalf("%s: %v", fields, err)
		}
		if got := slices.ContainsFunc(catalog.Lint(p), func(f Finding) bool { return f.IsVoidException }); got != want {
			t.Errorf("%s: has a void exception: %t, want %t", fields, got, want)
		}
	}
}

// The findings of a Deny say whether it works as written, in part, or not at all.
func TestLinterRatesHowMuchOfADenyWorks(t *testing.T) {
	const (
		key      = "acs:kms:REGION:ACCOUNT:key/KEYID"
		absent   = "acs:kms:*:*:key/00000000-0000-4000-8000-000000000000"
		everyKey = `'Action':'kms:Decrypt','Resource':'*'`
	)
	catalog := Catalog{
		Permissions: []Permission{
			{Action: ActionDecrypt, Resource: key, HasContext: true, IsCrypto: true},
			{Action: "kms:DeleteAlias", Resource: key},
			{Action: "kms:DeleteAlias", Resource: "acs:kms:REGION:ACCOUNT:alias/NAME"},
		},
		Now:       time.Date(2027, 1, 31, 0, 0, 0, 0, time.UTC),
		AWSOnly:   []string{"kms:CreateGrant"},
		KeyExists: func(string) bool { return false },
	}
	for _, c := range []struct{ fields, want string }{
		{everyKey, "all"},
		{`'Action':'oss:GetObject','Resource':'*'`, "all"},
		{`'Action':'kms:*Alias','Resource':'acs:kms:*:*:alias/a'`, "all"},
		{`'Action':'kms:*','Resource':['acs:kms:*:*:alias/a','acs:kms:*:*:key/*']`, "all"},
		{`'NotAction':'kms:Decrpyt','Resource':'*'`, "all"},
		{`'Action':'kms:CreateGrant','Resource':'*'`, "all"},
		{`'Action':['kms:Decrypt','kms:*Grant'],'Resource':'*'`, "all"},
		{`'Action':['kms:Decrpyt','kms:CreateGrant'],'Resource':'*'`, "none"},
		{everyKey + when("Bool", KeyMFA, `'false'`), "all"},
		{everyKey + when("StringNotEquals", "kms:tag/a", `'$x'`), "all"},
		{`'Action':['kms:Decrypt','kms:Decrpyt'],'Resource':'*'`, "part"},
		{`'Action':'kms:Decrypt','Resource':['acs:kms:*:*:alias/a','acs:kms:*:*:key/*']`, "part"},
		{everyKey + when("StringEquals", "kms:tag/a", `['$x','y']`), "part"},
		{`'Action':'kms:*','Resource':['acs:kms:*:*:key/0*','acs:kms:*:*:alias/a']`, "part"},
		{`'Action':'kms:Decrpyt','Resource':'*'`, "none"},
		{`'NotAction':'*','Resource':'*'`, "none"},
		{`'Action':'kms:Decrypt','Resource':'` + absent + `'`, "none"},
		{`'Action':'kms:Decrypt','Resource':'acs:kms:*:*:alias/a'`, "none"},
		{`'Action':'kms:*','Resource':'acs:kms:*:*:alias/a'`, "none"},
		{`'Action':'kms:*','Resource':['acs:kms:*:*:alias/a','` + absent + `']`, "none"},
		{`'Action':'kms:DeleteAlias','Resource':'*'` + when("StringEquals", "kms:EncryptionContext:a", `'b'`), "none"},
		{everyKey + when("Bool", KeyMFA, `'true'`), "none"},
		{everyKey + when("DateLessThan", KeyTime, `'2020-01-01T00:00:00Z'`), "none"},
		{everyKey + when("StringEquals", "kms:tag/a", `'$x'`), "none"},
		{everyKey + when("StringEquals", "kms:tag/$a", `'x'`), "none"},
	} {
		p, err := Parse("p", document(`'Effect':'Deny',`+c.fields))
		if err != nil {
			t.Fatalf("%s: %v", c.fields, err)
		}
		got := "all"
		for _, finding := range catalog.Lint(p) {
			if finding.IsVoid {
				got = "none"
			} else if finding.Weakens {
				got = "part"
			}
		}
		if got != c.want {
			t.Errorf("%s: %s of it works, want %s", c.fields, got, c.want)
		}
	}
}
