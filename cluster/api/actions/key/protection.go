package key

import (
	"context"
	"strings"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
)

// paramProtectedARN names the key to protect, as an alternative to KeyId.
const paramProtectedARN = "ProtectedResourceArn"

var setDeletionProtectionAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionSetDeletionProtection,
	Summary: "Turns protection against ScheduleKeyDeletion on or off.",
	Params: []actions.ParamSpec{
		{
			Name: "ProtectedResourceArn",
			Type: actions.TypeKeyID,
			Note: "key ARN; this or KeyId is required, and if both are set they must name the same key",
		},
		{Name: "KeyId", Type: actions.TypeKeyID, Note: "key id or key ARN"},
		{Name: "EnableDeletionProtection", Type: actions.TypeBoolean, Required: true},
		{Name: "DeletionProtectionDescription", Max: 8192, Note: "kept while protection is on"},
		instanceParam("KmsInstanceId"),
	},
	Errors:    keyErrors(protocol.CodeRejectedStateModifiedFailed, protocol.CodeMissingParameter),
	Handle:    handleSetDeletionProtection,
	Authorize: withoutKey(authorizeProtectedKey),
}

func authorizeProtectedKey(ctx context.Context, c *actions.Call) (crypto.KeyID, error) {
	param, err := protectedKeyParam(c)
	if err != nil {
		return crypto.KeyID{}, err
	}
	return c.AuthorizeKeyWrite(ctx, param, c.Action.Permissions[0])
}

func handleSetDeletionProtection(ctx context.Context, c *actions.Call) error {
	id, err := authorizeProtectedKey(ctx, c)
	if err != nil {
		return err
	}
	body := &storepb.SetDeletionProtection{
		KeyId:       actions.IDBytes(id),
		Enabled:     actions.IsTrue(c.Params.Value("EnableDeletionProtection")),
		Description: c.Params.Value("DeletionProtectionDescription"),
	}
	command := &storepb.Command{Body: &storepb.Command_SetDeletionProtection{SetDeletionProtection: body}}
	_, err = c.Propose(ctx, command, actions.WriteSubject{Key: id})
	return err
}

// protectedKeyParam returns the name of the parameter that identifies the key. The ARN takes precedence; if both are
// sent, they must name the same key.
func protectedKeyParam(c *actions.Call) (param string, err error) {
	arn := c.Params.Value(paramProtectedARN)
	id := c.Params.Value(actions.ParamKeyID)
	switch {
	case arn == "" && id == "":
		return "", wire.Missing(paramProtectedARN + " or " + actions.ParamKeyID)
	case arn == "":
		return actions.ParamKeyID, nil
	case !strings.HasPrefix(arn, actions.ARNPrefix):
		return "", wire.Invalid(paramProtectedARN, "it must be a key ARN, "+c.KeyARN(crypto.KeyID{}))
	case id == "":
		return paramProtectedARN, nil
	}
	if a, b := c.KeyRefParam(paramProtectedARN), c.KeyRefParam(actions.ParamKeyID); a.Kind != b.Kind || a.ID != b.ID {
		return "", wire.Invalid(actions.ParamKeyID, "it names a different key than "+paramProtectedARN)
	}
	return paramProtectedARN, nil
}

// instanceParam returns the spec of a parameter that names an Alibaba Cloud KMS instance. Meridian has no instances.
func instanceParam(name string) actions.ParamSpec {
	return actions.ParamSpec{
		Name:          name,
		InvalidReason: "KMS instances are not supported; omit the parameter",
		Note:          "KMS instances are not supported, so any value is rejected",
	}
}
