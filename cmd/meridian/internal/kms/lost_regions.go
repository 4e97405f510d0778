package kms

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"meridian/cluster/api/protocol"
)

// LostRegions describes each region that has the key from, but is not known to decrypt under the key to of the client's
// region. Each description includes the remedy. It needs only kms:DescribeKey.
func (c *Client) LostRegions(ctx context.Context, from Key, to string) (lost []string, _ error) {
	if from.MultiRegion == nil {
		return nil, nil
	}
	target, info, err := c.DescribeReplicas(ctx, to)
	if err != nil {
		return nil, err
	}
	var partners []string
	if from.Pairing.IsPaired() && !target.Pairing.IsPaired() { // after a takeover, a key does not list the partner
		partners = c.PartnerIDs(ctx)
	}
	for _, region := range appendNew(slices.Clone(from.MultiRegion.Regions), partners...) {
		if region == info.Region || region == from.Region {
			continue
		}
		if reason := target.whyUnusableIn(region, info.Region, slices.Contains(partners, region)); reason != "" {
			lost = append(lost, fmt.Sprintf("region %s has key %s, but %s", region, from.ID, reason))
		}
	}
	return lost, nil
}

// whyUnusableIn returns "" if a region has confirmed that it decrypts under k, which the region here has described.
func (k ReplicatedKey) whyUnusableIn(region, here string, isPartner bool) string {
	at := slices.IndexFunc(k.Replicas, func(r Replica) bool { return r.RegionId == region })
	if at < 0 && isPartner && k.Pairing.IsLocal() {
		return fmt.Sprintf("the new key %s is local: use a key from meridian key create without --local", k.KeyId)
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
