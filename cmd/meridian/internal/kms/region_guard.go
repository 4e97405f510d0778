package kms

import (
	"context"
	"fmt"
	"slices"

	"meridian/crypto"
)

// CodeLostRegion is the error code of rows that one of their regions could not decrypt after a move.
const CodeLostRegion = "LostRegion"

// RegionGuard refuses moves within a region to a key that excludes a region of the old key. It reads only this region's
// records of the keys, so an unreachable region neither delays nor blocks a move. It is not safe for concurrent use.
type RegionGuard struct {
	client *Client
	keys   map[crypto.KeyID]*Key // nil for a key that could not be described
}

// NewRegionGuard returns a guard for the region of c.
func NewRegionGuard(c *Client) *RegionGuard {
	return &RegionGuard{client: c.Probe(), keys: map[crypto.KeyID]*Key{}}
}

// Check returns an error if a region has the key from, and is known not to get the key to. A nil guard allows all.
func (g *RegionGuard) Check(ctx context.Context, from, to crypto.KeyID) error {
	if g == nil || from == to {
		return nil
	}
	old := g.describe(ctx, from)
	if old == nil || !old.IsShared() && !old.Pairing.IsPaired() {
		return nil
	}
	target := g.describe(ctx, to)
	if target == nil {
		return nil
	}
	kept := g.regionsOf(ctx, target)
	for _, region := range g.regionsOf(ctx, old) {
		if !slices.Contains(kept, region) {
			isPartner := slices.Contains(g.client.PartnerIDs(ctx), region)
			withoutCopies := ReplicatedKey{KeyId: target.ID, MultiRegion: target.MultiRegion, Pairing: target.Pairing}
			reason := withoutCopies.whyUnusableIn(region, target.Region, isPartner)
			return fmt.Errorf("region %s has key %s, but %s; or pass --accept-lost-regions", region, from, reason)
		}
	}
	return nil
}

// regionsOf returns the regions that have a key, or will get it.
func (g *RegionGuard) regionsOf(ctx context.Context, k *Key) []string {
	regions := []string{k.Region}
	if k.IsShared() {
		regions = appendNew(regions, k.MultiRegion.Regions...)
	}
	if k.Pairing.IsPaired() { // after a takeover, a key does not list the partner
		regions = appendNew(regions, g.client.PartnerIDs(ctx)...)
	}
	return regions
}

// describe returns nil if the lookup fails, as for a caller that may only re-encrypt. The commands warn of that.
func (g *RegionGuard) describe(ctx context.Context, id crypto.KeyID) *Key {
	if _, isKnown := g.keys[id]; !isKnown {
		g.keys[id] = nil
		if k, err := g.client.Describe(ctx, id.String()); err == nil {
			g.keys[id] = &k
		}
	}
	return g.keys[id]
}
