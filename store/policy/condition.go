package policy

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"
)

// The condition keys. KeyTag and KeyContext are prefixes, which a name follows.
const (
	KeySource      = "acs:SourceIp"
	KeyTime        = "acs:CurrentTime"
	KeySecure      = "acs:SecureTransport"
	KeyMFA         = "acs:MFAPresent" // always false
	KeyVPC         = "acs:SourceVpc"  // always absent
	KeyContextKeys = "kms:EncryptionContextKeys"
	KeyTag         = "kms:tag/"
	KeyContext     = "kms:EncryptionContext:"
)

// quantifier is the prefix of an operator that compares a set of request values.
type quantifier string

const (
	forAllValues quantifier = "ForAllValues:" // holds for the empty set
	forAnyValue  quantifier = "ForAnyValue:"  // does not hold for the empty set
)

// Condition holds if the request's value of Key matches any of Values. With a Not operator, it holds if the value
// matches none of them or is absent.
type Condition struct {
	Operator, Key string
	Values        []string

	operator
	quantifier   quantifier
	source, name string                      // a Key constant, and the name that follows it if it is a prefix
	matchers     []func(conditionValue) bool // one for each of Values

	// unsupported says why the condition cannot be evaluated. [Catalog.Validate] accepts that only in a statement for
	// another service. Should a request reach it anyway, it fails closed: it holds in a Deny and not in an Allow.
	unsupported error
	inDeny      bool
}

// A conditionValue is a parsed value from a request or a condition. Only the fields for its valueKind are set.
type conditionValue struct {
	text    string
	number  float64
	whole   int64 // distinguishes ids that are too long for a float64
	isWhole bool
	time    time.Time
	address netip.Addr
}

// valueKind is the type of the values that an operator compares. The string describes the type in error messages.
type valueKind string

const (
	kindString  valueKind = "a string"
	kindNumber  valueKind = "a number"
	kindDate    valueKind = "a time such as 2027-01-31T12:00:00Z"
	kindBool    valueKind = "true or false"
	kindAddress valueKind = "an address or a network such as 10.0.0.0/8"
)

// parse parses s as a value of kind k, and reports whether s is valid.
func (k valueKind) parse(s string) (v conditionValue, ok bool) {
	var err error
	switch k {
	case kindNumber:
		if strings.TrimLeft(s, "0123456789+-.eE") != "" { // ParseFloat would also accept NaN, Inf and 0x1p3
			return v, false
		}
		if !strings.ContainsAny(s, ".eE") {
			v.whole, err = strconv.ParseInt(s, 10, 64)
			v.isWhole = err == nil
		}
		v.number, err = strconv.ParseFloat(s, 64)
	case kindDate:
		v.time, err = time.Parse(time.RFC3339, s)
	case kindAddress:
		v.address, err = netip.ParseAddr(s)
	case kindBool:
		return conditionValue{text: s}, strings.EqualFold(s, "true") || strings.EqualFold(s, "false")
	default:
		v.text = s
	}
	return v, err == nil
}

// compare orders two numbers or two dates.
func (v conditionValue) compare(w conditionValue) int {
	if v.isWhole && w.isWhole {
		return cmp.Compare(v.whole, w.whole)
	}
	return cmp.Or(cmp.Compare(v.number, w.number), v.time.Compare(w.time))
}

// An operator describes a condition operator such as StringEquals. compile turns one value of the policy into a matcher
// for request values, and reports whether the policy's value is valid. not negates the result of the matchers.
type operator struct {
	kind    valueKind
	not     bool
	compile func(k valueKind, written string) (matcher func(conditionValue) bool, ok bool)
}

var operators = map[string]operator{
	"StringEquals":              {kindString, false, compileEquals},
	"StringNotEquals":           {kindString, true, compileEquals},
	"StringEqualsIgnoreCase":    {kindString, false, compileEqualFold},
	"StringNotEqualsIgnoreCase": {kindString, true, compileEqualFold},
	"StringLike":                {kindString, false, compileLike},
	"StringNotLike":             {kindString, true, compileLike},
	"NumericEquals":             {kindNumber, false, compileOrdered(0)},
	"NumericNotEquals":          {kindNumber, true, compileOrdered(0)},
	"NumericLessThan":           {kindNumber, false, compileOrdered(-1)},
	"NumericLessThanEquals":     {kindNumber, false, compileOrdered(-1, 0)},
	"NumericGreaterThan":        {kindNumber, false, compileOrdered(1)},
	"NumericGreaterThanEquals":  {kindNumber, false, compileOrdered(0, 1)},
	"DateEquals":                {kindDate, false, compileOrdered(0)},
	"DateNotEquals":             {kindDate, true, compileOrdered(0)},
	"DateLessThan":              {kindDate, false, compileOrdered(-1)},
	"DateLessThanEquals":        {kindDate, false, compileOrdered(-1, 0)},
	"DateGreaterThan":           {kindDate, false, compileOrdered(1)},
	"DateGreaterThanEquals":     {kindDate, false, compileOrdered(0, 1)},
	"Bool":                      {kindBool, false, compileEqualFold},
	"IpAddress":                 {kindAddress, false, compileNetwork},
	"NotIpAddress":              {kindAddress, true, compileNetwork},
}

func compileEquals(_ valueKind, written string) (func(conditionValue) bool, bool) {
	return func(v conditionValue) bool { return v.text == written }, true
}

func compileEqualFold(k valueKind, written string) (func(conditionValue) bool, bool) {
	_, ok := k.parse(written)
	return func(v conditionValue) bool { return strings.EqualFold(v.text, written) }, ok
}

func compileLike(_ valueKind, written string) (func(conditionValue) bool, bool) {
	p := newPattern(written, false)
	return func(v conditionValue) bool { return p.match(v.text) }, true
}

