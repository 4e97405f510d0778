package actions

import (
	"context"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
)

func handleDescribeAccountKmsStatus(_ context.Context, c *Call) error {
	c.Response.Text("AccountStatus", statusEnabled)
	return nil
}

func handleOpenKmsService(_ context.Context, c *Call) error {
	return wire.NewError(protocol.CodeForbiddenOpened)
}
