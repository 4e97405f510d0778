package policy

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/crypto"
	"meridian/store/storetest/must"
)

const keyARN = "acs:kms:r1:1:key/k1"

// document returns a policy with the given statements. They are written without braces, and with single quotes in place
// of double quotes.
func document(statements ...string) string {
	return strings.ReplaceAll(`{'Version':'1','Statement':[{`+strings.Join(statements, "},{")+`}]}`, "'", `"`)
}

const (
	allowAll = `'Effect':'Allow','Action':'*','Resource':'*'`
	denyAll  = `'Effect':'Deny','Action':'*','Resource':'*'`
)

// userPolicies returns a list of one user policy, named "p", with the given statements.
func userPolicies(statements ...string) []*Policy {
	return []*Policy{must.Get(Parse("p", document(statements...)))}
}

// forPrincipals returns a Principal field to append to a statement.
func forPrincipals(principals ...string) string {
	return `,'Principal':{'RAM':['` + strings.Join(principals, "','") + `']}`
}

// when returns a Condition field to append to a statement.
func when(operator, key, values string) string {
	return `,'Condition':{'` + operator + `':{'` + key + `':` + values + `}}`
}

// decryptRequest returns a request in which the user ann decrypts with the key keyARN.
func decryptRequest() *Request {
	return &Request{
		User: "id-ann", Action: "kms:Decrypt", Resource: keyARN, Source: "10.1.2.3:4000", Secure: true,
		Time: time.Date(2027, 1, 31, 12, 0, 0, 9e8, time.UTC),
	}
}

// Each pattern is matched against a request for kms:Decrypt on keyARN. Actions ignore case, and resources do not.
// NotAction and NotResource must give the opposite result.
func TestActionsAndResources(t *testing.T) {
	for _, test := range []struct {
		field, patterns string
		matches         bool
	}{
		{"Action", `'kms:Decrypt'`, true},
		{"Action", `'KMS:dECRYPT'`, true},
		{"Action", `'kms:*CRY?T'`, true},
		{"Action", `['kms:Encrypt','kms:De*']`, true},
		{"Action", `'kms:Decrypt**'`, true},
		{"Action", `'kms:Decryp'`, false},
		{"Action", `'kms:Decrypts'`, false},
		{"Action", `'kms:Decrypt?'`, false},
		{"Action", `'kms:De.rypt'`, false},
		{"Action", `'ram:*'`, false},
		{"Resource", `'` + keyARN + `'`, true},
		{"Resource", `'acs:kms:*:*:key/k?'`, true},
		{"Resource", `'*1'`, true},
		{"Resource", `'acs:kms:*:key/K1'`, false},
		{"Resource", `'acs:kms:R1:1:key/k1'`, false},
		{"Resource", `['acs:kms:*:*:key','acs:kms:*:*:alias/*']`, false},
	} {
		other := map[string]string{"Action": "Resource", "Resource": "Action"}[test.field]
		for not, want := range map[string]bool{"": test.matches, "Not": !test.matches} {
			statement := fmt.Sprintf(`'Effect':'Allow','%s':'*','%s%s':%s`, other, not, test.field, test.patterns)
			if got := Allowed(decryptRequest(), userPolicies(statement), nil); got != want {
				t.Errorf("%s: allowed %v; want %v", statement, got, want)
			}
		}
	}

	// UserARN leaves the ARN's region empty, as is usual for a Principal. Used as a Resource, that ARN must still match
	// the user.
	r := &Request{Action: "ram:GetUser", Resource: "acs:ram:*:1:user/ann"}
	if !Allowed(r, userPolicies(`'Effect':'Allow','Action':'*','Resource':'`+UserARN("1", "ann")+`'`), nil) {
		t.Error("a Resource with a user's ARN in the form of a principal does not match that user")
	}
}

