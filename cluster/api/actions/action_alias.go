package actions

import (
	"context"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

func handleCreateAlias(ctx context.Context, c *Call) error {
	return c.pointAlias(ctx, func(name string, id crypto.KeyID) *storepb.Command {
		return &storepb.Command{Body: &storepb.Command_CreateAlias{CreateAlias: &storepb.CreateAlias{
			Name: name, KeyId: idBytes(id), Limit: uint64(c.service.cfg.Limits.Aliases),
		}}}
	})
}

func handleUpdateAlias(ctx context.Context, c *Call) error {
	return c.pointAlias(ctx, func(name string, id crypto.KeyID) *storepb.Command {
		return &storepb.Command{Body: &storepb.Command_UpdateAlias{UpdateAlias: &storepb.UpdateAlias{Name: name, KeyId: idBytes(id)}}}
	})
}

// pointAlias judges the permission on the key of the request, and proposes the command.
func (c *Call) pointAlias(ctx context.Context, command func(string, crypto.KeyID) *storepb.Command) error {
	alias := c.Params.Value("AliasName")
	id, err := c.writtenKey(ctx, "KeyId", c.Action.RAM[0])
	if err != nil {
		return err
	}
	_, err = c.propose(ctx, command(alias, id), subject{key: id, alias: alias})
	return err
}

// handleDeleteAlias takes a name away from its key. Permission is needed on the key behind it as well, so that is looked
// up first.
func handleDeleteAlias(ctx context.Context, c *Call) error {
	alias := c.Params.Value("AliasName")
	err := c.read(ctx, func(v *store.View) error {
		id, err := c.aliasTarget(v, alias, c.Action.RAM[0].Action)
		if err != nil {
			return err
		}
		return c.authorizeKey(v, c.Action.RAM[0].Action, id, alias)
	})
	if err != nil {
		return err
	}
	_, err = c.propose(ctx, &storepb.Command{
		Body: &storepb.Command_DeleteAlias{DeleteAlias: &storepb.DeleteAlias{Name: alias}},
	}, subject{alias: alias})
	return err
}
