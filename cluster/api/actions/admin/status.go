package admin

import (
	"context"

	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
)

var describeStatusAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionDescribeStatus,
	Summary: "Returns the full status of this node, and the status that each member reports to it. Like " +
		"DescribeCluster, it works without a leader. It reveals more than DescribeCluster: the keyring's providers, " +
		"holders and key ids, the paths of data directories and backups, the nodes' error messages, the settings " +
		"that must agree, and the ids of deleted keys that are still called and of some multi-region keys that have " +
		"a problem, whatever the caller's permissions on those keys.",
	ResponseFields: []actions.ResponseField{
		{Path: "Status", Type: "string", Note: "JSON: the fields `status` and `members` of the ops listener's `/status`"},
	},
	Handle: handleDescribeStatus,
}

func handleDescribeStatus(ctx context.Context, c *actions.Call) error {
	backend := c.Config().Backend
	own := backend.Status()
	members, err := backend.Members(ctx)
	if err != nil {
		return err
	}
	return c.WriteJSON("Status", protocol.RegionStatus{Status: &own, Members: members})
}
