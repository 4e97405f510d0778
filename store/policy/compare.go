package policy

import (
	"hash/maphash"
	"slices"
	"strconv"
	"strings"
)

// When an action is allowed, where no condition has a say.
const (
	Always = "always"
	Never  = "never"
)

// Bearing are the statements that bear on one user and one resource with its tags, whatever else a request may have.
type Bearing []*Statement

// Of replaces b by those for the user, resource and tags of r. The key's policy may be nil.
func (b *Bearing) Of(r *Request, own []*Policy, key *Policy) {
	*b = (*b)[:0]
	for _, p := range own {
		b.add(r, p)
	}
	if key != nil {
		b.add(r, key)
	}
}

func (b *Bearing) add(r *Request, p *Policy) {
	wrongTag := func(c Condition) bool { return c.source == KeyTag && !c.Holds(r) }
	for i := range p.Statements {
		if s := &p.Statements[i]; s.isFor(r.User) && s.resources.match(r.Resource) && !slices.ContainsFunc(s.Conditions, wrongTag) {
			*b = append(*b, s)
		}
	}
}

var seed = maphash.MakeSeed()

// Sum is the same for the same statements, within one process.
func (b Bearing) Sum() uint64 {
	var h maphash.Hash
	h.SetSeed(seed)
	for _, s := range b {
		h.WriteString(s.Text)
	}
	return h.Sum64()
}

// When says when an action is allowed: Always, Never, or conditions in words.
func (b Bearing) When(action string) string {
	var allows, denies []string
	for _, s := range b {
		switch {
		case !s.actions.match(action):
		case s.Deny:
			denies = append(denies, s.openConditions())
		default:
			allows = append(allows, s.openConditions())
		}
	}
	if len(allows) == 0 || slices.Contains(denies, "") {
		return Never
	}
	when := Always
	if !slices.Contains(allows, "") {
		when = "if " + anyOf(allows)
	}
	if len(denies) > 0 {
		when += ", unless " + anyOf(denies)
	}
	return when
}

func anyOf(cases []string) string {
	slices.Sort(cases)
	return strings.Join(slices.Compact(cases), " or ")
}

// openConditions are those that a request decides.
func (s *Statement) openConditions() string {
	var all []string
	for _, c := range s.Conditions {
		if c.source == KeyTag {
			continue
		}
		values := make([]string, len(c.Values))
		for i, v := range slices.Sorted(slices.Values(c.Values)) {
			values[i] = strconv.Quote(v)
		}
		all = append(all, c.Key+" "+c.Operator+" "+strings.Join(values, ","))
	}
	return strings.Join(all, " and ")
}

// Difference is what changes for some actions, in the words of When.
type Difference struct {
	Actions       []string
	Before, After string
}

// Compare returns the differences among some actions.
func Compare(before, after Bearing, actions []string) (all []Difference) {
	for _, action := range actions {
		was, is := before.When(action), after.When(action)
		if was == is {
			continue
		}
		i := slices.IndexFunc(all, func(d Difference) bool { return d.Before == was && d.After == is })
		if i < 0 {
			i, all = len(all), append(all, Difference{Before: was, After: is})
		}
		all[i].Actions = append(all[i].Actions, action)
	}
	return all
}

// Resources returns what the statements name, with Resource or NotResource.
func (p *Policy) Resources() (all []string) {
	for _, s := range p.Statements {
		for _, r := range s.resources.any {
			all = append(all, r.head+r.rest+r.tail)
		}
	}
	return all
}
