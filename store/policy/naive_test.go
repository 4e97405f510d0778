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
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// naive is a reference evaluator that works directly on decoded JSON and shares no code with the package. It matches
// wildcards with regular expressions, which it caches in the map along with their results.
type naive map[string]expression

type expression struct {
	*regexp.Regexp
	results map[string]bool
}

type (
	decodedObject = map[string]any
	// facts is the description of a request: its action, resource and user ARN, and the values of its condition keys.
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
		re := regexp.MustCompile("(?s" + flags + ")^" + wildcards.Replace(regexp.QuoteMeta(pattern)) + "$")
		e = expression{re, map[string]bool{}}
		n[flags+":"+pattern] = e
	}
	matches, known := e.results[text]
	if !known {
		matches = e.MatchString(text)
		e.results[text] = matches
	}
	return matches
}

// matchesField reports whether a statement's Action or Resource, or the Not form of that field, covers the request.
func (n naive) matchesField(s decodedObject, field, flags string, f facts) bool {
	matches := func(pattern any) bool { return n.like(flags, pattern.(string), f[field]) }
	if patterns, ok := s[field]; ok {
		return slices.ContainsFunc(listOf(patterns), matches)
	}
	return !slices.ContainsFunc(listOf(s["Not"+field]), matches)
}

// satisfies applies a condition operator to two values: the first from the request, and the second from the policy.
func (n naive) satisfies(operator, has, written string) bool {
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
		order = a.Compare(must.Get(time.Parse(time.RFC3339, written)))
	}
	return strings.Contains(operator, [3]string{"Less", "Equals", "Greater"}[order+1])
}

func (n naive) holds(s decodedObject, f facts) bool {
	conditions, _ := s["Condition"].(decodedObject)
	for operator, keys := range conditions {
		positive := strings.Replace(operator, "Not", "", 1)
		for key, values := range keys.(decodedObject) {
			has, given := f[key]
			fits := given && slices.ContainsFunc(listOf(values), func(v any) bool { return n.satisfies(positive, has, fmt.Sprint(v)) })
			if fits != (positive == operator) {
				return false
			}
		}
	}
	return true
}

func appliesToUser(s decodedObject, f facts) bool {
	principal, ofKey := s["Principal"].(decodedObject)
	return !ofKey || slices.ContainsFunc(listOf(principal["RAM"]), func(p any) bool {
		return p == f["User"] || s["Effect"] == "Deny" && (p == "*" || p == "acs:ram::1:*" || p == "acs:ram::1:root")
	})
}

// evaluate returns "Deny", "Allow", or "" if no statement applies.
func (n naive) evaluate(f facts, documents ...decodedObject) (effect string) {
	for _, d := range documents {
		for _, item := range listOf(d["Statement"]) {
			s := item.(decodedObject)
			applies := appliesToUser(s, f) && n.matchesField(s, "Action", "i", f) && n.matchesField(s, "Resource", "", f) && n.holds(s, f)
			if applies && effect != "Deny" {
				effect = s["Effect"].(string)
			}
		}
	}
	return effect
}

// generator draws random policies and requests from a small vocabulary, so that they often match.
type generator struct{ *rand.Rand }

var (
	someActions   = strings.Fields("kms:Decrypt kms:Encrypt kms:DescribeKey kms:ReEncryptTo ram:GetUser")
	someResources = strings.Fields("acs:kms:r1:1:key/aab acs:kms:r1:1:key/aB acs:kms:r2:1:alias/ab acs:kms:r1:1:* acs:ram:*:1:user/ann")
	someUsers     = []string{"ann", "bob", "eve"}
	someValues    = map[string][]string{ // for condition operators that start with the map's key
		"String":  {"", "a", "ab", "aab", "abab", "AB", "ä", "Äb", "a*", "a.b"},
		"Numeric": {"-1", "0", "2", "2.0", "2.5", "10", "1e1", "9007199254740992", "9007199254740993"},
		"Date":    {"2027-01-31T11:59:59Z", "2027-01-31T12:00:00Z", "2027-01-31T20:00:00+08:00", "2027-01-31T12:00:01Z"},
		"Bool":    {"true", "false", "True"},
		"Ip":      {"10.0.0.1", "10.0.1.1", "192.0.2.7", "fd00::1"},
	}
	someKinds = []string{"String", "String", "Numeric", "Date", "Bool", "Ip"}
	orders    = strings.Fields("Equals NotEquals LessThan LessThanEquals GreaterThan GreaterThanEquals")
)

func (d generator) of(words ...string) string { return words[d.IntN(len(words))] }

// valueOrList draws either a single value or a list of values.
func (d generator) valueOrList(draw func() any) any {
	if d.IntN(2) == 0 {
		return draw()
	}
	return []any{draw(), draw(), draw()}[d.IntN(3):]
}

