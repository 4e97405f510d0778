package kms

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"meridian/cluster/protocol"
)

// LostRegions describes each region that has the key from, but is not known to decrypt under the key to of the client's
// region. Each description includes the remedy. It needs only kms:DescribeKey.
func (c *Client) LostRegions(ctx context.Context, from Key, to string) (lost []string, _ error) {
	if from.MultiRegion == nil {
		return nil, nil
	}
	lost, _, err := c.CompareRegions(ctx, from, to)
	return lost, err
}

// CompareRegions is like LostRegions, and also describes the further regions of the key to, including its partner, that
// are not known to decrypt under it. from may be the zero Key.
func (c *Client) CompareRegions(ctx context.Context, from Key, to string) (lost, pending []string, _ error) {
	target, info, err := c.DescribeReplicas(ctx, to)
	if err != nil {
		return nil, nil, err
	}
	var partners, oldRegions, newRegions []string
	if from.Pairing.IsPaired() || target.Pairing.IsPaired() { // after a takeover, a key does not list the partner
		partners = c.PartnerIDs(ctx)
	}
	if from.MultiRegion != nil {
		oldRegions = slices.Clone(from.MultiRegion.Regions)
	}
	if target.MultiRegion.Has(info.Region) { // not so for the copy that a removed region keeps
		newRegions = slices.Clone(target.MultiRegion.Regions)
	}
	if target.Pairing.IsPaired() {
		newRegions = appendNew(newRegions, partners...)
	} else {
		oldRegions = appendNew(oldRegions, partners...)
	}
	for _, region := range appendNew(slices.Clone(oldRegions), newRegions...) {
		reason := target.whyUnusableIn(region, info.Region, slices.Contains(partners, region))
		switch {
		case region == info.Region || reason == "":
		case region != from.Region && slices.Contains(oldRegions, region):
			lost = append(lost, fmt.Sprintf("region %s has key %s, but %s", region, from.ID, reason))
		case slices.Contains(newRegions, region):
			pending = append(pending, fmt.Sprintf("region %s %s", region, reason))
		}
	}
	return lost, pending, nil
}

// whyUnusableIn returns "" if a region has confirmed that it decrypts under k, which the region here has described.
func (k ReplicatedKey) whyUnusableIn(region, here string, isPartner bool) string {
	at := slices.IndexFunc(k.Replicas, func(r Replica) bool { return r.RegionId == region })
	if at < 0 && isPartner && k.Pairing.IsLocal() {
		return fmt.Sprintf("the new key %s is local: use a key from meridian key create without --local", k.KeyId)
	}
	if at < 0 && isPartner && k.Pairing.IsPaired() {
		return fmt.Sprintf("cannot confirm the new key %s until it rejoins: see %s",
			k.KeyId, protocol.LostRegionPage)
	}
	if at < 0 {
		primary := here
		if k.MultiRegion != nil {
			primary = cmp.Or(k.MultiRegion.Primary, here)
		}
		return fmt.Sprintf("lacks the new key: run meridian key replica add %s --to %s --region %s",
			k.KeyId, region, primary)
	}
	r := k.Replicas[at]
	if advice := protocol.ExplainRegionalState(k.KeyId, region, r.KeyState); advice != "" {
		return "cannot use the new key, because " + advice
	}
	if r.KeyState == "Enabled" && r.Problem != protocol.ReplicaLacksVersion {
		return ""
	}
	return fmt.Sprintf("has not confirmed the new key (%s): check it with meridian key replica list %s",
		cmp.Or(r.Reason, "it is pending"), k.KeyId)
}
