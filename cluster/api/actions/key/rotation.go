package key

import (
	"context"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
)

var updateRotationPolicyAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionUpdateRotationPolicy,
	Summary: "Turns automatic rotation on or off.",
	Params: []actions.ParamSpec{
		keyIDParam, {Name: "EnableAutomaticRotation", Type: actions.TypeBoolean, Required: true}, rotationIntervalParam,
	},
	Errors: keyErrors(
		protocol.CodeRejectedDisabled, protocol.CodeRejectedPendingDeletion, protocol.CodeRejectedPendingImport,
		protocol.CodeUnsupportedOrigin, protocol.CodeUnsupportedOperation,
		protocol.CodeInvalidParameter, protocol.CodeMissingParameter, protocol.CodeRejectedReplication,
	),
	Handle: handleUpdateRotationPolicy,
}

func handleUpdateRotationPolicy(ctx context.Context, c *actions.Call) error {
	milliseconds := int64(0)
	if actions.IsTrue(c.Params.Value("EnableAutomaticRotation")) {
		interval, _ := actions.ParseDuration(c.Params.Value("RotationInterval"))
		milliseconds = interval.Milliseconds()
	}
	return changeKey(ctx, c, func(id crypto.KeyID) (*storepb.Command, actions.ResultErrors) {
		body := &storepb.UpdateRotationPolicy{KeyId: actions.IDBytes(id), IntervalMs: milliseconds}
		return &storepb.Command{
			Body: &storepb.Command_UpdateRotationPolicy{UpdateRotationPolicy: body},
		}, actions.ResultErrors{
			storepb.Code_UNSUPPORTED_ORIGIN: errUnsupportedOrigin(c, id, actions.OriginExternal),
			storepb.Code_UNSUPPORTED_SPEC: wire.NewError(
				protocol.CodeUnsupportedOperation, c.Action.Name, "key "+id.String()+" is a key pair or an HMAC key, which is never rotated on a schedule",
			),
		}
	})
}

var rotationIntervalParam = actions.ParamSpec{
	Name: "RotationInterval", Type: actions.TypeDuration, Required: true, OnlyIf: "EnableAutomaticRotation",
	Min:  7 * actions.SecondsPerDay,
	Max:  730 * actions.SecondsPerDay,
	Note: "required with EnableAutomaticRotation, otherwise ignored",
}
