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
	param, err := c.protectedKey()
	if err != nil {
		return err
	}
	id, err := c.writtenKey(ctx, param, c.Action.Permissions[0])
	if err != nil {
		return err
	}
	body := &storepb.SetDeletionProtection{
		KeyId:       idBytes(id),
		Enabled:     isTrue(c.Params.Value("EnableDeletionProtection")),
		Description: c.Params.Value("DeletionProtectionDescription"),
	}
	_, err = c.propose(ctx, &storepb.Command{Body: &storepb.Command_SetDeletionProtection{SetDeletionProtection: body}}, subject{key: id})
	return err
}

// protectedKey returns the parameter that names the key: the ARN where there is one, which must not contradict the id.
func (c *Call) protectedKey() (param string, err error) {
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
	if a, b := c.keyName(paramProtectedARN), c.keyName(paramKeyID); a.kind != b.kind || a.id != b.id {
		return "", wire.Invalid(paramKeyID, "it names another key than "+paramProtectedARN)
	}
	return paramProtectedARN, nil
}
