package admin

import (
	"context"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/membership/joinsecret"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
)

var setJoinSecretAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionSetJoinSecret,
	DryRun:  true,
	Summary: "Sets the join secret with which hosts may join, replacing any earlier one. Such a host receives the " +
		"root key and root's access key.",
	Params: []actions.ParamSpec{
		{
			Name: "Verifier", Required: true, Max: 64,
			Note: "64 hex digits that identify the secret without revealing it",
		},
		actions.DryRunParam,
	},
	Errors: clusterErrors,
	Handle: membershipHandler(setJoinSecret),
}

func setJoinSecret(ctx context.Context, c *actions.Call, m *node.Membership) error {
	verifier, err := joinsecret.ParseVerifier(c.Param("Verifier"))
	if err != nil {
		return actions.AsDryRunError(c.Action, c.Params, wire.InvalidQuoting("Verifier", err.Error(),
			"it is not the verifier of a join secret"))
	}
	return m.SetJoinSecret(ctx, verifier, c.IsDryRun())
}

var revokeJoinSecretAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionRevokeJoinSecret,
	DryRun:  true,
	Summary: "Stops hosts from joining with the join secret. Members and join tokens are not affected.",
	Params:  []actions.ParamSpec{actions.DryRunParam},
	Errors:  clusterErrors,
	Handle:  membershipHandler(revokeJoinSecret),
}

func revokeJoinSecret(ctx context.Context, c *actions.Call, m *node.Membership) error {
	return m.SetJoinSecret(ctx, nil, c.IsDryRun())
}
