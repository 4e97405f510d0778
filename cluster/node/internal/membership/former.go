package membership

import (
	"slices"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/membership/roster"
	"meridian/cluster/node/internal/peers"
	"meridian/store"
)

// formerNodeInterval is the time between probes of the addresses of former nodes.
const formerNodeInterval = 4 * time.Second

// WatchFormerNodes probes the addresses of the members from before a restore or recovery every formerNodeInterval, and
// calls report each time that one still responds. Such nodes cannot disturb this region, but clients may still use them
// and create keys that this region will never have. It returns when the node closes, or immediately if the region was
// never restored.
func WatchFormerNodes(m *Membership, d *peers.Dialer, report func(id, address string)) {
	for !m.cfg.Members.RestoredAt().IsZero() && wait.Sleep(m.cfg.Life.Ctx, formerNodeInterval, nil) == nil {
		s, err := store.FromView(m.cfg.Store, m.surveyFromView)
		if err != nil {
			continue // a node that has just joined has no state yet
		}
		for _, seen := range d.Probe(m.cfg.Life.Ctx, s.FormerAddresses()) {
			// The membership is read again, because a new member may have just taken over the address.
			if now, err := m.readSurvey(m.cfg.Life.Ctx); err == nil && !now.HasSpecWithKey(seen.ID, seen.Key) {
				report(seen.ID, seen.Address)
			}
		}
	}
}

// WatchListedPeers probes the listed addresses that no member has every formerNodeInterval, and calls report each time
// that a node of another region with this name responds at one. It returns when the node closes, or immediately if no
// address is listed.
func WatchListedPeers(m *Membership, d *peers.Dialer, listed []string, report func(id, address string)) {
	for len(listed) > 0 && wait.Sleep(m.cfg.Life.Ctx, formerNodeInterval, nil) == nil {
		s, err := store.FromView(m.cfg.Store, m.surveyFromView)
		if err != nil {
			continue // a node that has just joined has no state yet
		}
		others := slices.DeleteFunc(slices.Clone(listed), func(address string) bool {
			return slices.ContainsFunc(s.Members, func(n roster.Node) bool { return n.Address == address })
		})
		for _, seen := range d.Probe(m.cfg.Life.Ctx, others) {
			// The membership is read again, because the node may have just joined.
			if now, err := m.readSurvey(m.cfg.Life.Ctx); err == nil && now.IsStranger(seen.ID, seen.Key) {
				report(seen.ID, seen.Address)
			}
		}
	}
}
