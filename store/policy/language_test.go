package policy

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/crypto"
)

const keyARN = "acs:kms:r1:1:key/k1"

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// document takes statements without their braces, and ' for ".
func document(statements ...string) string {
	return strings.ReplaceAll(`{'Version':'1','Statement':[{`+strings.Join(statements, "},{")+`}]}`, "'", `"`)
}

const (
	allowAll = `'Effect':'Allow','Action':'*','Resource':'*'`
	denyAll  = `'Effect':'Deny','Action':'*','Resource':'*'`
)

func own(statements ...string) []*Policy { return []*Policy{must(Parse("p", document(statements...)))} }

func to(principals ...string) string {
	return `,'Principal':{'RAM':['` + strings.Join(principals, "','") + `']}`
}

func when(operator, key, values string) string {
	return `,'Condition':{'` + operator + `':{'` + key + `':` + values + `}}`
}

func decrypt() *Request {
	return &Request{
		User: "id-ann", Action: "kms:Decrypt", Resource: keyARN, Source: "10.1.2.3:4000", Secure: true,
		Time: time.Date(2027, 1, 31, 12, 0, 0, 9e8, time.UTC),
	}
}

func TestActionsAndResources(t *testing.T) {
	for _, test := range []struct {
		member, patterns string
		matches          bool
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
		other := map[string]string{"Action": "Resource", "Resource": "Action"}[test.member]
		for not, want := range map[string]bool{"": test.matches, "Not": !test.matches} {
			statement := fmt.Sprintf(`'Effect':'Allow','%s':'*','%s%s':%s`, other, not, test.member, test.patterns)
			if got := Allowed(decrypt(), own(statement), nil); got != want {
				t.Errorf("%s: allowed %v; want %v", statement, got, want)
			}
		}
	}
	r := &Request{Action: "ram:GetUser", Resource: "acs:ram:*:1:user/ann"}
	if !Allowed(r, own(`'Effect':'Allow','Action':'*','Resource':'`+UserARN("1", "ann")+`'`), nil) {
		t.Error("a user that is written as a principal is no resource")
	}
}

func TestOperators(t *testing.T) {
	const day = "2027-01-31T"
	for _, test := range []struct {
		operator, not, values string
		fit, unfit            []string
	}{
		{"StringEquals", "StringNotEquals", `['a*','',7,true]`, []string{"a*", "", "7", "true"}, []string{"ab", "A*", "7.0"}},
		{"StringEqualsIgnoreCase", "StringNotEqualsIgnoreCase", `'Bär'`, []string{"bÄR"}, []string{"bar", "Bären"}},
		{"StringLike", "StringNotLike", `['t-*-x','?']`, []string{"t--x", "t-a-x-x", "t-\n-x", "ä"}, []string{"T-a-x", "t-x", "t-a-xy", "", "ab"}},
		{"NumericEquals", "NumericNotEquals", `[10,'900000000000000001']`, []string{"10", "10.0", "1e1", "900000000000000001"},
			[]string{"900000000000000002", "ten", "", " 10", "0xap0", "NaN"}},
		{"NumericLessThan", "", `10`, []string{"9.5", "-11"}, []string{"10", "100", "-Inf", ""}},
		{"NumericLessThanEquals", "", `10`, []string{"9", "10"}, []string{"10.5"}},
		{"NumericGreaterThan", "", `10`, []string{"11", "99999999999999999999"}, []string{"10", "9", "1e999"}},
		{"NumericGreaterThanEquals", "", `10`, []string{"10", "11"}, []string{"9"}},
		{"DateEquals", "DateNotEquals", `'` + day + `12:00:00Z'`, []string{day + "20:00:00+08:00"}, []string{day + "12:00:01Z", "noon"}},
		{"DateLessThan", "", `'` + day + `12:00:00Z'`, []string{day + "11:59:59Z"}, []string{day + "12:00:00Z", "noon"}},
		{"DateLessThanEquals", "", `'` + day + `12:00:00Z'`, []string{day + "11:59:59Z", day + "12:00:00Z"}, []string{day + "12:00:01Z"}},
		{"DateGreaterThan", "", `'` + day + `12:00:00Z'`, []string{day + "12:00:01Z"}, []string{day + "12:00:00Z"}},
		{"DateGreaterThanEquals", "", `'` + day + `12:00:00Z'`, []string{day + "12:00:00Z", day + "12:00:01Z"}, []string{day + "11:59:59Z"}},
		{"Bool", "", `true`, []string{"true", "True"}, []string{"false", "1", ""}},
		{"IpAddress", "NotIpAddress", `['10.0.0.9/30','192.0.2.1','fd00::/8']`, []string{"10.0.0.8", "::ffff:10.0.0.11", "192.0.2.1", "fd00::1%eth0"},
			[]string{"10.0.0.7", "10.0.0.12", "192.0.2.2", "fe00::1", "host"}},
	} {
		for _, key := range []string{KeyTag + "n", KeyContext + "n"} {
			judge := func(name, value string, fits bool) {
				r := decrypt()
				if strings.HasPrefix(key, KeyTag) {
					r.Tags = map[string]string{name: value}
				} else {
					r.Context = must(crypto.NewContext([]crypto.Pair{{Name: "a", Value: "b"}, {Name: name, Value: value}}))
				}
				for operator, want := range map[string]bool{test.operator: fits, test.not: !fits} {
					if operator != "" && Allowed(r, own(allowAll+when(operator, key, test.values)), nil) != want {
						t.Errorf("%s %s %s with %s=%q: want %v", key, operator, test.values, name, value, want)
					}
				}
			}
			for _, value := range slices.Concat(test.fit, test.unfit) {
				judge("n", value, slices.Contains(test.fit, value))
			}
			judge("N", test.fit[0], false) // the request lacks the key
		}
	}
}

