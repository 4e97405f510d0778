package store

import (
	"fmt"

	"meridian/store/internal/record"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// setNamedPolicy creates, replaces or deletes a policy that can be attached to users. It relies on hasConflict to have
// checked the revision, and does not parse the documents. A limit of 0 allows no new policy.
func (a *applier) setNamedPolicy(c *storepb.SetNamedPolicy) (*storepb.Result, error) {
	p := c.Policy
	deletesNothing := p == nil && c.Revision == 0
	malformed := p != nil && (p.Name != c.Name || p.Default() == nil)
	switch {
	case !isValidName(c.Name), deletesNothing, malformed:
		return nil, rejectInvalid("a policy without its name or a default version")
	case c.Revision == 0 && a.countRegionRecords(record.NamedPolicyKey("")) >= c.Limit:
		return nil, rejectLimit("policies", c.Limit)
	}
	if err := a.preparePolicy(a.findNamedPolicy(c.Name), p); err != nil {
		return nil, err
	}
	a.putNamedPolicy(c.Name, c.Policy)
	return &storepb.Result{Code: storepb.Code_OK}, nil
}

// putNamedPolicy sets p.Revision to the current index and writes p. If p is nil, it deletes the named policy, which
// must exist.
func (a *applier) putNamedPolicy(name string, p *storepb.NamedPolicy) {
	a.state.AccessIndex = a.index
	a.caches.policies.invalidate(name, a.index)
	a.trackPolicy(name, a.findNamedPolicy(name), p)
	if p == nil {
		a.remove(record.Region, record.NamedPolicyKey(name))
		return
	}
	p.Revision = a.index
	a.put(record.Region, record.NamedPolicyKey(name), p)
}

// findNamedPolicy returns the policy with the given name, or nil.
func (a *applier) findNamedPolicy(name string) *storepb.NamedPolicy {
	if p := new(storepb.NamedPolicy); a.load(record.Region, record.NamedPolicyKey(name), p) {
		return p
	}
	return nil
}

// policyRevision returns the revision of a named policy, or 0 if the policy does not exist.
func (a *applier) policyRevision(name string) uint64 { return a.findNamedPolicy(name).GetRevision() }

// usersWith returns the users that have the named custom policy attached. It scans the users.
func (a *applier) usersWith(policy string) (users []*storepb.User) {
	t := a.tables[record.Region]
	a.fail(t.scan(record.UserKey(""), func(key, message []byte) (bool, error) {
		u := new(storepb.User)
		err := t.decode(key, message, u)
		if u.Attachment(policy, false) != nil {
			users = append(users, u)
		}
		return true, err
	}))
	return users
}

// NamedPolicy returns the policy with the given name, or nil if there is none. The caller may modify the result.
func (v *View) NamedPolicy(name string) (*storepb.NamedPolicy, error) {
	return loadRegionRecord[storepb.NamedPolicy](v, record.NamedPolicyKey(name))
}

// NamedPolicies returns up to limit policies in name order, starting at the name from, inclusive.
func (v *View) NamedPolicies(from string, limit int) ([]*storepb.NamedPolicy, error) {
	return listRegionRecords[storepb.NamedPolicy](v, record.NamedPolicyKey, from, limit)
}

// denyAll stands for a policy of the partner that has no equivalent in this region.
const denyAll = `{"Version":"1","Statement":[{"Sid":"the policy has no equivalent in this region",` +
	`"Effect":"Deny","Action":"*","Resource":"*"}]}`

// AttachedPolicy returns the compiled default version of a named policy. The policy must be attached to a user, so a
// missing policy is reported as ErrCorrupt.
func (v *View) AttachedPolicy(name string) (*policy.Policy, error) {
	return readCached(v, v.caches.policies, name, func() (*policy.Policy, error) {
		r, err := v.NamedPolicy(name)
		if err != nil {
			return nil, err
		} else if r == nil {
			return nil, corruptf("policy %s is attached but missing", name)
		}
		document := r.Default().GetDocument()
		if r.Pairing.GetUnusable() {
			document = denyAll
		}
		p, err := policy.Parse(name, document)
		if err != nil {
			return nil, fmt.Errorf("store: policy %s: %w", name, err)
		}
		return p, nil
	})
}
