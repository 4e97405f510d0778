package actions

import (
	"cmp"
	"context"

	"meridian/cluster/api/catalog"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/store"
	"meridian/store/storepb"
)

// A key has a single policy, which is called "default".
const (
	paramPolicy       = "Policy"
	paramPolicyName   = "PolicyName"
	defaultPolicyName = "default"
)

func handleGetKeyPolicy(ctx context.Context, c *Call) error {
	return c.readKey(ctx, func(v *store.View, k *store.Key) error {
		if name := c.param(paramPolicyName); name != defaultPolicyName {
			return wire.NewError(protocol.CodeForbiddenResourceNotFound, "policy", quoted(wire.Shorten(name)))
		}
		stored, err := v.Policy(k.ID)
		if err != nil {
			return err
		}
		c.Response.Text(paramPolicy, cmp.Or(stored.GetPolicy(), c.defaultPolicy()))
		return nil
	})
}

// defaultPolicy returns the policy that is shown for a key without its own. It grants users nothing.
func (c *Call) defaultPolicy() string {
	return `{"Version":"1","Statement":[{"Sid":"default","Effect":"Allow","Principal":{"RAM":["acs:ram::` + c.service.cfg.Account +
		`:*"]},"Action":["kms:*"],"Resource":["*"]}]}`
}

func handleSetKeyPolicy(ctx context.Context, c *Call) error {
	id, err := c.authorizeKeyWrite(ctx, paramKeyID, c.Action.Permissions[0])
	if err != nil {
		return err
	}
	body := &storepb.SetKeyPolicy{KeyId: idBytes(id), Policy: c.param(paramPolicy)}
	body.Principals, err = c.readKeyPolicy(ctx, protocol.CodeMalformedPolicyDocument)
	if err != nil {
		return err
	}
	_, err = c.propose(ctx, &storepb.Command{Body: &storepb.Command_SetKeyPolicy{SetKeyPolicy: body}}, writeSubject{key: id})
	return err
}

// readKeyPolicy validates the request's key policy and returns the users that it names. An invalid policy is rejected
// with the given code.
//
// A nil result means that the policy is stored without being enforced. That happens only to a plain policy (no Deny,
// Condition, NotAction or NotResource), if it names no user or if the region's feature level has no users yet.
func (c *Call) readKeyPolicy(ctx context.Context, code string) (principals *storepb.Principals, _ error) {
	reject := func(reason string) error {
		e := wire.Invalid(paramPolicy, reason)
		e.Code = code
		return e
	}
	p, err := catalog.ParseKeyPolicy(c.param(paramPolicy))
	if err != nil {
		return nil, reject(err.Error())
	}
	names := p.Users(c.service.cfg.Account)
	if p.Plain() && len(names) == 0 {
		return nil, nil
	}
	err = c.read(ctx, func(v *store.View) (err error) {
		if err := checkPolicyLevel(v, p); err != nil {
			return reject(err.Error())
		}
		if hasLevel(v, store.AccessLevel) {
			principals, err = findPrincipals(v, names)
		} else if !p.Plain() {
			err = reject("Deny, Condition, NotAction and NotResource need feature level " + decimal(store.AccessLevel) + " of the region")
		}
		return err
	})
	unmatched := p.Bind(c.service.cfg.Account, principals.IDs())
	if err == nil && len(unmatched) > 0 {
		err = reject("a Deny names " + quoted(unmatched[0]) + ", which is neither the account nor one of its users")
	}
	return principals, err
}

// findPrincipals resolves user names to IDs, and skips the names that no user has.
func findPrincipals(v *store.View, names []string) (*storepb.Principals, error) {
	found := new(storepb.Principals)
	for _, name := range names {
		u, err := v.User(name)
		if err != nil {
			return nil, err
		}
		if u != nil {
			found.Users = append(found.Users, &storepb.Principal{Name: name, Id: u.Id})
		}
	}
	return found, nil
}
