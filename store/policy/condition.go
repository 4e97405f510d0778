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
	source, name string // one of the keys above, and what follows it
	fits         []func(value) bool

	// unsupported says why the condition cannot be evaluated. [Catalog.Validate] accepts that only in a statement for
	// another service. Should a request reach it anyway, it fails closed: it holds in a Deny and not in an Allow.
	unsupported error
	inDeny      bool
}

// value is one of a request, or of a condition, in the field of its kind.
type value struct {
	text    string
	number  float64
	whole   int64 // tells apart ids that are too long for number
	isWhole bool
	time    time.Time
	address netip.Addr
}

type kind string

const (
	text    kind = "a text"
	number  kind = "a number"
	date    kind = "a time such as 2027-01-31T12:00:00Z"
	boolean kind = "true or false"
	address kind = "an address or a network such as 10.0.0.0/8"
)

func (k kind) read(s string) (v value, ok bool) {
	var err error
	switch k {
	case number:
		if strings.TrimLeft(s, "0123456789+-.eE") != "" { // ParseFloat takes NaN, Inf and 0x1p3 too
			return v, false
		}
		if !strings.ContainsAny(s, ".eE") {
			v.whole, err = strconv.ParseInt(s, 10, 64)
			v.isWhole = err == nil
		}
		v.number, err = strconv.ParseFloat(s, 64)
	case date:
		v.time, err = time.Parse(time.RFC3339, s)
	case address:
		v.address, err = netip.ParseAddr(s)
	case boolean:
		return value{text: s}, strings.EqualFold(s, "true") || strings.EqualFold(s, "false")
	default:
		v.text = s
	}
	return v, err == nil
}

// compare is for numbers and dates.
func (v value) compare(w value) int {
	if v.isWhole && w.isWhole {
		return cmp.Compare(v.whole, w.whole)
	}
	return cmp.Or(cmp.Compare(v.number, w.number), v.time.Compare(w.time))
}

type operator struct {
	kind    kind
	not     bool
	compile func(k kind, written string) (fits func(value) bool, ok bool)
}

var operators = map[string]operator{
	"StringEquals":              {text, false, equal},
	"StringNotEquals":           {text, true, equal},
	"StringEqualsIgnoreCase":    {text, false, equalFold},
	"StringNotEqualsIgnoreCase": {text, true, equalFold},
	"StringLike":                {text, false, like},
	"StringNotLike":             {text, true, like},
	"NumericEquals":             {number, false, ordered(0)},
	"NumericNotEquals":          {number, true, ordered(0)},
	"NumericLessThan":           {number, false, ordered(-1)},
	"NumericLessThanEquals":     {number, false, ordered(-1, 0)},
	"NumericGreaterThan":        {number, false, ordered(1)},
	"NumericGreaterThanEquals":  {number, false, ordered(0, 1)},
	"DateEquals":                {date, false, ordered(0)},
	"DateNotEquals":             {date, true, ordered(0)},
	"DateLessThan":              {date, false, ordered(-1)},
	"DateLessThanEquals":        {date, false, ordered(-1, 0)},
	"DateGreaterThan":           {date, false, ordered(1)},
	"DateGreaterThanEquals":     {date, false, ordered(0, 1)},
	"Bool":                      {boolean, false, equalFold},
	"IpAddress":                 {address, false, within},
	"NotIpAddress":              {address, true, within},
}

func equal(_ kind, written string) (func(value) bool, bool) {
	return func(v value) bool { return v.text == written }, true
}

func equalFold(k kind, written string) (func(value) bool, bool) {
	_, ok := k.read(written)
	return func(v value) bool { return strings.EqualFold(v.text, written) }, ok
}

func like(_ kind, written string) (func(value) bool, bool) {
	p := newPattern(written, false)
	return func(v value) bool { return p.match(v.text) }, true
}

func ordered(signs ...int) func(kind, string) (func(value) bool, bool) {
	return func(k kind, written string) (func(value) bool, bool) {
		bound, ok := k.read(written)
		return func(v value) bool { return slices.Contains(signs, v.compare(bound)) }, ok
	}
}

// within refuses IPv4 that is written as IPv6, which no caller's address is.
func within(k kind, written string) (func(value) bool, bool) {
	network, err := netip.ParsePrefix(written)
	if one, ok := k.read(written); ok {
		network, err = one.address.Prefix(one.address.BitLen())
	}
	return func(v value) bool { return network.Contains(v.address.Unmap().WithZone("")) }, err == nil && !network.Addr().Is4In6()
}

// keyKinds are the types of the fixed keys. A tag or a context value is parsed as the type that the operator takes.
var keyKinds = map[string]kind{
	KeySource:      address,
	KeyTime:        date,
	KeySecure:      boolean,
	KeyMFA:         boolean,
	KeyVPC:         text,
	KeyContextKeys: text,
}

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

func (c *Condition) compileValues() error {
	keyKind, fixed := keyKinds[c.Key]
	switch {
	case c.compile == nil:
		return fmt.Errorf("there is no operator %.64q", c.Operator)
	case !fixed && c.name == "":
		return fmt.Errorf("there is no condition key %.64q; there are %s, %sKEY and %sNAME",
			c.Key, strings.Join(slices.Sorted(maps.Keys(keyKinds)), ", "), KeyTag, KeyContext)
	case fixed && keyKind != c.kind:
		return fmt.Errorf("%s does not compare %s, which is %s", c.Operator, c.Key, keyKind)
	}
	for _, written := range c.Values {
		fits, ok := c.compile(c.kind, written)
		if !ok {
			return fmt.Errorf("%s: %.64q is not %s", c.Operator, written, c.kind)
		}
		c.fits = append(c.fits, fits)
	}
	return nil
}

// extended reports whether builds before feature level 7 reject the condition.
func (c *Condition) extended() bool {
	return c.unsupported != nil || c.quantifier != "" || c.Key == KeyMFA || c.Key == KeyVPC || c.Key == KeyContextKeys
}

// Holds evaluates the condition.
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

func (c *Condition) matches(v value) bool {
	for _, fits := range c.fits {
		if fits(v) {
			return true
		}
	}
	return false
}

// holdsForContextKeys tests the names in the encryption context. Without a quantifier, one name has to match, or with
// a Not operator none.
func (c *Condition) holdsForContextKeys(r *Request) bool {
	needAll := c.quantifier == forAllValues || c.quantifier == "" && c.not
	for name := range r.Context.Encoded() {
		satisfied := c.matches(value{text: name}) != c.not
		if satisfied != needAll {
			return satisfied
		}
	}
	return needAll
}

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

func (c *Condition) valueOf(r *Request) (value, bool) {
	switch c.source {
	case KeySource:
		from, err := netip.ParseAddrPort(r.Source)
		return value{address: from.Addr()}, err == nil
	case KeyTime:
		return value{time: r.Time.Truncate(time.Second)}, true
	case KeySecure:
		return value{text: strconv.FormatBool(r.Secure)}, true
	case KeyMFA:
		return value{text: "false"}, true
	case KeyTag:
		if s, ok := r.Tags[c.name]; ok {
			return c.kind.read(s)
		}
	case KeyContext:
		if b, ok := r.Context.Value(c.name); ok {
			return c.kind.read(unsafe.String(unsafe.SliceData(b), len(b))) // nothing keeps it
		}
	}
	return value{}, false
}
