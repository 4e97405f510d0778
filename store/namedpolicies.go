package store

import (
	"fmt"

	"meridian/store/internal/record"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// setNamedPolicy makes, replaces or deletes a policy for users.
func (a *applier) setNamedPolicy(c *storepb.SetNamedPolicy) (*storepb.Result, error) {
	switch p := c.Policy; {
	case !isName(c.Name), p == nil && c.Revision == 0, p != nil && (p.Name != c.Name || p.Default() == nil):
		return nil, invalid("a policy without its name or a default version")
	case c.Revision == 0 && a.countWith(record.NamedPolicyKey("")) >= c.Limit:
		return nil, refuseLimit("policies", c.Limit)
	}
	a.putNamedPolicy(c.Name, c.Policy)
	return &storepb.Result{Code: storepb.Code_OK}, nil
}

// putNamedPolicy deletes it if p is nil.
func (a *applier) putNamedPolicy(name string, p *storepb.NamedPolicy) {
	a.state.AccessIndex = a.index
	a.memos.policies.touch(name, a.index)
	if p == nil {
		a.remove(record.Region, record.NamedPolicyKey(name))
		return
	}
	p.Revision = a.index
	a.put(record.Region, record.NamedPolicyKey(name), p)
}

// policyRevision is 0 where there is none.
func (a *applier) policyRevision(name string) uint64 {
	p := new(storepb.NamedPolicy)
	a.load(record.Region, record.NamedPolicyKey(name), p)
	return p.Revision
}

func (a *applier) attached(name string) (found bool) {
	t := a.tables[record.Region]
	u := new(storepb.User)
	a.fail(t.scan(record.UserKey(""), func(key, message []byte) (bool, error) {
		err := t.decode(key, message, u)
		found = u.Attachment(name, false) != nil
		return !found, err
	}))
	return found
}

// NamedPolicy returns a record that is the caller's own, or nil.
func (v *View) NamedPolicy(name string) (*storepb.NamedPolicy, error) {
	return loadNamed[storepb.NamedPolicy](v, record.NamedPolicyKey(name))
}

// NamedPolicies returns up to limit of them by name, from one on.
func (v *View) NamedPolicies(from string, limit int) ([]*storepb.NamedPolicy, error) {
	return listNamed[storepb.NamedPolicy](v, record.NamedPolicyKey, from, limit)
}

// AttachedPolicy returns the default version of a policy that a user has, compiled.
func (v *View) AttachedPolicy(name string) (*policy.Policy, error) {
	return recall(v, v.memos.policies, name, func() (*policy.Policy, error) {
		r, err := v.NamedPolicy(name)
		if err != nil {
			return nil, err
		} else if r == nil {
			return nil, damaged("policy %s is attached and missing", name)
		}
		p, err := policy.Parse(name, r.Default().GetDocument())
		if err != nil {
			return nil, fmt.Errorf("store: policy %s: %w", name, err)
		}
		return p, nil
	})
}
