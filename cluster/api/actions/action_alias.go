package actions

import (
	"context"
	"errors"

	"meridian/store"
	"meridian/store/storepb"
)

func handleCreateAlias(ctx context.Context, c *Call) error {
	alias := c.Params.Value("AliasName")
	id, err := c.writtenKey(ctx, "KeyId", c.Action.Permissions[0])
	if err != nil {
		return err
	}
	body := &storepb.CreateAlias{Name: alias, KeyId: idBytes(id), Limit: uint64(c.service.cfg.Limits.Aliases)}
	_, err = c.propose(ctx, &storepb.Command{Body: &storepb.Command_CreateAlias{CreateAlias: body}}, subject{key: id, alias: alias})
	return err
}

// handleUpdateAlias needs the permission on the key that loses the name too: who takes it has its users seal under another key.
func handleUpdateAlias(ctx context.Context, c *Call) error {
	alias := c.Params.Value("AliasName")
	id, err := c.writtenKey(ctx, "KeyId", c.Action.Permissions[0])
	if err == nil && !c.Identity.Root {
		err = c.judging(ctx, func(v *store.View) error {
			loser, err := v.Alias(alias)
			if errors.Is(err, store.ErrAliasNotFound) { // which applying tells
				return nil
			} else if err != nil {
				return err
			}
			return c.authorizeKey(v, c.Action.Permissions[0].Action, loser, alias)
		})
	}
	if err != nil {
		return err
	}
	body := &storepb.UpdateAlias{Name: alias, KeyId: idBytes(id)}
	_, err = c.propose(ctx, &storepb.Command{Body: &storepb.Command_UpdateAlias{UpdateAlias: body}}, subject{key: id, alias: alias})
	return err
}

// handleDeleteAlias takes a name away from its key. Permission is needed on the key behind it as well, so that is looked
// up first.
func handleDeleteAlias(ctx context.Context, c *Call) error {
	alias := c.Params.Value("AliasName")
	err := c.read(ctx, func(v *store.View) error {
		id, err := c.aliasTarget(v, alias, c.Action.Permissions[0].Action)
		if err != nil {
			return err
		}
		return c.authorizeKey(v, c.Action.Permissions[0].Action, id, alias)
	})
	if err != nil {
		return err
	}
	_, err = c.propose(ctx, &storepb.Command{
		Body: &storepb.Command_DeleteAlias{DeleteAlias: &storepb.DeleteAlias{Name: alias}},
	}, subject{alias: alias})
	return err
}
