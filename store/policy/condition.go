package policy

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"
)

// The keys of conditions. The last two go on with a name.
const (
	KeySource  = "acs:SourceIp"
	KeyTime    = "acs:CurrentTime"
	KeySecure  = "acs:SecureTransport"
	KeyTag     = "kms:tag/"
	KeyContext = "kms:EncryptionContext:"
)

// Condition holds if the request's value of Key fits any of Values; with a Not operator, if it fits none or there is none.
type Condition struct {
	Operator, Key string
	Values        []string

	operator
	source, name string // one of the keys above, and what follows it
	fits         []func(value) bool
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

// keyKinds are of the keys without a name. Tags and contexts are read as what the operator takes.
var keyKinds = map[string]kind{KeySource: address, KeyTime: date, KeySecure: boolean}

func newCondition(op, key string, values []string) (Condition, error) {
	c := Condition{Operator: op, Key: key, Values: values, operator: operators[op], source: key}
	for _, prefix := range []string{KeyTag, KeyContext} {
		if name, ok := strings.CutPrefix(key, prefix); ok {
			c.source, c.name = prefix, name
		}
	}
	switch has, known := keyKinds[key]; {
	case c.compile == nil:
		return c, fmt.Errorf("there is no operator %.64q", op)
	case !known && c.name == "":
		return c, fmt.Errorf("there is no condition key %.64q; there are %s, %s, %s, %sKEY and %sNAME", key, KeySource, KeyTime, KeySecure, KeyTag, KeyContext)
	case known && has != c.kind:
		return c, fmt.Errorf("%s does not compare %s, which is %s", op, key, has)
	}
	for _, written := range values {
		fits, ok := c.compile(c.kind, written)
		if !ok {
			return c, fmt.Errorf("%s: %.64q is not %s", op, written, c.kind)
		}
		c.fits = append(c.fits, fits)
	}
	return c, nil
}

// Holds judges the condition.
func (c *Condition) Holds(r *Request) bool {
	if v, ok := c.valueOf(r); ok {
		for _, fits := range c.fits {
			if fits(v) {
				return !c.not
			}
		}
	}
	return c.not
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
