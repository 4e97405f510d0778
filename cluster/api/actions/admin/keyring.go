package admin

import (
	"context"
	"errors"
	"regexp"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/keys/custody"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

var describeKeyringAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionDescribeKeyring,
	Summary: "Returns the keys that open the region's keyring, the progress of a rotation, and each node's report. " +
		"With KeyId, also returns who can still open that key if it has been destroyed.",
	Params: []actions.ParamSpec{
		{Name: actions.ParamKeyID, Max: actions.KeyIDChars, Note: "a key id; needs kms:DescribeKey on that key"},
	},
	ResponseFields: []actions.ResponseField{
		{Path: "Keyring", Type: "string", Note: "JSON: the field `keyring` of `meridian seal status --output json`"},
		{Path: "Key", Type: "string", Note: "JSON: the field `key` of that output; empty without KeyId"},
	},
	Handle: handleDescribeKeyring,
}

func handleDescribeKeyring(ctx context.Context, c *actions.Call) error {
	status, err := readKeyStatus(ctx, c)
	if err != nil {
		return err
	}
	keyring, err := c.Config().Backend.Custody().Describe(ctx)
	if err != nil {
		return err
	}
	if err := c.WriteJSON("Keyring", keyring); err != nil {
		return err
	}
	if status == nil {
		c.Response.Text("Key", "")
		return nil
	}
	return c.WriteJSON("Key", status)
}

// readKeyStatus returns the deletion status of the key in the parameter KeyId, or nil if the request names none.
func readKeyStatus(ctx context.Context, c *actions.Call) (*protocol.KeyFate, error) {
	if c.Param(actions.ParamKeyID) == "" {
		return nil, c.Read(ctx, func(*store.View) error { return nil }) // checks the permission on a current view
	}
	id, ok := crypto.ParseKeyID(c.Param(actions.ParamKeyID))
	if !ok {
		return nil, wire.Invalid(actions.ParamKeyID, "it must be a key id")
	}
	c.Record.AddKey(id)
	var status *protocol.KeyFate
	err := c.Read(ctx, func(v *store.View) (err error) {
		if err := c.AuthorizeKey(v, "kms:DescribeKey", id, ""); err != nil {
			return err
		}
		status, err = findUndestroyed(v, id, c.Config().RegionID)
		return err
	})
	if err != nil || status.Stage != protocol.KeyUnknown {
		return status, err
	}
	status.Erasure, err = c.Config().Backend.Custody().Erasure(ctx, id)
	if status.Erasure != nil {
		status.Stage = protocol.KeyDestroyed
	}
	return status, err
}

// findUndestroyed returns the stage of a key that the state still has. Any other key is reported as unknown.
func findUndestroyed(v *store.View, id crypto.KeyID, localRegion string) (*protocol.KeyFate, error) {
	status := &protocol.KeyFate{KeyID: id.String(), Stage: protocol.KeyUnknown}
	key, err := v.Key(id)
	switch {
	case errors.Is(err, store.ErrKeyNotFound):
		deleted, err := v.DeletedKeys(id, 1)
		if err != nil || len(deleted) == 0 || deleted[0].ID != id {
			return status, err
		}
		key = deleted[0]
		status.Stage = protocol.KeyDeleted
		status.Until = key.DeleteAt
	case err != nil:
		return nil, err
	case key.State == store.PendingDeletion:
		status.Stage = protocol.KeyPendingDeletion
		status.Until = key.DeleteAt
	default:
		status.Stage = protocol.KeyExists
	}
	status.WasReplicated = key.Replication != nil
	for _, region := range key.Replication.GetRegions() {
		if region != localRegion {
			status.OtherRegions = append(status.OtherRegions, region)
		}
	}
	return status, nil
}

// changeKeyring runs an operation on the keyring for a call, and translates a rejection.
func changeKeyring(ctx context.Context, c *actions.Call, do func(*custody.Custody) error) error {
	err := runOperation(ctx, c, func() error { return do(c.Config().Backend.Custody()) })
	if rejection, ok := errors.AsType[*custody.RejectedError](err); ok {
		return errRejected(protocol.CodeUnsupportedOperation, rejection.Text)
	}
	return err
}

var rotateKeyringAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionRotateKeyring,
	DryRun:  true,
	Summary: "Starts a rotation of the node keys and the key-encryption key, or starts a running one over. " +
		"Every member must be able to replace its node key. DescribeKeyring shows the progress.",
	Params: []actions.ParamSpec{
		{
			Name:    "GiveUpDamaged",
			Type:    actions.TypeBoolean,
			Default: "false",
			Note:    "retire the old key-encryption keys even if some secrets do not unwrap",
		},
		actions.DryRunParam,
	},
	ResponseFields: []actions.ResponseField{
		{Path: "Started", Type: "boolean", Note: "false if a rotation was running"},
	},
	Errors: clusterErrors,
	Handle: handleRotateKeyring,
}

func handleRotateKeyring(ctx context.Context, c *actions.Call) error {
	return changeKeyring(ctx, c, func(keyring *custody.Custody) error {
		started, err := keyring.Rotate(ctx, actions.IsTrue(c.Param("GiveUpDamaged")), c.IsDryRun())
		c.Response.Bool("Started", started)
		return err
	})
}

var holderKeyID = regexp.MustCompile(`^[0-9a-f]{32}$`)

var holderRequestParams = []actions.ParamSpec{
	{Name: actions.ParamKeyID, Required: true, Max: 64, Note: "the id of the holder's key that has encrypted Request"},
	{
		Name: "Request", Type: actions.TypeBase64, Required: true, Min: 1, Max: custody.MaxRequestBytes,
		Note: "the change, as `meridian seal` encrypts it",
	},
	actions.DryRunParam,
}

var addKeyHolderAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionAddKeyHolder,
	DryRun:  true,
	Summary: "Adds a shared or recovery key that opens the keyring, authorized by a current holder. If the " +
		"region has that holder already, records that its key was proved.",
	Params: holderRequestParams,
	Errors: clusterErrors,
	Handle: holderHandler((*custody.Custody).Add),
}

var removeKeyHolderAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionRemoveKeyHolder,
	DryRun:  true,
	Summary: "Removes a shared or recovery key, authorized by another one that stays, and starts a rotation.",
	Params:  holderRequestParams,
	Errors:  clusterErrors,
	Handle:  holderHandler((*custody.Custody).Remove),
}

// holderHandler builds the handler of an action that has holderRequestParams.
func holderHandler(
	apply func(k *custody.Custody, ctx context.Context, r custody.Request, dryRun bool) (custody.HolderChange, error),
) func(context.Context, *actions.Call) error {
	return func(ctx context.Context, c *actions.Call) error {
		sealed, err := c.ReadBase64("Request")
		if err != nil {
			return err
		}
		request := custody.Request{KeyID: c.Param(actions.ParamKeyID), Sealed: sealed}
		if !holderKeyID.MatchString(request.KeyID) { // other text may be the key itself, and must not be recorded
			invalid := wire.Invalid(actions.ParamKeyID, "it must be 32 hex digits")
			return actions.AsDryRunError(c.Action, c.Params, invalid)
		}
		c.Record.AddParam("AuthorizingKeyId", request.KeyID)
		return changeKeyring(ctx, c, func(keyring *custody.Custody) error {
			change, err := apply(keyring, ctx, request, c.IsDryRun())
			if err != nil {
				return err
			}
			c.Record.AddParam("HolderName", change.Name)
			c.Record.AddParam("HolderKeyId", change.KeyID)
			c.Record.AddParam("Effect", string(change.Effect))
			return nil
		})
	}
}
