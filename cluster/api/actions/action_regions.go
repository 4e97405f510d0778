package actions

import (
	"context"
	"errors"
	"slices"

	"meridian/cluster"
	"meridian/store"
	"meridian/store/storepb"
)

func handleDescribeRegions(ctx context.Context, c *Call) error {
	var trusted []*storepb.TrustedRegion
	err := c.read(ctx, func(v *store.View) (err error) {
		trusted, err = v.TrustedRegions()
		return err
	})
	if errors.Is(err, cluster.ErrUnavailable) && c.Identity.Root && c.Wanted == (cluster.ReadOptions{}) {
		trusted = nil // a node without a leader still says who it is
	} else if err != nil {
		return err
	}
	ids := slices.Concat([]string{c.service.cfg.RegionID}, c.service.peers.Load().Regions)
	for _, r := range trusted {
		ids = append(ids, r.Id)
	}
	c.Answer.List("Regions", "Region")
	for i, id := range ids {
		if slices.Index(ids, id) == i {
			c.Answer.Item()
			c.Answer.Text("RegionId", id)
			c.Answer.EndItem()
		}
	}
	c.Answer.EndList()
	return nil
}
