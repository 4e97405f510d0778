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
	deniedNames        []string // a Deny also applies to any later user of the same name
	sum                uint64   // see computeSum
}

// Request is what a user wants to do.
type Request struct {
	User             string // its id
	UserName         string
	Action, Resource string
	Source           string // address and port
	Time             time.Time
	Secure           bool
	Tags             map[string]string // of the key
	Context          crypto.Context

	// DecryptAction is set for a request that passes a plaintext on, to another key or region. It is the permission
	// that decrypts the same ciphertext. If a Deny takes that permission away, it denies this request too.
	DecryptAction string
}

// Allowed reports whether a policy of the user or that of the key allows a request, and none denies it. The key's may be nil.
func Allowed(r *Request, own []*Policy, key *Policy) bool {
	allowed, denied := evaluate(r, own, key)
	return allowed && !denied && (r.DecryptAction == "" || !decryptionTakenAway(r, own, key))
}

func evaluate(r *Request, own []*Policy, key *Policy) (allowed, denied bool) {
	allowed, denied = key.judge(r)
	for _, p := range own {
		allows, denies := p.judge(r)
		allowed = allowed || allows
		denied = denied || denies
	}
	return allowed, denied
}

// decryptionTakenAway reports whether a Deny overrides an Allow of r.DecryptAction. A user who was never allowed to
// decrypt, such as a migration client, got its permission to move ciphertexts on purpose, and keeps it.
func decryptionTakenAway(r *Request, own []*Policy, key *Policy) bool {
	decrypt := r.asDecryption()
	allowed, denied := evaluate(&decrypt, own, key)
	return allowed && denied
}

func (r *Request) asDecryption() Request {
	decrypt := *r
	decrypt.Action = r.DecryptAction
	decrypt.DecryptAction = ""
	return decrypt
}

// The permissions that pass on the plaintext of a ciphertext, and those that decrypt it.
const (
	ActionReEncryptFrom     = "kms:ReEncryptFrom"
	ActionExportDataKey     = "kms:ExportDataKey"
	ActionDecrypt           = "kms:Decrypt"
	ActionAsymmetricDecrypt = "kms:AsymmetricDecrypt"
)

func (p *Policy) judge(r *Request) (allows, denies bool) {
	if p == nil {
		return false, false
	}
	for i := range p.Statements {
		if s := &p.Statements[i]; s.Covers(r) && s.unmet(r) == nil {
			allows = allows || !s.Deny
			denies = denies || s.Deny
		}
	}
	return allows, denies
}

// Covers reports whether the statement is about the request's user, action and resource, whatever its conditions say.
func (s *Statement) Covers(r *Request) bool {
	return s.appliesTo(r) && s.actions.match(r.Action) && s.resources.match(r.Resource)
}

func (s *Statement) isFor(user string) bool { return s.everybody || slices.Contains(s.users, user) }

func (s *Statement) appliesTo(r *Request) bool {
	return s.isFor(r.User) || slices.Contains(s.deniedNames, r.UserName)
}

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

// DeniesName reports whether a key's policy, which may be nil, has a Deny for the user of this name.
func (p *Policy) DeniesName(name string) bool {
	return p != nil && slices.ContainsFunc(p.Statements, func(s Statement) bool {
		return slices.Contains(s.deniedNames, name)
	})
}

// Extended reports whether the policy has a condition that builds before feature level 7 cannot parse.
func (p *Policy) Extended() bool {
	for i := range p.Statements {
		for j := range p.Statements[i].Conditions {
			if p.Statements[i].Conditions[j].extended() {
				return true
			}
		}
	}
	return false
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
			if s.Deny && ids[name] != "" && isUser {
				s.deniedNames = append(s.deniedNames, name)
			}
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