// mutate replaces random parts of a string with wildcards, upper case or nothing. The first keep characters stay.
func (d generator) mutate(text string, keep int) string {
	for range d.IntN(4) {
		r := []rune(text)
		from := keep + d.IntN(len(r)-keep+1)
		part := r[from : from+d.IntN(len(r)-from+1)]
		replacement := d.of("*", "*", "*", strings.Repeat("?", len(part)), strings.ToUpper(string(part)), "")
		text = string(r[:from]) + replacement + string(r[from+len(part):])
	}
	return text
}

func (d generator) condition() (operator, key string, values any) {
	kind := d.of(someKinds...)
	key = d.of("kms:tag/", "kms:EncryptionContext:") + kind
	draw := func() any { return d.of(someValues[kind]...) }
	switch kind {
	case "String":
		operator = kind + d.of("", "Not") + d.of("Equals", "EqualsIgnoreCase", "Like", "Like")
		draw = func() any { return d.mutate(d.of(someValues[kind]...), 0) }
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
	return operator, key, d.valueOrList(draw)
}

func (d generator) statement(ofKey bool) decodedObject {
	conditions := map[string]decodedObject{}
	for range d.IntN(3) {
		operator, key, values := d.condition()
		if conditions[operator] == nil {
			conditions[operator] = decodedObject{}
		}
		conditions[operator][key] = values
	}
	s := decodedObject{"Effect": d.of("Allow", "Allow", "Deny"), "Condition": conditions}
	s[d.of("", "", "Not")+"Action"] = d.valueOrList(func() any { return d.mutate(d.of(someActions...), len("kms:")) })
	s[d.of("", "", "Not")+"Resource"] = d.valueOrList(func() any { return d.mutate(d.of(someResources...), len("acs:kms:r")) })
	if ofKey {
		s["Principal"] = decodedObject{"RAM": d.valueOrList(func() any {
			return d.of("*", "acs:ram::1:*", "acs:ram::1:root", "acs:ram::2:root",
				"acs:ram::2:user/ann", "acs:ram::1:user/ann", "acs:ram::1:user/bob")
		})}
	}
	return s
}

// randomPolicy is one policy as JSON text, as decoded JSON, and compiled.
type randomPolicy struct {
	text     []byte
	decoded  decodedObject
	compiled *Policy
}

func (d generator) policy(t *testing.T, ofKey bool) (p randomPolicy) {
	statements := []decodedObject{d.statement(ofKey), d.statement(ofKey), d.statement(ofKey)}
	p.text = must.Get(json.Marshal(decodedObject{"Version": "1", "Statement": statements[d.IntN(3):]}))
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

func (d generator) request() (*Request, facts) {
	user := d.of(someUsers...)
	f := facts{
		"User": "acs:ram::1:user/" + user, "Action": d.of(someActions...), "Resource": d.of(someResources...),
		"acs:SourceIp":        d.of(someValues["Ip"]...),
		"acs:CurrentTime":     d.of(someValues["Date"]...),
		"acs:SecureTransport": d.of("true", "false"),
	}
	r := &Request{
		User: "id-" + user, Action: f["Action"], Resource: f["Resource"], Source: net.JoinHostPort(f["acs:SourceIp"], "4000"),
		Time: must.Get(time.Parse(time.RFC3339, f["acs:CurrentTime"])), Secure: f["acs:SecureTransport"] == "true", Tags: map[string]string{},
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
	r.Context = must.Get(crypto.NewContext(pairs))
	return r, f
}

// Each case evaluates a random request against two random user policies and a random key policy. The function Allowed
// must decide like the reference evaluator in this file.
func TestCompiledFormAgreesWithANaiveEvaluator(t *testing.T) {
	const requests = 500
	cases := tier.Size(50_000, 1_000_000)
	d := generator{rand.New(rand.NewPCG(1, 2))}
	n := naive{}
	effects := map[string]int{}
	var requestPool [2 * requests]*Request
	var factPool [len(requestPool)]facts
	for i := range requestPool {
		requestPool[i], factPool[i] = d.request()
	}
	for range cases / requests {
		a, b, key := d.policy(t, false), d.policy(t, false), d.policy(t, true)
		for range requests {
			i := d.IntN(len(requestPool))
			want := n.evaluate(factPool[i], a.decoded, b.decoded, key.decoded)
			effects[want]++
			policies := []*Policy{a.compiled, b.compiled}
			if got := Allowed(requestPool[i], policies, key.compiled); got != (want == "Allow") {
				t.Fatalf("allowed %v, want %q: %v\n%s\n%s\n%s", got, want, factPool[i], a.text, b.text, key.text)
			}
		}
	}
	if min(effects["Allow"], effects["Deny"], effects[""]) < cases/10 {
		t.Errorf("the outcomes are %v, want each in at least a tenth of the cases", effects)
	}
}
