// Package policy reads RAM's language of policies, and judges requests by it. Judging takes no lock and allocates nothing, but for the
// error of a tag or context that a condition can't read as its number, time or address.
package policy

import (
	"slices"
	"strings"
	"time"

	"meridian/crypto"
)

// Policy is a document in the form in which it is judged. Once it is shared it is never modified.
type Policy struct {
	Name       string // for explanations; a key's has none
	Statements []Statement
}

// Statement allows or denies.
type Statement struct {
	Text       string // its JSON, as written
	Deny       bool
	Principals []string // of a key's policy, as written
	Conditions []Condition

	actions, resources patterns
	everybody          bool     // whom the policy is judged for
	users              []string // else their ids
}

// Request is what a user wants to do.
type Request struct {
	User             string // its id
	Action, Resource string
	Source           string // address and port
	Time             time.Time
	Secure           bool
	Tags             map[string]string // of the key
	Context          crypto.Context
}

// Allowed reports whether a policy of the user or that of the key allows a request, and none denies it. The key's may be nil.
func Allowed(r *Request, own []*Policy, key *Policy) bool {
	allowed, denied := key.judge(r)
	for _, p := range own {
		allows, denies := p.judge(r)
		allowed, denied = allowed || allows, denied || denies
	}
	return allowed && !denied
}

func (p *Policy) judge(r *Request) (allows, denies bool) {
	if p == nil {
		return false, false
	}
	for i := range p.Statements {
		if s := &p.Statements[i]; s.Covers(r) && s.unmet(r) == nil {
			allows, denies = allows || !s.Deny, denies || s.Deny
		}
	}
	return allows, denies
}

// Covers reports whether the statement is about the request's user, action and resource, whatever its conditions say.
func (s *Statement) Covers(r *Request) bool {
	return s.isFor(r.User) && s.actions.match(r.Action) && s.resources.match(r.Resource)
}

func (s *Statement) isFor(user string) bool { return s.everybody || slices.Contains(s.users, user) }

func (s *Statement) unmet(r *Request) *Condition {
	for i := range s.Conditions {
		if c := &s.Conditions[i]; !c.Holds(r) {
			return c
		}
	}
	return nil
}

// IsFor reports whether a key's policy, which may be nil, allows or denies a user anything.
func (p *Policy) IsFor(user string) bool {
	return p != nil && slices.ContainsFunc(p.Statements, func(s Statement) bool { return s.isFor(user) })
}

// Offers reports whether a statement allows an action on anything.
func (p *Policy) Offers(action string) bool {
	return slices.ContainsFunc(p.Statements, func(s Statement) bool { return !s.Deny && s.actions.match(action) })
}

// Plain reports whether the policy only allows, by Action and Resource: all that the first release took.
func (p *Policy) Plain() bool {
	return !slices.ContainsFunc(p.Statements, func(s Statement) bool {
		return s.Deny || s.actions.not || s.resources.not || len(s.Conditions) > 0
	})
}

// Users returns the names of the account's users that a key's policy has as principals, sorted.
func (p *Policy) Users(account string) (names []string) {
	for _, s := range p.Statements {
		for _, principal := range s.Principals {
			if name, ok := strings.CutPrefix(principal, UserARN(account, "")); ok {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Bind gives the principals of a key's policy their meaning; ids are those of users by name. It returns the principals that are
// denied something and stand for nobody.
func (p *Policy) Bind(account string, ids map[string]string) (deniedInVain []string) {
	whole := []string{"*", "acs:ram::" + account + ":*", RootARN(account)}
	for i := range p.Statements {
		s := &p.Statements[i]
		for _, principal := range s.Principals {
			name, isUser := strings.CutPrefix(principal, UserARN(account, ""))
			switch {
			case slices.Contains(whole, principal):
				s.everybody = s.Deny // every key's default policy allows the account everything
			case isUser && ids[name] != "":
				s.users = append(s.users, ids[name])
			case s.Deny:
				deniedInVain = append(deniedInVain, principal)
			}
		}
	}
	return deniedInVain
}

// RootARN and UserARN name principals.
func RootARN(account string) string       { return "acs:ram::" + account + ":root" }
func UserARN(account, name string) string { return "acs:ram::" + account + ":user/" + name }
