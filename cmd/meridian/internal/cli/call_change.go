package cli

import (
	"context"
	"errors"
	"strconv"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
)

// ErrDryRunOK means that the server accepted a dry run: the real call would succeed.
var ErrDryRunOK = errors.New("the dry run succeeded")

// CallChange calls an action that changes the cluster or its keyring, and decodes the response into out. It sets DryRun
// in params. It returns ErrDryRunOK for a successful dry run, and ErrExplained under --explain-api.
func (s *Session) CallChange(
	ctx context.Context, action string, params map[string]string, dryRun bool, out any,
) (ResponseInfo, error) {
	params["DryRun"] = strconv.FormatBool(dryRun)
	resp, err := s.CallMeridian(ctx, action, params, out)
	apiErr, ok := errors.AsType[*client.Error](err)
	if ok && apiErr.Code == protocol.CodeDryRunOperationError {
		err = ErrDryRunOK
	} else if err == nil && s.Explain {
		err = ErrExplained
	}
	return NewResponseInfo(resp), err
}
