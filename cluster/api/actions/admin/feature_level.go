package admin

import (
	"context"
	"errors"
	"strings"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

var describeFeatureLevelAction = actions.Action{
	Version:        protocol.MeridianVersion,
	Name:           protocol.ActionDescribeFeatureLevel,
	Summary:        "Returns the region's feature level and the level that its nodes support.",
	ResponseFields: levelFields,
	Handle:         handleDescribeFeatureLevel,
}

func handleDescribeFeatureLevel(ctx context.Context, c *actions.Call) error {
	levels, err := queryLevels(ctx, c)
	if err == nil {
		writeLevels(c, &levels)
	}
	return err
}

var raiseFeatureLevelAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionRaiseFeatureLevel,
	Summary: "Raises the region to the highest feature level that all its nodes support, which enables the new " +
		"features of their builds. A build that lacks the level can no longer run in the region.",
	ResponseFields: levelFields,
	Errors:         []string{protocol.CodeUnsupportedOperation},
	Handle:         handleRaiseFeatureLevel,
}

// handleRaiseFeatureLevel raises the region to the highest level that the nodes have in common. If that is no higher
// than the current level, it proposes nothing, and fails only if some node supports a higher one.
func handleRaiseFeatureLevel(ctx context.Context, c *actions.Call) error {
	levels, err := queryLevels(ctx, c)
	if err != nil {
		return err
	}
	switch {
	case levels.Common > levels.Region:
		command := &storepb.Command{Body: node.RaiseTo(levels.Common)}
		if _, err := c.Propose(ctx, command, actions.WriteSubject{}); err != nil {
			return err
		}
		levels.Region = levels.Common
	case levels.Highest > levels.Region:
		return wire.NewError(protocol.CodeUnsupportedOperation, c.Action.Name,
			"older builds run on "+strings.Join(levels.Below(levels.Highest), ", ")+"; upgrade them first")
	}
	writeLevels(c, &levels)
	return nil
}

// queryLevels asks the nodes which feature levels their builds support.
func queryLevels(ctx context.Context, c *actions.Call) (node.Levels, error) {
	levels, err := c.Config().Backend.Levels(ctx)
	if errors.Is(err, node.ErrUnavailable) {
		return levels, wire.Unavailable("a quorum of nodes did not report which build they run", time.Second)
	}
	return levels, err
}

func writeLevels(c *actions.Call, levels *node.Levels) {
	c.Response.Number("FeatureLevel", int64(levels.Region))
	c.Response.Number("KnownLevel", int64(levels.Common))
	c.WriteNodeIDs("OlderNodes", levels.Below(levels.Highest))
	c.WriteNodeIDs("SilentNodes", levels.Silent)
}

// levelFields documents the response of the feature level actions.
var levelFields = []actions.ResponseField{
	{Path: "FeatureLevel", Type: "integer", Note: "the region's current level"},
	{Path: "KnownLevel", Type: "integer", Note: "the highest level that all responding nodes support"},
	{
		Path: "OlderNodes.NodeId[]",
		Type: "string",
		Note: "nodes that must be upgraded before the region can use the newest level",
	},
	{Path: "SilentNodes.NodeId[]", Type: "string", Note: "nodes that did not respond"},
}
