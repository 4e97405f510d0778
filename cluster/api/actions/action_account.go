package actions

import (
	"context"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
)

func handleDescribeAccountKmsStatus(_ context.Context, c *Call) error {
	c.Answer.Text("AccountStatus", wordEnabled)
	return nil
}

func handleOpenKmsService(_ context.Context, c *Call) error {
	return wire.NewError(protocol.CodeForbiddenOpened)
}