// Each operator is tried on a tag and on an encryption context, with values that match and values that do not. Its
// negated form, if it has one, must give the opposite result.
func TestOperators(t *testing.T) {
	const day = "2027-01-31T"
	for _, test := range []struct {
		operator, negated, values string
		matching, others          []string
	}{
		{"StringEquals", "StringNotEquals", `['a*','',7,true]`, []string{"a*", "", "7", "true"}, []string{"ab", "A*", "7.0"}},
		{"StringEqualsIgnoreCase", "StringNotEqualsIgnoreCase", `'Bär'`, []string{"bÄR"}, []string{"bar", "Bären"}},
		{"StringLike", "StringNotLike", `['t-*-x','?']`, []string{"t--x", "t-a-x-x", "t-\n-x", "ä"},
			[]string{"T-a-x", "t-x", "t-a-xy", "", "ab"}},
		{"NumericEquals", "NumericNotEquals", `[10,'900000000000000001']`, []string{"10", "10.0", "1e1", "900000000000000001"},
			[]string{"900000000000000002", "ten", "", " 10", "0xap0", "NaN"}},
		{"NumericLessThan", "", `10`, []string{"9.5", "-11"}, []string{"10", "100", "-Inf", ""}},
		{"NumericLessThanEquals", "", `10`, []string{"9", "10"}, []string{"10.5"}},
		{"NumericGreaterThan", "", `10`, []string{"11", "99999999999999999999"}, []string{"10", "9", "1e999"}},
		{"NumericGreaterThanEquals", "", `10`, []string{"10", "11"}, []string{"9"}},
		{"DateEquals", "DateNotEquals", `'` + day + `12:00:00Z'`, []string{day + "20:00:00+08:00"},
			[]string{day + "12:00:01Z", "noon"}},
		{"DateLessThan", "", `'` + day + `12:00:00Z'`, []string{day + "11:59:59Z"}, []string{day + "12:00:00Z", "noon"}},
		{"DateLessThanEquals", "", `'` + day + `12:00:00Z'`, []string{day + "11:59:59Z", day + "12:00:00Z"},
			[]string{day + "12:00:01Z"}},
		{"DateGreaterThan", "", `'` + day + `12:00:00Z'`, []string{day + "12:00:01Z"}, []string{day + "12:00:00Z"}},
		{"DateGreaterThanEquals", "", `'` + day + `12:00:00Z'`, []string{day + "12:00:00Z", day + "12:00:01Z"},
			[]string{day + "11:59:59Z"}},
		{"Bool", "", `true`, []string{"true", "True"}, []string{"false", "1", ""}},
		{"IpAddress", "NotIpAddress", `['10.0.0.9/30','192.0.2.1','fd00::/8']`,
			[]string{"10.0.0.8", "::ffff:10.0.0.11", "192.0.2.1", "fd00::1%eth0"},
			[]string{"10.0.0.7", "10.0.0.12", "192.0.2.2", "fe00::1", "host"}},
	} {
		for _, key := range []string{KeyTag + "n", KeyContext + "n"} {
			wantMatch := func(name, value string, matches bool) {
				r := decryptRequest()
				if strings.HasPrefix(key, KeyTag) {
					r.Tags = map[string]string{name: value}
				} else {
					r.Context = must.Get(crypto.NewContext([]crypto.Pair{{Name: "a", Value: "b"}, {Name: name, Value: value}}))
				}
				for operator, want := range map[string]bool{test.operator: matches, test.negated: !matches} {
					if operator != "" && Allowed(r, userPolicies(allowAll+when(operator, key, test.values)), nil) != want {
						t.Errorf("%s %s %s with %s=%q: allowed = %v, want %v", key, operator, test.values, name, value, !want, want)
					}
				}
			}
			for _, value := range slices.Concat(test.matching, test.others) {
				wantMatch("n", value, slices.Contains(test.matching, value))
			}
			// Names are case-sensitive, so a request with the name "N" lacks the condition key that the policy tests.
			wantMatch("N", test.matching[0], false)
		}
	}
}

// Each condition is evaluated in an Allow and in a Deny. The request comes from 10.1.2.3 over TLS, at 12:00:00.9 on
// 2027-01-31, and has no tags and no encryption context.
func TestConditionsOnTheRequest(t *testing.T) {
	for condition, want := range map[string]bool{
		when("IpAddress", KeySource, `'10.1.0.0/16'`):           true,
		when("IpAddress", KeySource, `['10.2.0.0/16','::/0']`):  false,
		when("DateEquals", KeyTime, `'2027-01-31T12:00:00Z'`):   true, // fractions of a second are ignored
		when("DateLessThan", KeyTime, `'2027-01-31T12:00:00Z'`): false,
		when("Bool", KeySecure, `'true'`):                       true,
		when("Bool", KeySecure, `false`):                        false,
		when("StringLike", KeyContext+"a", `'*'`):               false,

		`,'Condition':{}`: true,
		`,'Condition':{'Bool':{'acs:SecureTransport':true},'IpAddress':{'acs:SourceIp':'10.0.0.0/8'}}`: true,
		`,'Condition':{'Bool':{'acs:SecureTransport':true},'IpAddress':{'acs:SourceIp':'11.0.0.0/8'}}`: false,
		`,'Condition':{'Bool':{'acs:SecureTransport':true,'kms:tag/a':true}}`:                          false,
	} {
		if got := Allowed(decryptRequest(), userPolicies(allowAll+condition), nil); got != want {
			t.Errorf("an Allow with %s: allowed = %v, want %v", condition, got, want)
		}
		if got := !Allowed(decryptRequest(), userPolicies(allowAll, denyAll+condition), nil); got != want {
			t.Errorf("a Deny with %s: denied = %v, want %v", condition, got, want)
		}
	}
}

