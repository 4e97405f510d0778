package actions

import (
	"context"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store/storepb"
)

func handleUpdateRotationPolicy(ctx context.Context, c *Call) error {
	milliseconds := int64(0)
	if isTrue(c.Params.Value("EnableAutomaticRotation")) {
		interval, _ := parseDuration(c.Params.Value("RotationInterval"))
		milliseconds = interval.Milliseconds()
	}
	return c.changeKey(ctx, func(id crypto.KeyID) (*storepb.Command, resultErrors) {
		body := &storepb.UpdateRotationPolicy{KeyId: idBytes(id), IntervalMs: milliseconds}
		return &storepb.Command{Body: &storepb.Command_UpdateRotationPolicy{UpdateRotationPolicy: body}}, resultErrors{
			storepb.Code_UNSUPPORTED_ORIGIN: c.errUnsupportedOrigin(id, originExternal),
			storepb.Code_UNSUPPORTED_SPEC:   wire.NewError(protocol.CodeUnsupportedOperation, c.Action.Name, "key "+id.String()+" is asymmetric"),
		}
	})
}
