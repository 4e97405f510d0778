package dev

import (
	"context"
	"fmt"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/pairing"
)

// pairRegions pairs two regions that are linked, waits until the pair is ready, and returns its status in a.
func pairRegions(
	ctx context.Context, a, b *devregion.Region, leftOut kms.LeftOut,
) (status protocol.PairStatus, _ error) {
	var both []pairing.Region
	for _, r := range []*devregion.Region{a, b} {
		c, err := connectAsCommand(r)
		if err != nil {
			return status, err
		}
		defer c.Close()
		both = append(both, pairing.Region{ID: r.ID, Client: c})
	}
	regions, err := pairing.Inspect(ctx, both[0], both[1])
	if err != nil {
		return status, err
	}
	if err := regions.CheckPair(); err != nil {
		return status, err
	}
	if err := pairing.LeaveOut(ctx, leftOut, regions.Here, regions.There); err != nil {
		return status, err
	}
	if !regions.ArePaired() {
		if err := checkNoConflicts(ctx, regions); err != nil {
			return status, err
		}
	}
	if err := regions.Pair(ctx, func() error { return nil }); err != nil {
		return status, err
	}
	status, _, err = regions.Await(ctx, func(int) {})
	return status, err
}

// checkNoConflicts returns the first conflict between the data that earlier runs have left in the regions.
func checkNoConflicts(ctx context.Context, regions pairing.Regions) error {
	reviews, err := regions.ReviewPair(ctx)
	for _, review := range reviews {
		if conflicts := review.Filter(protocol.FindingConflict); len(conflicts) > 0 {
			return fmt.Errorf("%s of %s: %s", conflicts[0].PairObject, review.From, conflicts[0].Text)
		}
	}
	return err
}

// pair pairs the first two regions of this run, if --pair is set.
func (d *devRun) pair(ctx context.Context) error {
	if !d.o.pair {
		return nil
	}
	first := d.layout.Regions[0]
	_, err := ensureDemoKey(ctx, first) // the second region gets this key, instead of one with the same alias
	if err == nil {
		d.pairStatus, err = pairRegions(ctx, first, d.layout.Regions[1], kms.LeftOut{})
	}
	if err != nil && d.o.persist != "" {
		return fmt.Errorf("pairing the regions: %w. To start them as they are, omit --pair", err)
	}
	if err != nil {
		return fmt.Errorf("pairing the regions: %w", err)
	}
	return nil
}
