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

// Key policies have one name.
const (
	paramPolicy       = "Policy"
	paramPolicyName   = "PolicyName"
	defaultPolicyName = "default"
)

func handleGetKeyPolicy(ctx context.Context, c *Call) error {
	return c.readKey(ctx, func(v *store.View, k *store.Key) error {
		if name := c.value(paramPolicyName); name != defaultPolicyName {
			return wire.NewError(protocol.CodeForbiddenResourceNotFound, "policy", quoted(wire.Shorten(name)))
		}
		stored, err := v.Policy(k.ID)
		if err != nil {
			return err
		}
		c.Answer.Text(paramPolicy, cmp.Or(stored.GetPolicy(), c.defaultPolicy()))
		return nil
	})
}

// defaultPolicy is what a key without a policy of its own goes by: it gives no user anything.
func (c *Call) defaultPolicy() string {
	return `{"Version":"1","Statement":[{"Sid":"default","Effect":"Allow","Principal":{"RAM":["acs:ram::` + c.service.cfg.Account +
		`:*"]},"Action":["kms:*"],"Resource":["*"]}]}`
}

func handleSetKeyPolicy(ctx context.Context, c *Call) error {
	id, err := c.writtenKey(ctx, paramKeyID, c.Action.Permissions[0])
	if err != nil {
		return err
	}
	body := &storepb.SetKeyPolicy{KeyId: idBytes(id), Policy: c.value(paramPolicy)}
	body.Principals, err = c.readKeyPolicy(ctx, protocol.CodeMalformedPolicyDocument)
	if err != nil {
		return err
	}
	_, err = c.propose(ctx, &storepb.Command{Body: &storepb.Command_SetKeyPolicy{SetKeyPolicy: body}}, subject{key: id})
	return err
}

// readKeyPolicy checks the request's policy, refusing it with a code, and returns the users that it names. A plain one stays unjudged
// where that makes no difference, or the region can't judge yet.
func (c *Call) readKeyPolicy(ctx context.Context, code string) (principals *storepb.Principals, _ error) {
	refuse := func(reason string) error {
		e := wire.Invalid(paramPolicy, reason)
		e.Code = code
		return e
	}
	p, err := catalog.ParseKeyPolicy(c.value(paramPolicy))
	if err != nil {
		return nil, refuse(err.Error())
	}
	names := p.Users(c.service.cfg.Account)
	if p.Plain() && len(names) == 0 {
		return nil, nil
	}
	err = c.read(ctx, func(v *store.View) (err error) {
		if err := checkPolicyLevel(v, p); err != nil {
			return refuse(err.Error())
		}
		if hasLevel(v, store.AccessLevel) {
			principals, err = findPrincipals(v, names)
		} else if !p.Plain() {
			err = refuse("Deny, Condition, NotAction and NotResource need feature level " + decimal(store.AccessLevel) + " of the region")
		}
		return err
	})
	if vain := p.Bind(c.service.cfg.Account, principals.IDs()); err == nil && len(vain) > 0 {
		err = refuse("a Deny names " + quoted(vain[0]) + ", which is neither the account nor one of its users")
	}
	return principals, err
}

// findPrincipals leaves out the names that no user has.
func findPrincipals(v *store.View, names []string) (*storepb.Principals, error) {
	found := new(storepb.Principals)
	for _, name := range names {
		if u, err := v.User(name); err != nil {
			return nil, err
		} else if u != nil {
			found.Users = append(found.Users, &storepb.Principal{Name: name, Id: u.Id})
		}
	}
	return found, nil
}
