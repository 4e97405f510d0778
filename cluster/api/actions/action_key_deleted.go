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

const deletedPage = 100

func handleListDeletedKeys(ctx context.Context, c *Call) error {
	from, ok := crypto.ParseKeyID(cmp.Or(c.value("From"), crypto.KeyID{}.String()))
	if !ok {
		return wire.Invalid("From", "it is no key id")
	}
	return c.read(ctx, func(v *store.View) error {
		keys, err := v.DeletedKeys(from, deletedPage+1)
		if err != nil {
			return err
		}
		next := ""
		if len(keys) > deletedPage {
			keys, next = keys[:deletedPage], keys[deletedPage].ID.String()
		}
		c.Answer.List("Keys", "Key")
		for _, k := range keys {
			c.Answer.Item()
			c.Answer.Text("KeyId", k.ID.String())
			c.Answer.Text("Description", k.Description)
			c.Answer.Time("DeleteDate", k.StateChanged)
			c.Answer.Time("DestroyDate", k.DeleteAt)
			c.Answer.EndItem()
		}
		c.Answer.EndList()
		c.Answer.Text("Next", next)
		return nil
	})
}

func handleUndeleteKey(ctx context.Context, c *Call) error {
	id, err := c.writtenKey(ctx, "KeyId", c.Action.Permissions[0])
	if err != nil {
		return err
	}
	result, err := c.propose(ctx, &storepb.Command{Body: &storepb.Command_UndeleteKey{UndeleteKey: &storepb.UndeleteKey{KeyId: idBytes(id)}}}, subject{key: id})
	if errors.As(err, new(*cluster.LevelError)) { // raising the level would bring nothing back
		return c.errKeyNotFound(id.String())
	}
	if k, ok := store.KeyOf(result); ok {
		c.Answer.Text("KeyState", c.stateOf(k).String())
	}
	return err
}