// boundKeyPolicy returns a key policy in account 1, with the names ann and bob bound to their user ids. It also returns
// the principals of Deny statements that match no user.
func boundKeyPolicy(statements ...string) (p *Policy, unmatched []string) {
	p = must.Get(ParseKey(document(statements...)))
	return p, p.Bind("1", map[string]string{"ann": "id-ann", "bob": "id-bob"})
}

// An Allow in a key policy grants access only to the users that it names. A Deny is broader: if its principal is a
// wildcard or the account's root, it also applies to users that it does not name.
func TestPrincipals(t *testing.T) {
	for _, test := range []struct {
		principal                           string
		allowsAnn, deniesAnn, matchesNoUser bool
	}{
		{"acs:ram::1:user/ann", true, true, false},
		{"acs:ram::1:user/bob", false, false, false},
		{"acs:ram::1:root", false, true, false},
		{"acs:ram::1:*", false, true, false},
		{"*", false, true, false},
		{"acs:ram::1:user/*", false, false, true},
		{"acs:ram::1:user/Ann", false, false, true},
		{"acs:ram::2:user/ann", false, false, true},
		{"acs:ram::2:root", false, false, true},
		{"ann", false, false, true},
	} {
		allowPolicy, unmatchedInAllow := boundKeyPolicy(allowAll + forPrincipals(test.principal))
		if got := Allowed(decryptRequest(), nil, allowPolicy); got != test.allowsAnn {
			t.Errorf("an Allow for %s allows ann: %v, want %v", test.principal, got, test.allowsAnn)
		}
		if unmatchedInAllow != nil {
			t.Errorf("an Allow for %s reports the unmatched principals %q, want none", test.principal, unmatchedInAllow)
		}
		denyPolicy, unmatched := boundKeyPolicy(denyAll + forPrincipals(test.principal))
		if got := !Allowed(decryptRequest(), userPolicies(allowAll), denyPolicy); got != test.deniesAnn {
			t.Errorf("a Deny for %s denies ann: %v, want %v", test.principal, got, test.deniesAnn)
		}
		if got := slices.Contains(unmatched, test.principal); got != test.matchesNoUser {
			t.Errorf("a Deny for %s is reported as unmatched: %v, want %v", test.principal, got, test.matchesNoUser)
		}
	}
}

// Bind ties the user names in a key policy to the ids that those users have at the time. Until Bind is called, the
// policy allows no user. Afterwards it must not allow a user who is created later with the same name.
func TestKeyPolicyAllowsOnlyTheUserToWhomItWasBound(t *testing.T) {
	statement := allowAll + forPrincipals(UserARN("1", "bob"), UserARN("2", "eve"), UserARN("1", "ann"), RootARN("1"))
	key, _ := boundKeyPolicy(statement, statement)
	namesake := decryptRequest()
	namesake.User = "id-of-a-later-ann"
	if Allowed(namesake, nil, key) {
		t.Error("the policy allows a later user with the same name")
	}
	if Allowed(decryptRequest(), userPolicies(denyAll), key) {
		t.Error("the policy overrides a Deny in the user's own policy")
	}
	if Allowed(decryptRequest(), nil, must.Get(ParseKey(document(statement)))) {
		t.Error("the policy allows ann before it is bound")
	}
	if names := key.Users("1"); !slices.Equal(names, []string{"ann", "bob"}) {
		t.Errorf("the policy names the users %q, want ann and bob", names)
	}
}

func TestAllowsActionConsidersOnlyTheActionsOfAllowStatements(t *testing.T) {
	p := userPolicies(`'Effect':'Allow','Action':'kms:De*','Resource':'`+keyARN+`'`, denyAll)[0]
	for action, want := range map[string]bool{"kms:Decrypt": true, "kms:Encrypt": false} {
		if got := p.AllowsAction(action); got != want {
			t.Errorf("AllowsAction(%q) = %v, want %v", action, got, want)
		}
	}
}

