package actions

import (
	"context"

	"meridian/crypto"
	"meridian/store/storepb"
)

func handleEnableKey(ctx context.Context, c *Call) error {
	return c.changeKey(ctx, func(id crypto.KeyID) (*storepb.Command, resultErrors) {
		return &storepb.Command{Body: &storepb.Command_EnableKey{EnableKey: &storepb.EnableKey{KeyId: idBytes(id)}}}, nil
	})
}

func handleDisableKey(ctx context.Context, c *Call) error {
	return c.changeKey(ctx, func(id crypto.KeyID) (*storepb.Command, resultErrors) {
		return &storepb.Command{Body: &storepb.Command_DisableKey{DisableKey: &storepb.DisableKey{KeyId: idBytes(id)}}}, nil
	})
}

func handleScheduleKeyDeletion(ctx context.Context, c *Call) error {
	days := c.intParam("PendingWindowInDays")
	return c.changeKey(ctx, func(id crypto.KeyID) (*storepb.Command, resultErrors) {
		return &storepb.Command{Body: &storepb.Command_ScheduleKeyDeletion{
			ScheduleKeyDeletion: &storepb.ScheduleKeyDeletion{KeyId: idBytes(id), Days: uint32(days)},
		}}, nil
	})
}

func handleCancelKeyDeletion(ctx context.Context, c *Call) error {
	return c.changeKey(ctx, func(id crypto.KeyID) (*storepb.Command, resultErrors) {
		return &storepb.Command{Body: &storepb.Command_CancelKeyDeletion{
			CancelKeyDeletion: &storepb.CancelKeyDeletion{KeyId: idBytes(id)},
		}}, nil
	})
}

func handleUpdateKeyDescription(ctx context.Context, c *Call) error {
	description := c.Params.Value("Description")
	return c.changeKey(ctx, func(id crypto.KeyID) (*storepb.Command, resultErrors) {
		return &storepb.Command{Body: &storepb.Command_UpdateKeyDescription{
			UpdateKeyDescription: &storepb.UpdateKeyDescription{KeyId: idBytes(id), Description: description},
		}}, nil
	})
}

// changeKey authorizes the action on the key that KeyId names, and proposes the command that change returns. It writes
// no response fields.
func (c *Call) changeKey(ctx context.Context, change func(crypto.KeyID) (*storepb.Command, resultErrors)) error {
	id, err := c.authorizeKeyWrite(ctx, "KeyId", c.Action.Permissions[0])
	if err != nil {
		return err
	}
	command, refusals := change(id)
	_, err = c.propose(ctx, command, writeSubject{key: id, errors: refusals})
	return err
}
