package replicas

import (
	"context"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/store"
)

var handOverRegionAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionHandOverRegion,
	Summary: "Makes one region of a ready pair the home of all paired objects, except deleted keys and keys with a third " +
		"region. Call it first in that region, then in the other. The work goes on in the background; see DescribePair. " +
		"Needs feature level 10 in both regions.",
	Params: []actions.ParamSpec{
		regionParam,
		{Name: "To", Required: true, Max: regionParam.Max, Punctuation: "-", Note: "the new home: this region or its partner"},
		{
			Name: "HandoverId", Type: actions.TypeLong, Required: true, Min: 1, Max: generationParam.Max,
			Note: "the same in both regions, and one higher than the last in DescribePair",
		},
		{
			Name: "Cancel", Type: actions.TypeBoolean, Default: "false",
			Note: "only in the former home, and only until the first object has moved",
		},
	},
	Errors: pairErrors,
	Handle: handleHandOverRegion,
}

func handleHandOverRegion(ctx context.Context, c *actions.Call) error {
	if err := checkPartner(ctx, c, false); err != nil {
		return err
	}
	id := c.IntParam("HandoverId")
	to := c.Param("To")
	if to != c.Config().RegionID && to != c.Param(regionParam.Name) {
		return wire.Invalid("To", "it must be this region or its partner")
	}
	err := c.Read(ctx, func(v *store.View) error {
		if id > v.LastTimestamp().UnixMilli() {
			return wire.Invalid("HandoverId", "it must be one higher than the last")
		}
		return actions.RequireFeatureLevel(v, store.HandoverLevel)
	})
	if err != nil {
		return err
	}
	propose := c.Proposer(actions.WriteSubject{})
	if actions.IsTrue(c.Param("Cancel")) {
		return c.Config().Replicas.CancelHandover(ctx, id, to, propose)
	}
	return c.Config().Replicas.StartHandover(ctx, id, to, propose)
}