func TestConditionsOnTheRequest(t *testing.T) {
	for condition, want := range map[string]bool{
		when("IpAddress", KeySource, `'10.1.0.0/16'`):           true,
		when("IpAddress", KeySource, `['10.2.0.0/16','::/0']`):  false,
		when("DateEquals", KeyTime, `'2027-01-31T12:00:00Z'`):   true, // to the second
		when("DateLessThan", KeyTime, `'2027-01-31T12:00:00Z'`): false,
		when("Bool", KeySecure, `'true'`):                       true,
		when("Bool", KeySecure, `false`):                        false,
		when("StringLike", KeyContext+"a", `'*'`):               false,

		`,'Condition':{}`: true,
		`,'Condition':{'Bool':{'acs:SecureTransport':true},'IpAddress':{'acs:SourceIp':'10.0.0.0/8'}}`: true,
		`,'Condition':{'Bool':{'acs:SecureTransport':true},'IpAddress':{'acs:SourceIp':'11.0.0.0/8'}}`: false,
		`,'Condition':{'Bool':{'acs:SecureTransport':true,'kms:tag/a':true}}`:                          false,
	} {
		if Allowed(decrypt(), own(allowAll+condition), nil) != want || Allowed(decrypt(), own(allowAll, denyAll+condition), nil) == want {
			t.Errorf("%s: want it to hold: %v", condition, want)
		}
	}
}

func bound(statements ...string) (p *Policy, deniedInVain []string) {
	p = must(ParseKey(document(statements...)))
	return p, p.Bind("1", map[string]string{"ann": "id-ann", "bob": "id-bob"})
}

func TestPrincipals(t *testing.T) {
	for _, test := range []struct {
		principal          string
		grants, bars, vain bool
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
		allows, ignored := bound(allowAll + to(test.principal))
		denies, vain := bound(denyAll + to(test.principal))
		if grants, bars := Allowed(decrypt(), nil, allows), !Allowed(decrypt(), own(allowAll), denies); grants != test.grants || bars != test.bars {
			t.Errorf("%s: grants %v, bars %v; want grants = %v and bars = %v",
				test.principal, grants, bars, test.grants, test.bars)
		}
		if ignored != nil || slices.Contains(vain, test.principal) != test.vain {
			t.Errorf("%s: in vain are %q and %q", test.principal, ignored, vain)
		}
	}
	statement := allowAll + to(UserARN("1", "bob"), UserARN("2", "eve"), UserARN("1", "ann"), RootARN("1"))
	key, _ := bound(statement, statement)
	namesake := decrypt()
	namesake.User = "id-of-a-later-ann"
	if Allowed(namesake, nil, key) || Allowed(decrypt(), own(denyAll), key) || Allowed(decrypt(), nil, must(ParseKey(document(statement)))) {
		t.Error("it grants to a namesake, against a Deny of the user, or before it is bound")
	}
	if names := key.Users("1"); !slices.Equal(names, []string{"ann", "bob"}) {
		t.Errorf(`it names %q; want {"ann", "bob"}`, names)
	}
}

