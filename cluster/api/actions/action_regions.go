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
	wantsFreshRead := c.ReadOptions != (cluster.ReadOptions{})
	if errors.Is(err, cluster.ErrUnavailable) && c.Identity.Root && !wantsFreshRead {
		trusted = nil // a node without a leader still reports its own region
	} else if err != nil {
		return err
	}
	ids := slices.Concat([]string{c.service.cfg.RegionID}, c.service.peers.Load().Regions)
	for _, r := range trusted {
		ids = append(ids, r.Id)
	}
	c.Response.List("Regions", "Region")
	for i, id := range ids {
		if slices.Index(ids, id) == i {
			c.Response.Item()
			c.Response.Text("RegionId", id)
			c.Response.EndItem()
		}
	}
	c.Response.EndList()
	return nil
}
