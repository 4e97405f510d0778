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
	levels, err := c.levels(ctx)
	if err == nil {
		c.answerLevels(&levels)
	}
	return err
}

func handleRaiseFeatureLevel(ctx context.Context, c *Call) error {
	levels, err := c.levels(ctx)
	if err != nil {
		return err
	}
	switch {
	case levels.Common > levels.Region:
		if _, err := c.propose(ctx, &storepb.Command{Body: cluster.RaiseTo(levels.Common)}, subject{}); err != nil {
			return err
		}
		levels.Region = levels.Common
	case levels.Highest > levels.Region:
		return wire.NewError(protocol.CodeUnsupportedOperation, c.Action.Name, "older builds run on "+strings.Join(levels.Below(levels.Highest), ", ")+"; upgrade them first")
	}
	c.answerLevels(&levels)
	return nil
}

// levels asks the nodes.
func (c *Call) levels(ctx context.Context) (cluster.Levels, error) {
	levels, err := c.service.cfg.Backend.Levels(ctx)
	if errors.Is(err, cluster.ErrUnavailable) {
		return levels, wire.Unavailable("no majority of the nodes tells which build it runs", time.Second)
	}
	return levels, err
}

func (c *Call) answerLevels(levels *cluster.Levels) {
	c.Answer.Number("FeatureLevel", int64(levels.Region))
	c.Answer.Number("KnownLevel", int64(levels.Common))
	c.answerNodes("OlderNodes", levels.Below(levels.Highest))
	c.answerNodes("SilentNodes", levels.Silent)
}

func (c *Call) answerNodes(name string, ids []string) { c.answerTexts(name, "NodeId", ids) }

// hasLevel reports whether the region has a feature level.
func hasLevel(v *store.View, level uint32) bool { return needLevel(v, level) == nil }

// needLevel rejects a value that needs a feature level, although the fields of its command do not.
func needLevel(v *store.View, level uint32) error {
	region, _ := v.Region()
	if region.FeatureLevel >= level {
		return nil
	}
	return &cluster.LevelError{Needed: level, Levels: cluster.Levels{Region: region.FeatureLevel}}
}
