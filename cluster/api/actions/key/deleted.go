package key

import (
	"cmp"
	"context"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

const deletedKeysPageSize = 100

var listDeletedKeysAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionListDeletedKeys,
	Summary: "Lists the deleted keys that can still be undeleted. Other actions treat these keys as nonexistent. Returns " +
		actions.Decimal(deletedKeysPageSize) + " keys per page, sorted by id.",
	Params: []actions.ParamSpec{{Name: "From", Max: 36, Note: "the key id to start at"}},
	ResponseFields: []actions.ResponseField{
		{Path: "Keys.Key[].KeyId", Type: "string"},
		{Path: "Keys.Key[].Description", Type: "string"},
		{Path: "Keys.Key[].DeleteDate", Type: "timestamp", Note: "when the key was deleted"},
		{Path: "Keys.Key[].DestroyDate", Type: "timestamp", Note: "when the key will be destroyed"},
		{Path: "Next", Type: "string", Note: "From for the next call; empty on the last page"},
	},
	Handle: handleListDeletedKeys,
}

func handleListDeletedKeys(ctx context.Context, c *actions.Call) error {
	from, ok := crypto.ParseKeyID(cmp.Or(c.Param("From"), crypto.KeyID{}.String()))
	if !ok {
		return wire.Invalid("From", "it is not a key id")
	}
	return c.Read(ctx, func(v *store.View) error {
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

var undeleteKeyAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionUndeleteKey,
	Summary: "Restores a key listed by ListDeletedKeys, with its versions, tags and policy but without its aliases. " +
		"Succeeds even if this exceeds the region's limits.",
	Params: []actions.ParamSpec{keyIDParam},
	ResponseFields: []actions.ResponseField{
		{Path: "KeyState", Type: "string", Note: "Disabled, or PendingImport if the key has no material"},
	},
	Errors: keyErrors(),
	Handle: handleUndeleteKey,
}

func handleUndeleteKey(ctx context.Context, c *actions.Call) error {
	id, err := c.AuthorizeKeyWrite(ctx, "KeyId", c.Action.Permissions[0])
	if err != nil {
		return err
	}
	command := &storepb.Command{
		Body: &storepb.Command_UndeleteKey{UndeleteKey: &storepb.UndeleteKey{KeyId: actions.IDBytes(id)}},
	}
	result, err := c.Propose(ctx, command, actions.WriteSubject{Key: id})
	if k, ok := store.KeyOf(result); ok {
		c.Response.Text("KeyState", c.KeyState(k).String())
	}
	return err
}
