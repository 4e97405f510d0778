package membership

import (
	"time"

	"meridian/cluster/internal/peers"
	"meridian/cluster/wait"
	"meridian/store"
)

// formerNodeInterval is the time between calls to the addresses of former nodes.
const formerNodeInterval = 4 * time.Second

// WatchFormerNodes looks out for the nodes from before a restore or a recover. They can't disturb this region, but its clients may be
// calling them, and making keys that it will never have.
func WatchFormerNodes(m *Membership, d *peers.Dialer, report func(id, address string)) {
	for !m.cfg.Members.Restored().IsZero() && wait.Sleep(m.cfg.Life.Ctx, formerNodeInterval, nil) == nil {
		s, err := store.FromView(m.cfg.Store, m.surveyFromView)
		if err != nil {
			continue // a joiner that has no state yet
		}
		for _, seen := range d.Probe(m.cfg.Life.Ctx, s.Watched()) {
			// By a fresh roster: a joiner may have taken the address a moment ago.
			if now, err := m.readSurvey(m.cfg.Life.Ctx); err == nil && !now.Seated(seen.ID, seen.Key) {
				report(seen.ID, seen.Address)
			}
		}
	}
}
