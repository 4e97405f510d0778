package remote

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"meridian/cluster/migrate"
)

// Mapping assigns a destination key to each source key. Its rules are tried in order.
type Mapping struct {
	// Only, if not nil, has the keys whose rows move. The destination's rows under other keys are then kept without a
	// lookup, because those keys may be deleted, or belong to another application.
	Only *migrate.Selection

	rules []mappingRule
}

// mappingRule maps the keys whose name matches from to the key named to. Each pattern has at most one star.
type mappingRule struct {
	from, to string
	region   string       // the region in from, if from was given as an ARN
	isUsed   *atomic.Bool // set by targetWithinRegion
}

// ParseMapping parses rules of the form FROM => TO. FROM is an alias, key id or ARN in the source, or the name of a key
// of Vault. TO is an alias, key id or ARN in the destination. A star in FROM matches any text, and a star in TO is
// replaced by that text. Without rules, every alias maps to the alias of the same name.
func ParseMapping(rules []string) (Mapping, error) {
	if len(rules) == 0 {
		rules = []string{"alias/* => alias/*"}
	}
	var m Mapping
	for _, text := range rules {
		from, to, ok := strings.Cut(text, "=>")
		r := mappingRule{from: strings.TrimSpace(from), to: strings.TrimSpace(to), isUsed: new(atomic.Bool)}
		switch {
		case !ok || r.from == "" || r.to == "":
			return m, fmt.Errorf("mapping %q: use FROM => TO", text)
		case strings.Count(r.from, "*") > 1 || strings.Count(r.to, "*") > 1:
			return m, fmt.Errorf("mapping %q: each side can have at most one *", text)
		case strings.Contains(r.to, "*") && !strings.Contains(r.from, "*"):
			return m, fmt.Errorf("mapping %q: the * in %q has no matching * on the left side", text, r.to)
		}
		if strings.HasPrefix(r.from, arnPrefix) {
			r.region, r.from, ok = parseARN(r.from)
			if !ok {
				return m, fmt.Errorf(
					"mapping %q: a key ARN must be acs:kms:REGION:ACCOUNT:key/ID or acs:kms:REGION:ACCOUNT:alias/NAME",
					text,
				)
			}
		}
		m.rules = append(m.rules, r)
	}
	return m, nil
}

// arnPrefix starts the ARN of every key and alias.
const arnPrefix = "acs:kms:"

// parseARN returns the region and the key id or alias of acs:kms:REGION:ACCOUNT:key/ID or
// acs:kms:REGION:ACCOUNT:alias/NAME.
func parseARN(arn string) (region, name string, ok bool) {
	parts := strings.SplitN(strings.TrimPrefix(arn, arnPrefix), ":", 3)
	if len(parts) < 3 || parts[0] == "" {
		return "", "", false
	}
	region = parts[0]
	name = parts[2]
	if id, isID := strings.CutPrefix(name, "key/"); isID {
		return region, id, id != "" && !strings.HasPrefix(id, "alias/")
	}
	return region, name, strings.HasPrefix(name, "alias/")
}

// CheckSource returns an error if a rule names a key by an ARN of a region other than the source. No row could match
// such a rule.
func (m Mapping) CheckSource(region string) error {
	for _, r := range m.rules {
		if r.region != "" && r.region != region {
			return fmt.Errorf(
				"%s is given as a key of region %s, but the source region is %s", r.from, r.region, region,
			)
		}
	}
	return nil
}

// usesAliases reports whether any rule can match an alias. If none can, the aliases of source keys need not be listed.
func (m Mapping) usesAliases() bool {
	const alias = "alias/"
	return slices.ContainsFunc(m.rules, func(r mappingRule) bool {
		before, _, star := strings.Cut(r.from, "*")
		return strings.HasPrefix(before, alias) || star && strings.HasPrefix(alias, before)
	})
}

// Target returns the name of the destination key for a source key with the given names (its id and aliases). If a rule
// matches several names, the alphabetically first is used.
func (m Mapping) Target(names []string) (string, bool) {
	names = slices.Sorted(slices.Values(names))
	for _, r := range m.rules {
		for _, name := range names {
			if rest, ok := r.match(name); ok {
				return strings.Replace(r.to, "*", rest, 1), true
			}
		}
	}
	return "", false
}

// match reports whether name matches the rule, and returns the text matched by the star.
func (r mappingRule) match(name string) (rest string, ok bool) {
	before, after, star := strings.Cut(r.from, "*")
	if !star {
		return "", name == r.from
	}
	if len(name) < len(before)+len(after) || !strings.HasPrefix(name, before) || !strings.HasSuffix(name, after) {
		return "", false
	}
	return name[len(before) : len(name)-len(after)], true
}

// targetWithinRegion is Target for rows that stay in their region. names starts with the key's id, which is the result
// if no rule matches. So it is if the rule has itself produced one of the names, as alias/* => alias/new-* produces
// alias/new-a.
func (m Mapping) targetWithinRegion(names []string) string {
	for _, r := range m.rules {
		if strings.EqualFold(r.from, names[0]) {
			r.from = names[0]
		}
		target, matches := Mapping{rules: []mappingRule{r}}.Target(names)
		if !matches {
			continue
		}
		r.isUsed.Store(true)
		if slices.ContainsFunc(names, r.isOwnResult) {
			break
		}
		return target
	}
	return names[0]
}

// isOwnResult reports whether a name matches both sides of the rule, and the right side more closely.
func (r mappingRule) isOwnResult(name string) bool {
	_, isFrom := r.match(name)
	_, isTo := mappingRule{from: r.to}.match(name)
	return isFrom && isTo && len(r.to) > len(r.from)
}
