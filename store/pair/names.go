package pair

import (
	"slices"

	"meridian/store/storepb"
)

// This file has the rules for the names by which clients and the partner reach a region.

// CarryNames completes next, which is the result of [Change] for p and c. p may be nil.
//
// A survivor keeps its partner's name until the partner takes over, or until the region pairs with a third one. The
// partner's feature level and endpoints are learned again in each generation, because it may have been rebuilt.
func CarryNames(p, next *storepb.Pair, c *storepb.ChangePair) {
	if p.GetPartner() != next.Partner {
		p = nil
	}
	next.KeepsName = next.HasTakenOver() || p.KeepsPartnerName() && !next.IsSuspended()
	next.TakeoverMs = max(next.TakeoverMs, p.GetTakeoverMs())
	next.TakenMs = p.GetTakenMs()
	if p.GetPartnerFacts() != nil && next.Generation != p.Generation {
		next.PartnerFacts = &storepb.PartnerFacts{SharedName: p.PartnerFacts.SharedName}
	}
	mayRejoin := next.State == storepb.Pair_RETURNING || next.State == storepb.Pair_LOST // also after an interruption
	switch {
	case !mayRejoin:
		next.FormerDefaultKey = nil
	case len(c.DefaultKey) > 0:
		next.FormerDefaultKey = c.DefaultKey
	}
}

// UpdateEndpoints returns the endpoints of a partner that had reported before, and now reports reported. Those that
// only an operator has set, such as a load balancer's, stay. If there are no others, the operator has chosen that
// route, and nothing is added.
func UpdateEndpoints(known, before, reported []string) []string {
	isOfNode := func(endpoint string) bool {
		return slices.Contains(before, endpoint) || slices.Contains(reported, endpoint)
	}
	if len(reported) == 0 || !slices.ContainsFunc(known, isOfNode) {
		return known
	}
	updated := slices.DeleteFunc(slices.Clone(known), func(endpoint string) bool {
		return slices.Contains(before, endpoint) && !slices.Contains(reported, endpoint)
	})
	for _, endpoint := range reported {
		if !slices.Contains(updated, endpoint) {
			updated = append(updated, endpoint)
		}
	}
	return updated
}
