package admin

import (
	"context"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
)

var describeAccountKmsStatusAction = actions.Action{
	Version:        protocol.KMSVersion,
	Name:           protocol.ActionDescribeAccountKmsStatus,
	Summary:        "Reports that the service is enabled.",
	ResponseFields: []actions.ResponseField{{Path: "AccountStatus", Type: "string", Note: "Enabled"}},
	Handle:         handleDescribeAccountKmsStatus,
}

func handleDescribeAccountKmsStatus(_ context.Context, c *actions.Call) error {
	c.Response.Text("AccountStatus", "Enabled")
	return nil
}

var openKmsServiceAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionOpenKmsService,
	Summary: "Exists for compatibility. The service is always enabled.",
	Errors:  []string{protocol.CodeForbiddenOpened},
	Handle:  handleOpenKmsService,
}

func handleOpenKmsService(_ context.Context, _ *actions.Call) error {
	return wire.NewError(protocol.CodeForbiddenOpened)
}
