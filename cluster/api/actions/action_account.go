package actions

import (
	"context"

	"meridian/cluster/api/wire"
)

func handleDescribeAccountKmsStatus(_ context.Context, c *Call) error {
	if err := c.authorizeContainer(); err != nil {
		return err
	}
	c.Answer.Text("AccountStatus", wordEnabled)
	return nil
}

func handleOpenKmsService(_ context.Context, c *Call) error {
	if err := c.authorizeContainer(); err != nil {
		return err
	}
	return wire.NewError(wire.CodeForbiddenOpened)
}
