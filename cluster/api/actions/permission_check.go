package actions

import (
	"context"
	"slices"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

// CheckPermissions validates and authorizes the request as one for the named write, and returns the error with which
// that write would be denied. It never calls the write's handler, so it changes nothing.
func (c *Call) CheckPermissions(ctx context.Context, write string) error {
	all := c.Config().Actions.all
	i := slices.IndexFunc(all, func(a Action) bool { return a.Name == write && a.Kind == protocol.KindWrite })
	if i < 0 {
		return wire.Invalid(protocol.ParamCheckedAction, "it must name an action that writes")
	}
	own := c.Action
	defer func() { c.Action = own }()
	c.Action = &all[i]
	if err := CheckParams(c.Action, c.Params); err != nil {
		return err
	}
	if err := c.checkSignedRegion(ctx); err != nil { // the first check was that of a read
		return err
	}
	if err := c.WithAuthView(ctx, c.authorizeNonKey); err != nil {
		return err
	}
	switch permission := c.Action.Permissions[0]; {
	case c.Action.Authorize != nil:
		return c.Action.Authorize(ctx, c)
	case permission.Resource != protocol.ResourceKey:
		return nil
	case slices.ContainsFunc(c.Action.Params, func(p ParamSpec) bool { return p.Name == ParamKeyID && p.Alias }):
		return c.ReadKey(ctx, func(*store.View, *store.Key) error { return nil })
	default:
		_, err := c.AuthorizeKeyWrite(ctx, ParamKeyID, permission)
		return err
	}
}

// assumedKey is a key that has not been created yet.
type assumedKey struct {
	id         crypto.KeyID
	attributes store.KeyAttributes
}

// AssumeNewKey replaces the value of the parameter KeyId with a fresh id, for which the call's later checks of
// permissions see these attributes. The caller chooses the attributes, so they must never apply to a key that exists.
// It is only for CheckPermissions.
func (c *Call) AssumeNewKey(attributes store.KeyAttributes) {
	c.newKey = &assumedKey{id: crypto.NewKeyID(), attributes: attributes}
	c.Params = slices.Clone(c.Params)
	for i := range c.Params {
		if c.Params[i].Name == ParamKeyID {
			c.Params[i].Value = c.newKey.id.String()
		}
	}
}
