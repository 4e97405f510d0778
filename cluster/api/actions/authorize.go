package actions

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"meridian/cluster/access"
	"meridian/cluster/api/auth"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// A user is judged as of a view: its access key, its policies and the key's terms. Permissions on a key are judged where the handler
// finds the key, all others before the handler runs. The root is judged by nothing, and needs no view for it.

// judging runs f, which does nothing but judge, on a view; for the root on nil.
func (c *Call) judging(ctx context.Context, f func(*store.View) error) error {
	if c.Identity.Root {
		return f(nil)
	}
	return c.service.cfg.Backend.ReadWith(ctx, c.Wanted, func(v *store.View) error {
		c.Denial = nil // of a view that proved too old
		return f(v)
	})
}

// confirmCaller takes the identity that a view has for the access key.
func (c *Call) confirmCaller(v *store.View) error {
	if c.Identity.Root {
		return nil
	}
	id, err := c.service.cfg.Users.As(v, c.Identity)
	if err != nil {
		return err
	}
	if refused := auth.Usable(id, c.Identity.AccessKeyID, c.Arrived); refused != nil {
		return refused
	}
	c.Identity = id
	if c.Action.Kind == protocol.KindWrite && c.grounds == nil { // as of the first view
		c.grounds = &storepb.Grounds{AccessKeyId: id.AccessKeyID, User: id.UserName, Index: v.Index()}
	}
	return nil
}

// authorizeAhead judges the permissions of the action that are not on a key.
func (c *Call) authorizeAhead(v *store.View) error {
	if err := c.confirmCaller(v); err != nil || c.Identity.Root {
		return err
	}
	for _, need := range c.Action.Permissions {
		switch need.Resource {
		case protocol.ResourceKey:
		case protocol.ResourceRegion:
			c.Denial = &access.Denial{Action: need.Action, Resource: string(need.Resource), RootOnly: true}
			return c.errDenied(need.Action, "the region: that is for the root alone")
		default:
			if err := c.authorize(v, need.Action, c.resource(need.Resource)); err != nil {
				return err
			}
		}
	}
	return nil
}

// resource puts what the request names in place of the words of a form.
func (c *Call) resource(form protocol.Resource) string {
	switch form {
	case protocol.ResourceAlias:
		return c.arn("", c.value("AliasName"))
	case protocol.ResourceUser:
		return c.userResource(c.userName())
	case protocol.ResourcePolicy:
		return c.policyResource(c.value(paramPolicyName), c.isSystemPolicy())
	}
	return strings.Replace(strings.Replace(string(form), "REGION", c.service.cfg.RegionID, 1), "ACCOUNT", c.service.cfg.Account, 1)
}

func (c *Call) userResource(name string) string {
	return "acs:ram:*:" + c.service.cfg.Account + ":user/" + name
}

func (c *Call) policyResource(name string, system bool) string {
	if system {
		return "acs:ram:*:system:policy/" + name
	}
	return "acs:ram:*:" + c.service.cfg.Account + ":policy/" + name
}

// authorize judges an action on what is no key.
func (c *Call) authorize(v *store.View, action, resource string) error {
	return c.authorizeTagged(v, action, resource, nil)
}

func (c *Call) authorizeTagged(v *store.View, action, resource string, tags map[string]string) error {
	if err := c.confirmCaller(v); err != nil || c.Identity.Root {
		return err
	}
	if r := c.request(action, resource, tags); !policy.Allowed(&r, c.Identity.Policies, nil) {
		c.noteDenial(&r, crypto.KeyID{}, nil)
		return c.errDenied(action, resource)
	}
	return nil
}

// authorizeKey judges an action on a key, whether it exists or not. If the caller named it by an alias, so does the refusal.
func (c *Call) authorizeKey(v *store.View, action string, id crypto.KeyID, alias string) error {
	if c.Identity.Root {
		return nil
	}
	terms, err := v.Terms(id)
	if err = cmp.Or(err, c.confirmCaller(v)); err != nil {
		return err
	}
	r := c.request(action, c.keyARN(id), terms.Tags)
	if policy.Allowed(&r, c.Identity.Policies, terms.Policy) {
		if c.grounds != nil {
			c.grounds.KeyIds = append(c.grounds.KeyIds, idBytes(id))
		}
		return nil
	}
	c.noteDenial(&r, id, terms.Policy)
	if alias != "" {
		return c.errDenied(action, keyBehind(alias))
	}
	return c.errDenied(action, r.Resource)
}

// maySee is authorizeKey for a part of an answer, which is left out and not refused.
func (c *Call) maySee(v *store.View, action string, id crypto.KeyID) (bool, error) {
	return c.unlessDenied(c.authorizeKey(v, action, id, ""))
}

func (c *Call) unlessDenied(verdict error) (allowed bool, _ error) {
	c.Denial = nil
	if errors.Is(verdict, &wire.Error{Code: protocol.CodeForbiddenNoPermission}) {
		return false, nil
	}
	return verdict == nil, verdict
}

func (c *Call) request(action, resource string, tags map[string]string) policy.Request {
	r := policy.Request{
		User: c.Identity.UserID, UserName: c.Identity.UserName, Action: action, Resource: resource,
		Source: c.Source, Time: c.Arrived, Secure: c.Secure, Tags: tags,
	}
	given := &c.crypto.context
	switch action {
	case policy.ActionExportDataKey:
		r.DecryptAction = policy.ActionDecrypt
	case policy.ActionReEncryptFrom:
		given = &c.crypto.source
		r.DecryptAction = policy.ActionDecrypt
		if c.Params.Value(paramSourceAlgorithm) != "" {
			r.DecryptAction = policy.ActionAsymmetricDecrypt
		}
	}
	r.Context = meant(given.Context)
	return r
}

// keyBehind names a key in a denial without revealing its id. The alias's ARN would mislead: a policy that names it
// never matches a use of the key.
func keyBehind(alias string) string { return "the key behind " + alias }

// noteDenial keeps the first of a batch.
func (c *Call) noteDenial(r *policy.Request, key crypto.KeyID, ofKey *policy.Policy) {
	if c.Denial == nil {
		c.Denial = &access.Denial{Action: r.Action, Resource: excerpt(r.Resource), Key: key, Reason: policy.Explain(r, c.Identity.Policies, ofKey)}
		c.Denial.Text = excerpt(c.Denial.Text)
		for i, mismatch := range c.Denial.Mismatch {
			c.Denial.Mismatch[i] = excerpt(mismatch)
		}
	}
}

// excerpt is a copy that is short enough to be kept by the thousand.
func excerpt(text string) string {
	const most = 1024
	if len(text) > most {
		return strings.ToValidUTF8(text[:most], "") + "…"
	}
	return strings.Clone(text)
}

// errDenied is all that the caller is told: nothing of policies, or of whether the resource exists.
func (c *Call) errDenied(action, resource string) error {
	code := protocol.CodeForbiddenNoPermission
	switch {
	case c.dryRun():
		code = protocol.CodeAccessDeniedError
	case c.Action.Version == protocol.RAMVersion:
		code = protocol.CodeNoPermission
	}
	e := wire.NewError(code, c.Identity.Principal, action, resource)
	e.Recommend = "Whoever may read policies sees why: meridian explain " + c.RequestID
	return e
}
