// Package policy parses and evaluates policies in the language of Alibaba Cloud RAM.
//
// [Parse] and [ParseKey] compile a document into a [Policy]. [Allowed] authorizes a [Request]: it needs a matching
// Allow and no matching Deny. [Explain] gives the reason for a denial, a [Catalog] validates and lints policies, and a
// [Comparer] computes how a change affects users' permissions.
//
// Evaluation takes no lock. It allocates only for the parse error when a tag or context value is not the number, time
// or address that a condition expects.
package policy

import (
	"slices"
	"strings"
	"time"

	"meridian/crypto"
)

// Policy is a compiled policy document. It must not be modified once it is shared.
type Policy struct {
	Name       string // used in explanations; empty for a key policy
	Statements []Statement
}

// Statement is one Allow or Deny rule of a policy.
type Statement struct {
	Text       string // its JSON, as written
	Deny       bool
	Principals []string // as written; only in a key policy
	// NotPrincipals takes the place of Principals in a Deny of a key policy that applies to all other users.
	NotPrincipals []string
	Conditions    []Condition

	actions, resources patternList
	allUsers           bool     // the statement applies to every user for whom the policy is evaluated
	users              []string // otherwise, the ids of the users that it applies to
	exceptedUsers      []string // the ids of NotPrincipals; a later user of the same name is not excepted
	deniedNames        []string // a Deny also applies to any later user of the same name
	conditionText      string   // the result of describeRequestConditions
	sum                uint64   // see computeSum
}

// Request describes an operation to authorize.
type Request struct {
	User             string // the user's id
	UserName         string
	Action, Resource string
	Source           string // the caller's address and port
	Time             time.Time
	Secure           bool
	Tags             map[string]string // the key's tags
	Context          crypto.Context

	// DecryptAction is set for a request that passes a plaintext on to another key or region. It is the permission that
	// would decrypt the same ciphertext. If a Deny overrides an Allow of that permission, this request is denied too,
	// unless the Deny's NotAction names it.
	DecryptAction string
	// NamedOnly is set if the Allows of the user's policies count only where they name the key by its id.
	NamedOnly bool

	standsFor string // set by asDecryption: the action of the original request
}

// Allowed reports whether one of the user's policies or the key's policy allows a request, and none denies it. It also
// denies the request if a Deny overrides an Allow of r.DecryptAction. key may be nil.
func Allowed(r *Request, userPolicies []*Policy, key *Policy) bool {
	allowed, denied := evaluate(r, userPolicies, key)
	return allowed && !denied && (r.DecryptAction == "" || !isDecryptOverridden(r, userPolicies, key))
}

// evaluate reports whether any of the policies has a matching Allow, and whether any has a matching Deny.
func evaluate(r *Request, userPolicies []*Policy, key *Policy) (allowed, denied bool) {
	allowed, denied = key.evaluate(r)
	for _, p := range userPolicies {
		allows, denies := p.evaluate(r)
		allowed = allowed || allows
		denied = denied || denies
	}
	return allowed, denied
}

// isDecryptOverridden reports whether a Deny overrides an Allow of r.DecryptAction. A Deny alone is not enough: a user
// who was never allowed to decrypt, such as a migration client, was deliberately permitted to move ciphertexts and
// keeps that permission.
func isDecryptOverridden(r *Request, userPolicies []*Policy, key *Policy) bool {
	decrypt := r.asDecryption()
	allowed, denied := evaluate(&decrypt, userPolicies, key)
	return allowed && denied
}

// asDecryption returns a copy of the request with DecryptAction as its action.
func (r *Request) asDecryption() Request {
	decrypt := *r
	decrypt.Action = r.DecryptAction
	decrypt.DecryptAction = ""
	decrypt.standsFor = r.Action
	return decrypt
}

// The permissions that pass on the plaintext of a ciphertext, and those that decrypt it.
const (
	ActionReEncryptFrom     = "kms:ReEncryptFrom"
	ActionExportDataKey     = "kms:ExportDataKey"
	ActionDecrypt           = "kms:Decrypt"
	ActionAsymmetricDecrypt = "kms:AsymmetricDecrypt"
)

// evaluate reports whether the policy has a matching Allow, and whether it has a matching Deny. p may be nil.
func (p *Policy) evaluate(r *Request) (allows, denies bool) {
	if p == nil {
		return false, false
	}
	for i := range p.Statements {
		if s := &p.Statements[i]; s.Covers(r) && s.firstUnmetCondition(r) == nil {
			allows = allows || !s.Deny
			denies = denies || s.Deny
		}
	}
	return allows, denies
}

// Covers reports whether the statement matches the request's user, action and resource, ignoring its conditions.
func (s *Statement) Covers(r *Request) bool {
	if r.NamedOnly && s.allowsByPattern(r.Resource) {
		return false
	}
	return s.appliesTo(r) && s.matchesAction(r) && s.resources.match(r.Resource)
}

