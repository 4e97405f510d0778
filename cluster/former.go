package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"meridian/cluster/transport"
	"meridian/cluster/wait"
	"meridian/store"
)

type dialer struct {
	NodeID    string
	Region    string
	Transport transport.Config
}

// watchEvery is the time between calls to the addresses of former nodes.
const watchEvery = 4 * time.Second

// Sighting is a node of a region that answers at an address.
type Sighting struct {
	ID, Address string
	key         []byte
}

// Sight calls addresses, all at once, and returns the nodes there that have the name of the region.
func (c *dialer) Sight(ctx context.Context, addresses []string) []Sighting {
	all := make([]Sighting, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() {
			id, key := c.Transport.Probe(ctx, c.Region, address)
			all[i] = Sighting{id, address, key}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(all, func(s Sighting) bool { return s.ID == "" })
}

// watchFormer looks out for the nodes from before a restore or a recover. They can't disturb this region, but its clients may be
// calling them, and making keys that it will never have.
func watchFormer(m *Membership, d *dialer, report func(id, address string)) {
	for !m.cfg.Members.Restored().IsZero() && wait.Sleep(m.cfg.Life.Ctx, watchEvery, nil) == nil {
		s, err := store.FromView(m.cfg.Store, m.surveyOf)
		if err != nil {
			continue // a joiner that has no state yet
		}
		for _, seen := range d.Sight(m.cfg.Life.Ctx, s.Watched()) {
			// By a fresh roster: a joiner may have taken the address a moment ago.
			if now, err := m.read(m.cfg.Life.Ctx); err == nil && !now.Seated(seen.ID, seen.key) {
				report(seen.ID, seen.Address)
			}
		}
	}
}