// compileOrdered returns the compile function of an operator on numbers or dates. The operator matches if comparing the
// request's value with the policy's gives one of signs: -1 for less, 0 for equal, 1 for greater.
func compileOrdered(signs ...int) func(valueKind, string) (func(conditionValue) bool, bool) {
	return func(k valueKind, written string) (func(conditionValue) bool, bool) {
		bound, ok := k.parse(written)
		return func(v conditionValue) bool { return slices.Contains(signs, v.compare(bound)) }, ok
	}
}

// compileNetwork compiles an address or a CIDR network. It rejects IPv4-mapped IPv6 notation, which would never match
// because callers' addresses are unmapped first.
func compileNetwork(k valueKind, written string) (func(conditionValue) bool, bool) {
	network, err := netip.ParsePrefix(written)
	if single, ok := k.parse(written); ok {
		network, err = single.address.Prefix(single.address.BitLen())
	}
	contains := func(v conditionValue) bool { return network.Contains(v.address.Unmap().WithZone("")) }
	return contains, err == nil && !network.Addr().Is4In6()
}

// keyKinds are the types of the fixed keys. A tag or a context value is parsed as the type that the operator takes.
var keyKinds = map[string]valueKind{
	KeySource:      kindAddress,
	KeyTime:        kindDate,
	KeySecure:      kindBool,
	KeyMFA:         kindBool,
	KeyVPC:         kindString,
	KeyContextKeys: kindString,
}

// newCondition compiles a condition. It records a problem in the field unsupported instead of failing.
func newCondition(op, key string, values []string, inDeny bool) Condition {
	c := Condition{Operator: op, Key: key, Values: values, source: key, inDeny: inDeny}
	for _, prefix := range []quantifier{forAllValues, forAnyValue} {
		if strings.HasPrefix(op, string(prefix)) {
			c.quantifier = prefix
		}
	}
	c.operator = operators[strings.TrimPrefix(op, string(c.quantifier))]
	for _, prefix := range []string{KeyTag, KeyContext} {
		if name, ok := strings.CutPrefix(key, prefix); ok {
			c.source = prefix
			c.name = name
		}
	}
	c.unsupported = c.compileValues()
	return c
}

// compileValues checks the condition's operator and key, and compiles a matcher for each value.
func (c *Condition) compileValues() error {
	keyKind, fixed := keyKinds[c.Key]
	switch {
	case c.compile == nil:
		return fmt.Errorf("unknown operator %.64q", c.Operator)
	case !fixed && c.name == "":
		return fmt.Errorf("unknown condition key %.64q; the supported keys are %s, %sKEY and %sNAME",
			c.Key, strings.Join(slices.Sorted(maps.Keys(keyKinds)), ", "), KeyTag, KeyContext)
	case fixed && keyKind != c.kind:
		return fmt.Errorf("%s cannot compare %s, which is %s", c.Operator, c.Key, keyKind)
	}
	for _, written := range c.Values {
		matcher, ok := c.compile(c.kind, written)
		if !ok {
			return fmt.Errorf("%s: %.64q is not %s", c.Operator, written, c.kind)
		}
		c.matchers = append(c.matchers, matcher)
	}
	return nil
}

// Holds reports whether the request satisfies the condition. A condition that cannot be evaluated holds in a Deny and
// does not hold in an Allow.
func (c *Condition) Holds(r *Request) bool {
	switch {
	case c.unsupported != nil:
		return c.inDeny
	case c.source == KeyContextKeys:
		return c.holdsForContextKeys(r)
	case c.quantifier != "" && c.isAbsent(r):
		return c.quantifier == forAllValues
	}
	v, ok := c.valueOf(r)
	return (ok && c.matches(v)) != c.not
}

// matches reports whether v matches any of the condition's values, ignoring negation.
func (c *Condition) matches(v conditionValue) bool {
	for _, matcher := range c.matchers {
		if matcher(v) {
			return true
		}
	}
	return false
}

// holdsForContextKeys tests the names in the encryption context. Without a quantifier, at least one name has to match,
// or none if the operator is negated.
func (c *Condition) holdsForContextKeys(r *Request) bool {
	needAll := c.quantifier == forAllValues || c.quantifier == "" && c.not
	for name := range r.Context.Encoded() {
		satisfied := c.matches(conditionValue{text: name}) != c.not
		if satisfied != needAll {
			return satisfied
		}
	}
	return needAll
}

// isAbsent reports whether the request has no value for the condition's key.
func (c *Condition) isAbsent(r *Request) bool {
	switch c.source {
	case KeyTag:
		_, present := r.Tags[c.name]
		return !present
	case KeyContext:
		_, present := r.Context.Value(c.name)
		return !present
	}
	return c.source == KeyVPC
}

// valueOf returns the request's value for the condition's key. It returns false if the value is absent or cannot be
// parsed as the operator's kind.
func (c *Condition) valueOf(r *Request) (conditionValue, bool) {
	switch c.source {
	case KeySource:
		from, err := netip.ParseAddrPort(r.Source)
		return conditionValue{address: from.Addr()}, err == nil
	case KeyTime:
		return conditionValue{time: r.Time.Truncate(time.Second)}, true
	case KeySecure:
		return conditionValue{text: strconv.FormatBool(r.Secure)}, true
	case KeyMFA:
		return conditionValue{text: "false"}, true
	case KeyTag:
		if s, ok := r.Tags[c.name]; ok {
			return c.kind.parse(s)
		}
	case KeyContext:
		if b, ok := r.Context.Value(c.name); ok {
			return c.kind.parse(unsafe.String(unsafe.SliceData(b), len(b))) // the string is not retained
		}
	}
	return conditionValue{}, false
}