func (s *Statement) matchesAction(r *Request) bool {
	return s.actions.match(r.Action) && (r.standsFor == "" || !s.excepts(r.standsFor))
}

// excepts reports whether the statement is a Deny whose NotAction names the action.
func (s *Statement) excepts(action string) bool {
	return s.Deny && s.actions.not && !s.actions.match(action)
}

// allowsByPattern reports whether the statement is an Allow of a user's policy that does not name the key by its id.
func (s *Statement) allowsByPattern(keyARN string) bool {
	return !s.Deny && s.Principals == nil && !s.resources.namesKey(keyARN)
}

func (s *Statement) isFor(user string) bool {
	return s.allUsers && !slices.Contains(s.exceptedUsers, user) || slices.Contains(s.users, user)
}

// appliesTo reports whether the statement applies to the request's user, by id or, for a Deny, by name.
func (s *Statement) appliesTo(r *Request) bool {
	return s.isFor(r.User) || slices.Contains(s.deniedNames, r.UserName)
}

// firstUnmetCondition returns the first condition that the request does not satisfy, or nil.
func (s *Statement) firstUnmetCondition(r *Request) *Condition {
	for i := range s.Conditions {
		if c := &s.Conditions[i]; !c.Holds(r) {
			return c
		}
	}
	return nil
}

// IsFor reports whether a bound key policy has an Allow or a Deny that applies to the user with the given id. A Deny
// for the whole account applies to every id. p may be nil.
func (p *Policy) IsFor(user string) bool {
	return p != nil && slices.ContainsFunc(p.Statements, func(s Statement) bool { return s.isFor(user) })
}

// DeniesName reports whether a key policy has a Deny that names the user, and that [Policy.Bind] resolved. A Deny for
// the whole account does not count. p may be nil.
func (p *Policy) DeniesName(name string) bool {
	return p != nil && slices.ContainsFunc(p.Statements, func(s Statement) bool {
		return slices.Contains(s.deniedNames, name)
	})
}

// HasNotPrincipal reports whether a key policy has a NotPrincipal.
func (p *Policy) HasNotPrincipal() bool {
	return slices.ContainsFunc(p.Statements, func(s Statement) bool { return s.NotPrincipals != nil })
}

// AllowsAction reports whether any Allow statement matches the action, regardless of resources, conditions and Deny
// statements.
func (p *Policy) AllowsAction(action string) bool {
	return slices.ContainsFunc(p.Statements, func(s Statement) bool { return !s.Deny && s.actions.match(action) })
}

// Plain reports whether the policy uses only the features of the first release: Allow statements with Action and
// Resource, and no conditions.
func (p *Policy) Plain() bool {
	return !slices.ContainsFunc(p.Statements, func(s Statement) bool {
		return s.Deny || s.actions.not || s.resources.not || len(s.Conditions) > 0
	})
}

// Users returns the sorted, distinct names of the account's users that a key policy lists as principals, or excepts.
func (p *Policy) Users(account string) (names []string) {
	for _, s := range p.Statements {
		for _, principal := range slices.Concat(s.Principals, s.NotPrincipals) {
			if name, ok := strings.CutPrefix(principal, UserARN(account, "")); ok {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Bind resolves the principals of a key policy to users. It modifies p, so it must run before p is shared. ids maps
// user names to user ids. A principal for the whole account covers every user in a Deny, and no user in an Allow. Bind
// returns the principals of Deny statements that match no user, and so have no effect.
func (p *Policy) Bind(account string, ids map[string]string) (unresolvedDenies []string) {
	wholeAccount := []string{"*", "acs:ram::" + account + ":*", RootARN(account)}
	for i := range p.Statements {
		s := &p.Statements[i]
		for _, principal := range s.NotPrincipals {
			s.allUsers = true
			if name, isUser := strings.CutPrefix(principal, UserARN(account, "")); isUser && ids[name] != "" {
				s.exceptedUsers = append(s.exceptedUsers, ids[name])
			} else if principal != RootARN(account) { // no policy restricts root
				unresolvedDenies = append(unresolvedDenies, principal)
			}
		}
		for _, principal := range s.Principals {
			name, isUser := strings.CutPrefix(principal, UserARN(account, ""))
			if s.Deny && ids[name] != "" && isUser {
				s.deniedNames = append(s.deniedNames, name)
			}
			switch {
			case slices.Contains(wholeAccount, principal):
				// Only a Deny for the whole account applies to its users. An Allow must not, because every key's
				// default policy allows the account everything.
				s.allUsers = s.Deny
			case isUser && ids[name] != "":
				s.users = append(s.users, ids[name])
			case s.Deny:
				unresolvedDenies = append(unresolvedDenies, principal)
			}
		}
	}
	return unresolvedDenies
}

// RootARN returns the principal of an account's root identity.
func RootARN(account string) string { return "acs:ram::" + account + ":root" }

// UserARN returns the principal of a user.
func UserARN(account, name string) string { return "acs:ram::" + account + ":user/" + name }
