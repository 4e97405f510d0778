package policy

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Naming is how the ARNs of a region begin.
type Naming struct{ Region, Account string }

// Translate returns a policy that means in the region to what document means in the region from. It exchanges the two
// regions and the two accounts in each resource and principal, and keeps the rest of the text. Translating the result
// back gives the original, unless that has an escape in one of these names. Translate fails if a wildcard in a
// resource tells the regions apart.
func Translate(document string, from, to Naming) (string, error) {
	var errs []error
	translated, err := mapStrings(document, func(at position, value, escaped string) string {
		if !holdsARNs(at.field) {
			return escaped
		}
		exchanged := exchangeNames(value, from, to)
		if !isPrincipal(at.field) && !matchAlike(value, from, exchanged, to) {
			errs = append(errs, fmt.Errorf("its resource %.128q has no equivalent in %s", value, to.Region))
		}
		return escapeLike(exchangeNames(escaped, from, to), exchanged)
	})
	if err := errors.Join(append(errs, err)...); err != nil {
		return "", err
	}
	return translated, nil
}

func holdsARNs(field string) bool {
	return field == "Resource" || field == "NotResource" || isPrincipal(field)
}

func isPrincipal(field string) bool { return field == "Principal" || field == "NotPrincipal" }

// Adopt replaces the partner's region and account by those of own in each resource and principal, and keeps the rest of
// the text. Requests are authorized on the ARNs of the region that serves them, so the partner's would never match. A
// document that is not JSON is returned as it is, for the parser to reject.
func Adopt(document string, partner, own Naming) string {
	adopted, err := mapStrings(document, func(at position, value, escaped string) string {
		if !holdsARNs(at.field) {
			return escaped
		}
		return escapeLike(adoptNames(escaped, partner, own), adoptNames(value, partner, own))
	})
	if err != nil {
		return document
	}
	return adopted
}

func adoptNames(arn string, partner, own Naming) string {
	parts := strings.Split(arn, ":")
	for i, part := range parts {
		switch part {
		case partner.Region:
			parts[i] = own.Region
		case partner.Account:
			parts[i] = own.Account
		}
	}
	return strings.Join(parts, ":")
}

// RestrictsOnlyIn reports whether a Deny, or the NotResource of an Allow, names a resource by the partner's ARN but not
// by that of own. It then has no effect on that resource.
func (p *Policy) RestrictsOnlyIn(partner, own Naming) bool {
	for _, s := range p.Statements {
		if s.Deny == s.resources.not {
			continue
		}
		for _, entry := range s.resources.entries {
			adopted := adoptNames(entry.String(), partner, own)
			if !slices.ContainsFunc(s.resources.entries, func(other pattern) bool { return other.match(adopted) }) {
				return true
			}
		}
	}
	return false
}

// exchangeNames matches the parts of an ARN by value and not by position, because a * may span several parts.
func exchangeNames(arn string, a, b Naming) string {
	parts := strings.Split(arn, ":")
	for i, part := range parts {
		switch part {
		case a.Region:
			parts[i] = b.Region
		case b.Region:
			parts[i] = a.Region
		case a.Account:
			parts[i] = b.Account
		case b.Account:
			parts[i] = a.Account
		}
	}
	return strings.Join(parts, ":")
}

// matchAlike reports whether resource p matches the same keys, aliases, users and policies in region a as q in region b.
func matchAlike(p string, a Naming, q string, b Naming) bool {
	p = normalizeResource(p)
	q = normalizeResource(q)
	kms := func(n Naming) string { return "acs:kms:" + n.Region + ":" + n.Account + ":" }
	ram := func(n Naming) string { return "acs:ram:*:" + n.Account + ":" }
	return maps.Equal(remainders(p, kms(a)), remainders(q, kms(b))) &&
		maps.Equal(remainders(p, ram(a)), remainders(q, ram(b)))
}

// remainders returns the ends of a pattern that can be left after its start has matched prefix, which is ASCII. It omits
// those with a colon, which the last part of an ARN never has.
func remainders(pattern, prefix string) map[string]bool {
	pattern = starRuns.ReplaceAllString(pattern, "*") // so that each byte of prefix adds at most two offsets
	add := func(offsets map[int]bool, at int) {
		offsets[at] = true
		if strings.HasPrefix(pattern[at:], "*") {
			offsets[at+1] = true
		}
	}
	current := map[int]bool{}
	add(current, 0)
	for i := range len(prefix) {
		next := map[int]bool{}
		for at := range current {
			switch {
			case at == len(pattern):
			case pattern[at] == '*':
				add(next, at)
			case pattern[at] == '?' || pattern[at] == prefix[i]:
				add(next, at+1)
			}
		}
		current = next
	}
	ends := map[string]bool{}
	lastColon := strings.LastIndexByte(pattern, ':')
	for at := range current {
		if at > lastColon {
			ends[pattern[at:]] = true
		}
	}
	return ends
}

var starRuns = regexp.MustCompile(`\*{2,}`)

// IsAsStrictAs reports whether p has every Deny of q, and no Allow that q lacks. It compares whole statements, so false
// only means that p may permit more. Either policy may be nil.
func (p *Policy) IsAsStrictAs(q *Policy) bool {
	return isSubset(p.statementTexts(false), q.statementTexts(false)) &&
		isSubset(q.statementTexts(true), p.statementTexts(true))
}

// Has reports whether the policy has a Deny, or an Allow if deny is false.
func (p *Policy) Has(deny bool) bool { return len(p.statementTexts(deny)) > 0 }

// statementTexts returns the statements with one effect, without white space between their tokens.
func (p *Policy) statementTexts(deny bool) (texts []string) {
	if p == nil {
		return nil
	}
	for _, s := range p.Statements {
		if s.Deny == deny {
			texts = append(texts, string(marshal(json.RawMessage(s.Text))))
		}
	}
	return texts
}

func isSubset(part, whole []string) bool {
	return !slices.ContainsFunc(part, func(text string) bool { return !slices.Contains(whole, text) })
}

// TestsTags reports whether a condition of the policy depends on a key's tags. p may be nil.
func (p *Policy) TestsTags() bool {
	isTag := func(c Condition) bool { return strings.HasPrefix(strings.ToLower(c.Key), KeyTag) }
	return p != nil && slices.ContainsFunc(p.Statements, func(s Statement) bool {
		return slices.ContainsFunc(s.Conditions, isTag)
	})
}
