package policy

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
)

// Comparer finds the statements that apply to each of many users on each of many resources, before and after a change.
// There can be a billion such pairs. So it groups the resources by [Class], matches each distinct scope at most once
// per resource, and identifies a set of statements by a sum, under which the caller can cache the result of [Compare].
// A Comparer is not safe for concurrent use.
type Comparer struct {
	scopes     []scope
	indexOf    map[string]int // maps Statement.scopeText to an index of scopes
	candidates scopeIndex

	resource            Request
	isLocal             bool
	generation          int // counts calls of SetResource
	keyBefore, keyAfter StatementSet
}

// scope stands for all statements with the same resources and tag conditions.
type scope struct {
	statement  *Statement
	generation int // the Comparer.generation for which matches was computed
	matches    bool
}

// Subject is a user whose permissions are compared. Its statements are grouped by how the change affects their policy.
type Subject struct {
	user                      Request
	isForeign                 bool
	unchanged, removed, added []scopedStatement
}

// A scopedStatement is a statement with the index of its scope in Comparer.scopes.
type scopedStatement struct {
	*Statement
	scope int
}

// Sums are order-independent hashes of the statements that apply before and after a change. They are comparable only
// within one process.
type Sums struct{ Before, After uint64 }

// User identifies a user to a [Comparer].
type User struct {
	ID, Name  string
	IsForeign bool // the user was created in the region's partner, so Request.NamedOnly holds for local keys
}

// Resource describes a resource to a [Comparer]. Only a key has more than an ARN.
type Resource struct {
	ARN           string
	Tags          map[string]string
	IsLocal       bool
	Before, After *Policy // the key's policy before and after the change; each may be nil
}

// AddSubject registers a user with the user's policies before and after the change. Policies are compared by pointer.
func (c *Comparer) AddSubject(u User, before, after []*Policy) *Subject {
	h := &Subject{user: Request{User: u.ID, UserName: u.Name}, isForeign: u.IsForeign}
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

// ChangedKeys returns the key ids, as written, in the statements that the change adds or removes. If ok is true, the
// change affects no other resource: every entry ends in ":key/" and a literal id, and only a key's ARN has ":key/".
func (h *Subject) ChangedKeys() (ids []string, ok bool) {
	for _, s := range slices.Concat(h.removed, h.added) {
		isSame := func(other scopedStatement) bool { return other.scope == s.scope && other.sum == s.sum }
		if slices.ContainsFunc(h.removed, isSame) && slices.ContainsFunc(h.added, isSame) {
			continue
		}
		for _, entry := range s.resources.entries {
			_, id, isKey := strings.Cut(entry.String(), ":key/")
			if s.resources.not || !isKey || strings.ContainsAny(id, "*?") {
				return nil, false
			}
			ids = append(ids, id)
		}
	}
	return ids, true
}

// appendScoped appends the statements of p to all, and registers the scopes that are new.
func (c *Comparer) appendScoped(all []scopedStatement, p *Policy) []scopedStatement {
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
			c.candidates.add(index, s)
		}
		all = append(all, scopedStatement{s, index})
	}
	return all
}

// SetResource selects the resource for the following calls.
func (c *Comparer) SetResource(r Resource) {
	c.resource = Request{Resource: r.ARN, Tags: r.Tags}
	c.isLocal = r.IsLocal
	c.generation++
	c.keyBefore = c.appendInScope(c.keyBefore[:0], r.Before)
	c.keyAfter = c.appendInScope(c.keyAfter[:0], r.After)
}

// appendInScope appends the statements of a key's policy that match the selected resource. key may be nil.
func (c *Comparer) appendInScope(b StatementSet, key *Policy) StatementSet {
	if key == nil {
		return b
	}
	for i := range key.Statements {
		if s := &key.Statements[i]; s.MatchesScope(&c.resource) {
			b = append(b, s)
		}
	}
	return b
}

// Sums returns the hashes of a user's statements on the selected resource. If the change does not affect those
// statements, it returns zero sums and false.
func (c *Comparer) Sums(h *Subject) (sums Sums, changed bool) {
	sums.Before = c.sumUserStatements(h, h.removed) + h.sumKeyStatements(c.keyBefore)
	sums.After = c.sumUserStatements(h, h.added) + h.sumKeyStatements(c.keyAfter)
	if sums.Before == sums.After {
		return Sums{}, false
	}
	unchanged := c.sumUserStatements(h, h.unchanged)
	return Sums{sums.Before + unchanged, sums.After + unchanged}, true
}

// sumUserStatements adds up the hashes of the statements that match the selected resource.
func (c *Comparer) sumUserStatements(h *Subject, statements []scopedStatement) (sum uint64) {
	for _, s := range statements {
		if c.reaches(h, s) {
			sum += s.sum
		}
	}
	return sum
}

// sumKeyStatements adds up the hashes of the key policy statements that apply to the user.
func (h *Subject) sumKeyStatements(statements StatementSet) (sum uint64) {
	for _, s := range statements {
		if s.appliesTo(&h.user) {
			sum += s.sum
		}
	}
	return sum
}

// reaches reports whether a statement of a user's policies applies to the selected resource.
func (c *Comparer) reaches(h *Subject, s scopedStatement) bool {
	isNamedOnly := c.isLocal && h.isForeign
	return c.scopeMatches(s.scope) && !(isNamedOnly && s.allowsByPattern(c.resource.Resource))
}

// scopeMatches reports whether a scope matches the selected resource. It caches the result until the next SetResource.
func (c *Comparer) scopeMatches(index int) bool {
	s := &c.scopes[index]
	if s.generation != c.generation {
		s.generation = c.generation
		s.matches = s.statement.MatchesScope(&c.resource)
	}
	return s.matches
}

// Statements returns the statements that apply to a user on the selected resource, before and after the change.
func (c *Comparer) Statements(h *Subject) (before, after StatementSet) {
	collect := func(userPolicies []scopedStatement, ofKey StatementSet) (b StatementSet) {
		for _, s := range slices.Concat(h.unchanged, userPolicies) {
			if c.reaches(h, s) {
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

// MatchesScope reports whether the statement matches a request's resource and tags.
func (s *Statement) MatchesScope(r *Request) bool {
	for i := range s.Conditions {
		if c := &s.Conditions[i]; c.source == KeyTag && !c.Holds(r) {
			return false
		}
	}
	return s.resources.match(r.Resource)
}

// scopeText encodes everything that MatchesScope reads, so statements with equal texts match the same resources.
func (s *Statement) scopeText() string {
	text := fmt.Sprintf("%t %q", s.resources.not, s.resources.entries)
	for _, c := range s.Conditions {
		if c.source == KeyTag {
			text += fmt.Sprintf(" %t %q %q %q", c.inDeny, c.Operator, c.Key, c.Values)
		}
	}
	return text
}

var sumSeed = maphash.MakeSeed()

// computeSum sets s.sum to a hash of everything that [StatementSet.When] reads of the statement.
func (s *Statement) computeSum() {
	text := fmt.Sprintf("%t %t %q %s", s.Deny, s.actions.not, s.actions.entries, s.conditionText)
	s.sum = maphash.String(sumSeed, text)
}
