package actions

import (
	"cmp"
	"context"
	"errors"

	"meridian/cluster"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

const deletedKeysPageSize = 100

func handleListDeletedKeys(ctx context.Context, c *Call) error {
	from, ok := crypto.ParseKeyID(cmp.Or(c.param("From"), crypto.KeyID{}.String()))
	if !ok {
		return wire.Invalid("From", "it is no key id")
	}
	return c.read(ctx, func(v *store.View) error {
		keys, err := v.DeletedKeys(from, deletedKeysPageSize+1)
		if err != nil {
			return err
		}
		next := ""
		if len(keys) > deletedKeysPageSize {
			next = keys[deletedKeysPageSize].ID.String()
			keys = keys[:deletedKeysPageSize]
		}
		c.Response.List("Keys", "Key")
		for _, k := range keys {
			c.Response.Item()
			c.Response.Text("KeyId", k.ID.String())
			c.Response.Text("Description", k.Description)
			c.Response.Time("DeleteDate", k.StateChanged)
			c.Response.Time("DestroyDate", k.DeleteAt)
			c.Response.EndItem()
		}
		c.Response.EndList()
		c.Response.Text("Next", next)
		return nil
	})
}

func handleUndeleteKey(ctx context.Context, c *Call) error {
	id, err := c.authorizeKeyWrite(ctx, "KeyId", c.Action.Permissions[0])
	if err != nil {
		return err
	}
	result, err := c.propose(ctx, &storepb.Command{Body: &storepb.Command_UndeleteKey{UndeleteKey: &storepb.UndeleteKey{KeyId: idBytes(id)}}}, writeSubject{key: id})
	if errors.As(err, new(*cluster.LevelError)) { // below that feature level, no deleted key is kept
		return c.errKeyNotFound(id.String())
	}
	if k, ok := store.KeyOf(result); ok {
		c.Response.Text("KeyState", c.keyState(k).String())
	}
	return err
}