func TestOffers(t *testing.T) {
	p := own(`'Effect':'Allow','Action':'kms:De*','Resource':'`+keyARN+`'`, denyAll)[0]
	if !p.AllowsAction("kms:Decrypt") || p.AllowsAction("kms:Encrypt") {
		t.Error("it offers other actions than it allows")
	}
}

func TestExplain(t *testing.T) {
	const (
		otherAction = `'Effect':'Allow','Action':'kms:Encrypt','Resource':'*'`
		otherKey    = `'Effect':'Allow','Action':'*','Resource':'acs:kms:*:key/k2'`
		allOther    = `'Effect':'Allow','Action':'kms:Encrypt','Resource':'acs:kms:*:key/k2'`
	)
	tenant, ann := when("StringEquals", KeyContext+"tenant", `'a'`), to(UserARN("1", "ann"))
	const unmet = "StringEquals " + KeyContext + "tenant"
	for name, test := range map[string]struct {
		own, key []string
		want     Reason
	}{
		"no policy":               {},
		"nothing for the user":    {[]string{denyAll + tenant}, []string{allowAll + to(UserARN("1", "bob"), RootARN("1"))}, Reason{}},
		"denied":                  {[]string{allowAll, denyAll + tenant, denyAll}, nil, Reason{Denied: true, Policy: "p", Statement: 3}},
		"denied by the key":       {[]string{otherAction}, []string{denyAll + ann}, Reason{Denied: true, Statement: 1}},
		"all that is amiss":       {[]string{allOther + tenant}, nil, Reason{Policy: "p", Statement: 1, Mismatch: []string{"Action", "Resource", unmet}}},
		"a resource before both":  {[]string{allOther, otherKey}, nil, Reason{Policy: "p", Statement: 2, Mismatch: []string{"Resource"}}},
		"an action before that":   {[]string{otherKey, otherAction, otherAction}, nil, Reason{Policy: "p", Statement: 2, Mismatch: []string{"Action"}}},
		"a condition before that": {[]string{otherAction}, []string{allowAll + tenant + ann}, Reason{Statement: 1, Mismatch: []string{unmet}}},
	} {
		var policies []*Policy
		var key *Policy
		if test.own != nil {
			policies = own(test.own...)
		}
		if test.key != nil {
			key, _ = bound(test.key...)
		}
		if in := map[string][]string{"p": test.own, "": test.key}[test.want.Policy]; test.want.Statement > 0 {
			test.want.Text = "{" + strings.ReplaceAll(in[test.want.Statement-1], "'", `"`) + "}"
		}
		if got := Explain(decrypt(), policies, key); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: %+v, want %+v", name, got, test.want)
		}
	}
}

func TestJudgingAllocatesNothing(t *testing.T) {
	policies := own(`'Effect':'Allow','Action':'kms:de*t','NotResource':'*/k?2','Condition':{
		'IpAddress':{'acs:SourceIp':'10.0.0.0/8','kms:EncryptionContext:ip':'::1'},'Bool':{'acs:SecureTransport':true},
		'DateLessThan':{'acs:CurrentTime':'2030-01-01T00:00:00Z','kms:EncryptionContext:at':'2030-01-01T00:00:00Z'},
		'NumericLessThan':{'kms:EncryptionContext:n':2,'kms:tag/n':2},'StringEqualsIgnoreCase':{'kms:tag/team':'BLUE'}}`)
	key, _ := bound(denyAll + to("*") + when("StringNotLike", KeyContext+"at", `'20*Z'`))
	r := decrypt()
	r.Tags = map[string]string{"team": "blue", "n": "1"}
	r.Context = must(crypto.ParseContext([]byte(`{"ip":"::1","at":"2027-01-01T00:00:00Z","n":"1.5"}`)))
	if n := testing.AllocsPerRun(100, func() {
		if local := *r; !Allowed(&local, policies, key) {
			t.Fatal("not allowed")
		}
	}); n != 0 {
		t.Errorf("got %v allocations; want 0", n)
	}
}