// Explain names the statement that denies a request, or otherwise the Allow that comes closest to matching it.
func TestExplain(t *testing.T) {
	const (
		otherAction = `'Effect':'Allow','Action':'kms:Encrypt','Resource':'*'`
		otherKey    = `'Effect':'Allow','Action':'*','Resource':'acs:kms:*:key/k2'`
		allOther    = `'Effect':'Allow','Action':'kms:Encrypt','Resource':'acs:kms:*:key/k2'`
	)
	tenant, ann := when("StringEquals", KeyContext+"tenant", `'a'`), forPrincipals(UserARN("1", "ann"))
	const unmet = "StringEquals " + KeyContext + "tenant"
	for name, test := range map[string]struct {
		own, key []string // the statements of the user's policy "p", and of the key's policy
		want     Reason
	}{
		"no policy": {},
		"no statement applies to the user": {
			own: []string{denyAll + tenant},
			key: []string{allowAll + forPrincipals(UserARN("1", "bob"), RootARN("1"))},
		},
		"denied by the user's policy": {
			own:  []string{allowAll, denyAll + tenant, denyAll},
			want: Reason{Denied: true, Policy: "p", Statement: 3},
		},
		"denied by the key's policy": {
			own:  []string{otherAction},
			key:  []string{denyAll + ann},
			want: Reason{Denied: true, Statement: 1},
		},
		"every mismatch is listed": {
			own:  []string{allOther + tenant},
			want: Reason{Policy: "p", Statement: 1, Mismatch: []string{"Action", "Resource", unmet}},
		},
		"one mismatch is closer than two": {
			own:  []string{allOther, otherKey},
			want: Reason{Policy: "p", Statement: 2, Mismatch: []string{"Resource"}},
		},
		"a wrong action is closer than a wrong resource": {
			own:  []string{otherKey, otherAction, otherAction},
			want: Reason{Policy: "p", Statement: 2, Mismatch: []string{"Action"}},
		},
		"an unmet condition is closer than a wrong action": {
			own:  []string{otherAction},
			key:  []string{allowAll + tenant + ann},
			want: Reason{Statement: 1, Mismatch: []string{unmet}},
		},
	} {
		var policies []*Policy
		var key *Policy
		if test.own != nil {
			policies = userPolicies(test.own...)
		}
		if test.key != nil {
			key, _ = boundKeyPolicy(test.key...)
		}
		// The expected reason also quotes the statement that it names.
		if in := map[string][]string{"p": test.own, "": test.key}[test.want.Policy]; test.want.Statement > 0 {
			test.want.Text = "{" + strings.ReplaceAll(in[test.want.Statement-1], "'", `"`) + "}"
		}
		if got := Explain(decryptRequest(), policies, key); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: %+v, want %+v", name, got, test.want)
		}
	}
}

func TestEvaluationDoesNotAllocate(t *testing.T) {
	policies := userPolicies(`'Effect':'Allow','Action':'kms:de*t','NotResource':'*/k?2','Condition':{
		'IpAddress':{'acs:SourceIp':'10.0.0.0/8','kms:EncryptionContext:ip':'::1'},'Bool':{'acs:SecureTransport':true},
		'DateLessThan':{'acs:CurrentTime':'2030-01-01T00:00:00Z','kms:EncryptionContext:at':'2030-01-01T00:00:00Z'},
		'NumericLessThan':{'kms:EncryptionContext:n':2,'kms:tag/n':2},'StringEqualsIgnoreCase':{'kms:tag/team':'BLUE'}}`)

	key, _ := boundKeyPolicy(denyAll + forPrincipals("*") + when("StringNotLike", KeyContext+"at", `'20*Z'`))
	r := decryptRequest()
	r.Tags = map[string]string{"team": "blue", "n": "1"}
	r.Context = must.Get(crypto.ParseContext([]byte(`{"ip":"::1","at":"2027-01-01T00:00:00Z","n":"1.5"}`)))
	if n := testing.AllocsPerRun(100, func() {
		if local := *r; !Allowed(&local, policies, key) {
			t.Fatal("the request was denied, want it to be allowed")
		}
	}); n != 0 {
		t.Errorf("got %v allocations; want 0", n)
	}
}
