package actions

import (
	"context"
	"strings"

	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store/storepb"
)

// Parameters that name the key to protect.
const (
	paramKeyID        = "KeyId"
	paramProtectedARN = "ProtectedResourceArn"
)

func handleSetDeletionProtection(ctx context.Context, c *Call) error {
	param, err := c.protectedKeyParam()
	if err != nil {
		return err
	}
	id, err := c.authorizeKeyWrite(ctx, param, c.Action.Permissions[0])
	if err != nil {
		return err
	}
	body := &storepb.SetDeletionProtection{
		KeyId:       idBytes(id),
		Enabled:     isTrue(c.Params.Value("EnableDeletionProtection")),
		Description: c.Params.Value("DeletionProtectionDescription"),
	}
	_, err = c.propose(ctx, &storepb.Command{Body: &storepb.Command_SetDeletionProtection{SetDeletionProtection: body}}, writeSubject{key: id})
	return err
}

// protectedKeyParam returns the name of the parameter that identifies the key. The ARN takes precedence; if both are
// sent, they must name the same key.
func (c *Call) protectedKeyParam() (param string, err error) {
	arn := c.Params.Value(paramProtectedARN)
	id := c.Params.Value(paramKeyID)
	switch {
	case arn == "" && id == "":
		return "", wire.Missing(paramProtectedARN + " or " + paramKeyID)
	case arn == "":
		return paramKeyID, nil
	case !strings.HasPrefix(arn, arnPrefix):
		return "", wire.Invalid(paramProtectedARN, "it must be a key ARN, "+c.keyARN(crypto.KeyID{}))
	case id == "":
		return paramProtectedARN, nil
	}
	if a, b := c.keyRefParam(paramProtectedARN), c.keyRefParam(paramKeyID); a.kind != b.kind || a.id != b.id {
		return "", wire.Invalid(paramKeyID, "it names another key than "+paramProtectedARN)
	}
	return paramProtectedARN, nil
}
