package actions

import (
	"context"
	"errors"
	"strings"
	"time"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/store"
	"meridian/store/storepb"
)

func handleDescribeFeatureLevel(ctx context.Context, c *Call) error {
	levels, err := c.queryLevels(ctx)
	if err == nil {
		c.writeLevels(&levels)
	}
	return err
}

func handleRaiseFeatureLevel(ctx context.Context, c *Call) error {
	levels, err := c.queryLevels(ctx)
	if err != nil {
		return err
	}
	switch {
	case levels.Common > levels.Region:
		if _, err := c.propose(ctx, &storepb.Command{Body: cluster.RaiseTo(levels.Common)}, writeSubject{}); err != nil {
			return err
		}
		levels.Region = levels.Common
	case levels.Highest > levels.Region:
		return wire.NewError(protocol.CodeUnsupportedOperation, c.Action.Name, "older builds run on "+strings.Join(levels.Below(levels.Highest), ", ")+"; upgrade them first")
	}
	c.writeLevels(&levels)
	return nil
}

// queryLevels asks the nodes which feature levels their builds support.
func (c *Call) queryLevels(ctx context.Context) (cluster.Levels, error) {
	levels, err := c.service.cfg.Backend.Levels(ctx)
	if errors.Is(err, cluster.ErrUnavailable) {
		return levels, wire.Unavailable("no majority of the nodes tells which build it runs", time.Second)
	}
	return levels, err
}

func (c *Call) writeLevels(levels *cluster.Levels) {
	c.Response.Number("FeatureLevel", int64(levels.Region))
	c.Response.Number("KnownLevel", int64(levels.Common))
	c.writeNodeIDs("OlderNodes", levels.Below(levels.Highest))
	c.writeNodeIDs("SilentNodes", levels.Silent)
}

// writeNodeIDs writes a list of node IDs.
func (c *Call) writeNodeIDs(name string, ids []string) { c.writeStrings(name, "NodeId", ids) }

// hasLevel reports whether the region has reached a feature level.
func hasLevel(v *store.View, level uint32) bool { return requireLevel(v, level) == nil }

// requireLevel fails if the region has not reached a feature level. It is for values that need a level although the
// fields of their command do not.
func requireLevel(v *store.View, level uint32) error {
	region, _ := v.Region()
	if region.FeatureLevel >= level {
		return nil
	}
	return &cluster.LevelError{Needed: level, Levels: cluster.Levels{Region: region.FeatureLevel}}
}
