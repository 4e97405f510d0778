package membership

import (
	"time"

	"meridian/cluster/internal/peers"
	"meridian/cluster/wait"
	"meridian/store"
)

// watchEvery is the time between calls to the addresses of former nodes.
const watchEvery = 4 * time.Second

// WatchFormer looks out for the nodes from before a restore or a recover. They can't disturb this region, but its clients may be
// calling them, and making keys that it will never have.
func WatchFormer(m *Membership, d *peers.Dialer, report func(id, address string)) {
	for !m.cfg.Members.Restored().IsZero() && wait.Sleep(m.cfg.Life.Ctx, watchEvery, nil) == nil {
		s, err := store.FromView(m.cfg.Store, m.surveyOf)
		if err != nil {
			continue // a joiner that has no state yet
		}
		for _, seen := range d.Sight(m.cfg.Life.Ctx, s.Watched()) {
			// By a fresh roster: a joiner may have taken the address a moment ago.
			if now, err := m.read(m.cfg.Life.Ctx); err == nil && !now.Seated(seen.ID, seen.Key) {
				report(seen.ID, seen.Address)
			}
		}
	}
}
