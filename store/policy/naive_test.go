package policy

import (
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand/v2"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/crypto"
	"meridian/store/storetest/tier"
)

// naive judges by decoded JSON and the words of the language, and uses nothing of the package. It only remembers what its regular
// expressions have said.
type naive map[string]expression

type expression struct {
	*regexp.Regexp
	said map[string]bool
}

type (
	members = map[string]any
	// facts are a request: its action, resource and user's ARN, and the values of the keys of conditions.
	facts map[string]string
)

func listOf(v any) []any {
	if list, ok := v.([]any); ok {
		return list
	}
	return []any{v}
}

var wildcards = strings.NewReplacer(`\*`, ".*", `\?`, ".")

func (n naive) like(flags, pattern, text string) bool {
	e, known := n[flags+":"+pattern]
	if !known {
		e = expression{regexp.MustCompile("(?s" + flags + ")^" + wildcards.Replace(regexp.QuoteMeta(pattern)) + "$"), map[string]bool{}}
		n[flags+":"+pattern] = e
	}
	matches, known := e.said[text]
	if !known {
		matches = e.MatchString(text)
		e.said[text] = matches
	}
	return matches
}

func (n naive) names(s members, member, flags string, f facts) bool {
	matches := func(pattern any) bool { return n.like(flags, pattern.(string), f[member]) }
	if patterns, ok := s[member]; ok {
		return slices.ContainsFunc(listOf(patterns), matches)
	}
	return !slices.ContainsFunc(listOf(s["Not"+member]), matches)
}

func (n naive) fits(operator, has, written string) bool {
	var order int
	switch {
	case operator == "StringEquals":
		return has == written
	case operator == "StringEqualsIgnoreCase", operator == "Bool":
		return strings.EqualFold(has, written)
	case operator == "StringLike":
		return n.like("", written, has)
	case operator == "IpAddress":
		if _, network, err := net.ParseCIDR(written); err == nil {
			return network.Contains(net.ParseIP(has))
		}
		return net.ParseIP(written).Equal(net.ParseIP(has))
	case strings.HasPrefix(operator, "Numeric"):
		a, ok := new(big.Rat).SetString(has)
		if !ok {
			return false
		}
		b, _ := new(big.Rat).SetString(written)
		order = a.Cmp(b)
	default:
		a, err := time.Parse(time.RFC3339, has)
		if err != nil {
			return false
		}
		order = a.Compare(must(time.Parse(time.RFC3339, written)))
	}
	return strings.Contains(operator, [3]string{"Less", "Equals", "Greater"}[order+1])
}

func (n naive) holds(s members, f facts) bool {
	conditions, _ := s["Condition"].(members)
	for operator, keys := range conditions {
		positive := strings.Replace(operator, "Not", "", 1)
		for key, values := range keys.(members) {
			has, given := f[key]
			fits := given && slices.ContainsFunc(listOf(values), func(v any) bool { return n.fits(positive, has, fmt.Sprint(v)) })
			if fits != (positive == operator) {
				return false
			}
		}
	}
	return true
}

func concerns(s members, f facts) bool {
	principal, ofKey := s["Principal"].(members)
	return !ofKey || slices.ContainsFunc(listOf(principal["RAM"]), func(p any) bool {
		return p == f["User"] || s["Effect"] == "Deny" && (p == "*" || p == "acs:ram::1:*" || p == "acs:ram::1:root")
	})
}

// judge returns Deny, Allow, or nothing.
func (n naive) judge(f facts, documents ...members) (effect string) {
	for _, d := range documents {
		for _, item := range listOf(d["Statement"]) {
			if s := item.(members); effect != "Deny" && concerns(s, f) && n.names(s, "Action", "i", f) && n.names(s, "Resource", "", f) && n.holds(s, f) {
				effect = s["Effect"].(string)
			}
		}
	}
	return effect
}

// dice draw from few words, so that policies and requests meet.
type dice struct{ *rand.Rand }

var (
	someActions   = strings.Fields("kms:Decrypt kms:Encrypt kms:DescribeKey kms:ReEncryptTo ram:GetUser")
	someResources = strings.Fields("acs:kms:r1:1:key/aab acs:kms:r1:1:key/aB acs:kms:r2:1:alias/ab acs:kms:r1:1:* acs:ram:*:1:user/ann")
	someUsers     = []string{"ann", "bob", "eve"}
	someValues    = map[string][]string{ // by how their operators begin
		"String":  {"", "a", "ab", "aab", "abab", "AB", "ä", "Äb", "a*", "a.b"},
		"Numeric": {"-1", "0", "2", "2.0", "2.5", "10", "1e1", "9007199254740992", "9007199254740993"},
		"Date":    {"2027-01-31T11:59:59Z", "2027-01-31T12:00:00Z", "2027-01-31T20:00:00+08:00", "2027-01-31T12:00:01Z"},
		"Bool":    {"true", "false", "True"},
		"Ip":      {"10.0.0.1", "10.0.1.1", "192.0.2.7", "fd00::1"},
	}
	someKinds = []string{"String", "String", "Numeric", "Date", "Bool", "Ip"}
	orders    = strings.Fields("Equals NotEquals LessThan LessThanEquals GreaterThan GreaterThanEquals")
)

func (d dice) of(words ...string) string { return words[d.IntN(len(words))] }

// some draws a value alone, or a list of them.
func (d dice) some(draw func() any) any {
	if d.IntN(2) == 0 {
		return draw()
	}
	return []any{draw(), draw(), draw()}[d.IntN(3):]
}

