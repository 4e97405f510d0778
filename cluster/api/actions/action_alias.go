package actions

import (
	"context"
	"errors"

	"meridian/store"
	"meridian/store/storepb"
)

func handleCreateAlias(ctx context.Context, c *Call) error {
	alias := c.Params.Value("AliasName")
	id, err := c.authorizeKeyWrite(ctx, "KeyId", c.Action.Permissions[0])
	if err != nil {
		return err
	}
	body := &storepb.CreateAlias{Name: alias, KeyId: idBytes(id), Limit: uint64(c.service.cfg.Limits.Aliases)}
	_, err = c.propose(ctx, &storepb.Command{Body: &storepb.Command_CreateAlias{CreateAlias: body}}, writeSubject{key: id, alias: alias})
	return err
}

// handleUpdateAlias also requires the permission on the key that loses the alias, because moving an alias makes that
// key's users encrypt under another key.
func handleUpdateAlias(ctx context.Context, c *Call) error {
	alias := c.Params.Value("AliasName")
	id, err := c.authorizeKeyWrite(ctx, "KeyId", c.Action.Permissions[0])
	if err == nil && !c.Identity.Root {
		err = c.withAuthView(ctx, func(v *store.View) error {
			loser, err := v.Alias(alias)
			if errors.Is(err, store.ErrAliasNotFound) { // reported when the command is applied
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
	_, err = c.propose(ctx, &storepb.Command{Body: &storepb.Command_UpdateAlias{UpdateAlias: body}}, writeSubject{key: id, alias: alias})
	return err
}

// handleDeleteAlias looks the alias up first, because the caller also needs the permission on the key behind it.
func handleDeleteAlias(ctx context.Context, c *Call) error {
	alias := c.Params.Value("AliasName")
	err := c.read(ctx, func(v *store.View) error {
		id, err := c.resolveAlias(v, alias, c.Action.Permissions[0].Action)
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
	}, writeSubject{alias: alias})
	return err
}
