package storepb

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// AccessKey returns the user's access key with the given id, or nil. u may be nil.
func (u *User) AccessKey(id string) *AccessKey {
	for _, k := range u.GetAccessKeys() {
		if k.Id == id {
			return k
		}
	}
	return nil
}

// SigningKeys returns a new list of the user's access keys that sign requests. u may be nil.
func (u *User) SigningKeys() []*AccessKey {
	return slices.DeleteFunc(slices.Clone(u.GetAccessKeys()), func(k *AccessKey) bool { return k.Trust != nil })
}

// Trusts returns a new list of the user's access keys that hold a trust. u may be nil.
func (u *User) Trusts() []*AccessKey {
	return slices.DeleteFunc(slices.Clone(u.GetAccessKeys()), func(k *AccessKey) bool { return k.Trust == nil })
}

// Attachment returns the user's attachment of the given system or custom policy, or nil.
func (u *User) Attachment(policy string, system bool) *Attachment {
	for _, a := range u.GetPolicies() {
		if a.Name == policy && a.System == system {
			return a
		}
	}
	return nil
}

// Describe names the access key, or the trust that it holds, in a message.
func (k *AccessKey) Describe() string {
	if k.Trust != nil {
		return "trust in " + k.Trust.Describe()
	}
	return "access key " + k.Id
}

// Describe returns the trust's subject with its claims, for a message.
func (t *Trust) Describe() string {
	if len(t.Claims) == 0 {
		return t.Subject
	}
	return t.Subject + " with " + strings.Join(t.Claims, " and ")
}

// IsSame reports whether two trusts have the same issuer, subject and claims. Either may be nil.
func (t *Trust) IsSame(other *Trust) bool {
	return t != nil && other != nil && t.IssuerId == other.IssuerId && t.Subject == other.Subject &&
		slices.Equal(t.Claims, other.Claims)
}

// Name returns the name that commands and the API give the grant.
func (g Grant) Name() string { return strings.ToLower(strings.TrimPrefix(g.String(), "GRANT_")) }

// GrantsAmong returns a new list of those grants of the user that are also in others. u may be nil.
func (u *User) GrantsAmong(others []Grant) []Grant {
	return slices.DeleteFunc(slices.Clone(u.GetGrants()), func(g Grant) bool { return !slices.Contains(others, g) })
}

// HasGrantBeyond reports whether the user has a grant that is not in others. u may be nil.
func (u *User) HasGrantBeyond(others []Grant) bool {
	return len(u.GrantsAmong(others)) < len(u.GetGrants())
}

// Expired reports whether the access key has expired at now. It returns false if k is nil or has no expiry.
func (k *AccessKey) Expired(now time.Time) bool {
	return k.GetExpiresMs() != 0 && now.UnixMilli() >= k.ExpiresMs
}

// Version returns the policy version with the given number, or nil.
func (p *NamedPolicy) Version(number uint32) *PolicyVersion {
	for _, v := range p.GetVersions() {
		if v.Number == number {
			return v
		}
	}
	return nil
}

// Default returns the policy's default version, which is the version in effect, or nil.
func (p *NamedPolicy) Default() *PolicyVersion { return p.Version(p.GetDefaultVersion()) }

// IDs maps the names that the users had when the policy was written to their ids.
func (p *Principals) IDs() map[string]string {
	ids := make(map[string]string, len(p.GetUsers()))
	for _, u := range p.GetUsers() {
		ids[u.Name] = u.Id
	}
	return ids
}

// OriginalID returns the id that the user has in the region where it was created.
func (u *User) OriginalID() string { return cmp.Or(u.GetFirstId(), u.GetId()) }

// Transferred reports whether another region is known to have a copy of the user.
func (u *User) Transferred() bool { return u.GetFirstId() != "" || len(u.GetTransfers()) > 0 }

// TransferWith returns the user's Transfer for a region, which it adds if there is none.
func (u *User) TransferWith(region string) *Transfer {
	for _, t := range u.Transfers {
		if t.Region == region {
			return t
		}
	}
	t := &Transfer{Region: region}
	u.Transfers = append(u.Transfers, t)
	return t
}

// SamePolicy reports whether two attachments are of the same policy.
func (a *Attachment) SamePolicy(other *Attachment) bool {
	return a.Name == other.Name && a.System == other.System
}

// Counterpart returns the user's copy of another region's access key, or nil. A trust's id changes with its secret, so a
// trust is recognized by whom it admits. u may be nil.
func (u *User) Counterpart(other *AccessKey) *AccessKey {
	if k := u.AccessKey(other.Id); k != nil {
		return k
	}
	return u.TrustIn(other.Trust)
}

// TrustIn returns the user's trust with the same issuer, subject and claims as t, or nil. u and t may be nil.
func (u *User) TrustIn(t *Trust) *AccessKey {
	for _, k := range u.GetAccessKeys() {
		if t.IsSame(k.Trust) {
			return k
		}
	}
	return nil
}

// KeyIDs returns the ids of the keys. s may be nil.
func (s *KeySet) KeyIDs() (ids []string) {
	for _, k := range s.GetKeys() {
		ids = append(ids, k.Id)
	}
	return ids
}
