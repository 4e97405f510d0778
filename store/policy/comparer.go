package policy

import (
	"fmt"
	"hash/maphash"
	"slices"
)

// Comparer finds the statements that apply to each of many users on each of many resources, before and after a change.
// There can be ten million such pairs. So it matches each distinct scope once per resource, and identifies a set of
// statements by a sum, under which the caller can cache the result of [Compare].
type Comparer struct {
	scopes  []scope
	indexOf map[string]int // of scopes, by Statement.scopeText

	resource            Request
	generation          int // counts calls of SetResource
	keyBefore, keyAfter Bearing
}

// scope stands for all statements with the same resources and tag conditions.
type scope struct {
	statement  *Statement
	generation int // for which matches was computed
	matches    bool
}

// Holder is a user with the statements of its policies.
type Holder struct {
	user                      Request
	unchanged, removed, added []scoped
}

type scoped struct {
	*Statement
	scope int
}

// Sums identify the statements that apply before and after a change, within one process.
type Sums struct{ Before, After uint64 }

// AddHolder registers a user with its policies before and after the change.
func (c *Comparer) AddHolder(id, name string, before, after []*Policy) *Holder {
	h := &Holder{user: Request{User: id, UserName: name}}
	for _, p := range before {
		if slices.Contains(after, p) {
			h.unchanged = c.appendScoped(h.unchanged, p)
		} else {
			h.removed = c.appendScoped(h.removed, p)
		}
	}
	for _, p := range after {
		if !slices.Contains(before, p) {
			h.added = c.appendScoped(h.added, p)
		}
	}
	return h
}

func (c *Comparer) appendScoped(all []scoped, p *Policy) []scoped {
	if c.indexOf == nil {
		c.indexOf = map[string]int{}
	}
	for i := range p.Statements {
		s := &p.Statements[i]
		text := s.scopeText()
		index, known := c.indexOf[text]
		if !known {
			index = len(c.scopes)
			c.indexOf[text] = index
			c.scopes = append(c.scopes, scope{statement: s})
		}
		all = append(all, scoped{s, index})
	}
	return all
}

// SetResource selects the resource for the following calls. A key also has tags, and a policy before and after the
// change; each may be nil.
func (c *Comparer) SetResource(resource string, tags map[string]string, keyBefore, keyAfter *Policy) {
	c.resource = Request{Resource: resource, Tags: tags}
	c.generation++
	c.keyBefore = c.inScope(c.keyBefore[:0], keyBefore)
	c.keyAfter = c.inScope(c.keyAfter[:0], keyAfter)
}

func (c *Comparer) inScope(b Bearing, key *Policy) Bearing {
	if key == nil {
		return b
	}
	for i := range key.Statements {
		if s := &key.Statements[i]; s.hasInScope(&c.resource) {
			b = append(b, s)
		}
	}
	return b
}

// Sums identifies a user's statements on the resource. changed is false if the change leaves them as they are.
func (c *Comparer) Sums(h *Holder) (sums Sums, changed bool) {
	sums.Before = c.sumOwn(h.removed) + h.sumKey(c.keyBefore)
	sums.After = c.sumOwn(h.added) + h.sumKey(c.keyAfter)
	if sums.Before == sums.After {
		return Sums{}, false
	}
	unchanged := c.sumOwn(h.unchanged)
	return Sums{sums.Before + unchanged, sums.After + unchanged}, true
}

func (c *Comparer) sumOwn(statements []scoped) (sum uint64) {
	for _, s := range statements {
		if c.matches(s.scope) {
			sum += s.sum
		}
	}
	return sum
}

func (h *Holder) sumKey(statements Bearing) (sum uint64) {
	for _, s := range statements {
		if s.appliesTo(&h.user) {
			sum += s.sum
		}
	}
	return sum
}

func (c *Comparer) matches(index int) bool {
	s := &c.scopes[index]
	if s.generation != c.generation {
		s.generation = c.generation
		s.matches = s.statement.hasInScope(&c.resource)
	}
	return s.matches
}

// Statements returns a user's statements on the resource.
func (c *Comparer) Statements(h *Holder) (before, after Bearing) {
	collect := func(own []scoped, ofKey Bearing) (b Bearing) {
		for _, s := range slices.Concat(h.unchanged, own) {
			if c.matches(s.scope) {
				b = append(b, s.Statement)
			}
		}
		for _, s := range ofKey {
			if s.appliesTo(&h.user) {
				b = append(b, s)
			}
		}
		return b
	}
	return collect(h.removed, c.keyBefore), collect(h.added, c.keyAfter)
}

// hasInScope reports whether the statement matches a request's resource and tags.
func (s *Statement) hasInScope(r *Request) bool {
	for i := range s.Conditions {
		if c := &s.Conditions[i]; c.source == KeyTag && !c.Holds(r) {
			return false
		}
	}
	return s.resources.match(r.Resource)
}

// scopeText is equal for statements for which hasInScope is.
func (s *Statement) scopeText() string {
	text := fmt.Sprintf("%t %q", s.resources.not, s.resources.any)
	for _, c := range s.Conditions {
		if c.source == KeyTag {
			text += fmt.Sprintf(" %t %q %q %q", c.inDeny, c.Operator, c.Key, c.Values)
		}
	}
	return text
}

var sumSeed = maphash.MakeSeed()

// computeSum hashes everything that [Bearing.When] reads of the statement.
func (s *Statement) computeSum() {
	s.sum = maphash.String(sumSeed, fmt.Sprintf("%t %t %q %s", s.Deny, s.actions.not, s.actions.any, s.openConditions()))
}