// blurred changes a text behind its first characters: to wildcards, to upper case, or by leaving something out.
func (d dice) blurred(text string, keep int) string {
	for range d.IntN(4) {
		r := []rune(text)
		from := keep + d.IntN(len(r)-keep+1)
		part := r[from : from+d.IntN(len(r)-from+1)]
		text = string(r[:from]) + d.of("*", "*", "*", strings.Repeat("?", len(part)), strings.ToUpper(string(part)), "") + string(r[from+len(part):])
	}
	return text
}

func (d dice) condition() (operator, key string, values any) {
	kind := d.of(someKinds...)
	key = d.of("kms:tag/", "kms:EncryptionContext:") + kind
	draw := func() any { return d.of(someValues[kind]...) }
	switch kind {
	case "String":
		operator = kind + d.of("", "Not") + d.of("Equals", "EqualsIgnoreCase", "Like", "Like")
		draw = func() any { return d.blurred(d.of(someValues[kind]...), 0) }
	case "Numeric":
		operator = kind + d.of(orders...)
	case "Date":
		operator, key = kind+d.of(orders...), d.of(key, "acs:CurrentTime")
	case "Bool":
		operator, key = kind, d.of(key, "acs:SecureTransport")
	case "Ip":
		operator, key = d.of("", "Not")+"IpAddress", d.of(key, "acs:SourceIp")
		draw = func() any { return d.of(someValues[kind]...) + d.of("", "/8", "/24", "/0") }
	}
	return operator, key, d.some(draw)
}

func (d dice) statement(ofKey bool) members {
	conditions := map[string]members{}
	for range d.IntN(3) {
		operator, key, values := d.condition()
		if conditions[operator] == nil {
			conditions[operator] = members{}
		}
		conditions[operator][key] = values
	}
	s := members{"Effect": d.of("Allow", "Allow", "Deny"), "Condition": conditions}
	s[d.of("", "", "Not")+"Action"] = d.some(func() any { return d.blurred(d.of(someActions...), len("kms:")) })
	s[d.of("", "", "Not")+"Resource"] = d.some(func() any { return d.blurred(d.of(someResources...), len("acs:kms:r")) })
	if ofKey {
		s["Principal"] = members{"RAM": d.some(func() any {
			return d.of("*", "acs:ram::1:*", "acs:ram::1:root", "acs:ram::2:root", "acs:ram::2:user/ann", "acs:ram::1:user/ann", "acs:ram::1:user/bob")
		})}
	}
	return s
}

// drawn is a policy in all of its forms.
type drawn struct {
	text     []byte
	decoded  members
	compiled *Policy
}

func (d dice) policy(t *testing.T, ofKey bool) (p drawn) {
	p.text = must(json.Marshal(members{"Version": "1", "Statement": []members{d.statement(ofKey), d.statement(ofKey), d.statement(ofKey)}[d.IntN(3):]}))
	err := json.Unmarshal(p.text, &p.decoded)
	if err == nil {
		p.compiled, err = parse("p", string(p.text), ofKey)
	}
	if err != nil {
		t.Fatalf("%s: %v", p.text, err)
	}
	p.compiled.Bind("1", map[string]string{"ann": "id-ann", "bob": "id-bob"})
	return p
}

func (d dice) request() (*Request, facts) {
	user := d.of(someUsers...)
	f := facts{
		"User": "acs:ram::1:user/" + user, "Action": d.of(someActions...), "Resource": d.of(someResources...),
		"acs:SourceIp": d.of(someValues["Ip"]...), "acs:CurrentTime": d.of(someValues["Date"]...), "acs:SecureTransport": d.of("true", "false"),
	}
	r := &Request{
		User: "id-" + user, Action: f["Action"], Resource: f["Resource"], Source: net.JoinHostPort(f["acs:SourceIp"], "4000"),
		Time: must(time.Parse(time.RFC3339, f["acs:CurrentTime"])), Secure: f["acs:SecureTransport"] == "true", Tags: map[string]string{},
	}
	var pairs []crypto.Pair
	for _, name := range someKinds[1:] {
		value := func() string { return d.of(someValues[d.of(name, name, name, d.of(someKinds...))]...) }
		if d.IntN(4) > 0 {
			r.Tags[name] = value()
			f["kms:tag/"+name] = r.Tags[name]
		}
		if d.IntN(4) > 0 {
			pairs = append(pairs, crypto.Pair{Name: name, Value: value()})
			f["kms:EncryptionContext:"+name] = pairs[len(pairs)-1].Value
		}
	}
	r.Context = must(crypto.NewContext(pairs))
	return r, f
}

// A case is a request under two policies of its user and one of the key.
func TestCompiledFormAgreesWithANaiveEvaluator(t *testing.T) {
	const requests = 500
	cases := tier.Size(50_000, 1_000_000)
	d, n, effects := dice{rand.New(rand.NewPCG(1, 2))}, naive{}, map[string]int{}
	var asked [2 * requests]*Request
	var told [len(asked)]facts
	for i := range asked {
		asked[i], told[i] = d.request()
	}
	for range cases / requests {
		a, b, key := d.policy(t, false), d.policy(t, false), d.policy(t, true)
		for range requests {
			i := d.IntN(len(asked))
			want := n.judge(told[i], a.decoded, b.decoded, key.decoded)
			effects[want]++
			policies := []*Policy{a.compiled, b.compiled}
			if got := Allowed(asked[i], policies, key.compiled); got != (want == "Allow") {
				t.Fatalf("allowed %v, want %q: %v\n%s\n%s\n%s", got, want, told[i], a.text, b.text, key.text)
			}
		}
	}
	if min(effects["Allow"], effects["Deny"], effects[""]) < cases/10 {
		t.Errorf("the cases are no mix: %v", effects)
	}
}
