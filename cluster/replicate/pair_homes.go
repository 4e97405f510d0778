package replicate

import (
	"context"
	"errors"
	"time"

	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

// maxKeysCountedInStatus is the size up to which a status counts the homes itself. In a larger region, it has the last
// count of the leader's PairInspector, or of [Service.CheckPartner].
const maxKeysCountedInStatus = 2000

// homeCount is a node's last count of the homes.
type homeCount struct {
	homes    *protocol.PairHomes
	handover int64 // the id of the last one before the count
	state    storepb.Pair_State
	index    uint64
	next     time.Time // when the count may be repeated
}

// hasSettledHomes reports whether the pair is active or has been taken over, and no home is about to change.
func hasSettledHomes(p *storepb.Pair) bool {
	if p.GetState() == storepb.Pair_SURVIVOR {
		return p.ConvertFrom == nil
	}
	return p.GetState() == storepb.Pair_ACTIVE && p.ConvertFrom == nil && !p.CatchingUp &&
		!p.Handover.PausesChanges()
}

// homesIn returns the counted homes, or nil if a handover or a takeover may have changed them since.
func (c homeCount) homesIn(p *storepb.Pair) *protocol.PairHomes {
	if !hasSettledHomes(p) || c.state != p.State || c.handover != lastEndedHandover(p) {
		return nil
	}
	return c.homes
}

func lastEndedHandover(p *storepb.Pair) int64 {
	if p.Handover.IsRunning() {
		return p.Handover.Id - 1
	}
	return p.Handover.GetId()
}

// countHomes counts the homes for [Service.PairStatus], unless nothing has changed or the last count is too recent.
func (s *Service) countHomes(v *store.View) error {
	p, err := v.Pair()
	last := s.partner.recall(p).homes
	start := s.cfg.Now()
	isCurrent := last.homesIn(p) != nil && (last.index == v.Index() || start.Before(last.next))
	if !hasSettledHomes(p) || isCurrent {
		return err
	}
	here, there, err := v.CountHomes()
	if err != nil {
		return err
	}
	convert := func(c store.HomeCounts) protocol.PairCounts {
		return protocol.PairCounts{Keys: c.Keys, Users: c.Users, Policies: c.Policies}
	}
	s.partner.update(p, func(m *partnerMemory) {
		m.homes = homeCount{
			homes:    &protocol.PairHomes{Here: convert(here), Partner: convert(there)},
			handover: lastEndedHandover(p),
			state:    p.State,
			index:    v.Index(),
			next:     start.Add(scanPauseFactor * s.cfg.Now().Sub(start)),
		}
	})
	return nil
}

// CheckHomesReadable returns a *RejectedError if a key, user or policy is corrupt. The region must then not become the
// home of its partner's objects, because that work would stop halfway.
func (s *Service) CheckHomesReadable(ctx context.Context) error {
	err := s.cfg.Region.Read(ctx, s.countHomes)
	if nodeerr.IsCorrupt(err) {
		return reject("%s has a corrupt key, user or policy, so it cannot change their homes: let its partner take "+
			"over, and see docs/runbooks/state-corrupt.md", s.cfg.RegionID)
	}
	return err
}

func (s *Service) describeHomes(status *protocol.PairStatus, v *store.View, p *storepb.Pair) (err error) {
	if v.Totals().Keys <= maxKeysCountedInStatus {
		err = s.countHomes(v)
	}
	if errors.Is(err, store.ErrCorrupt) { // the counts are optional, and the PairInspector reports the damage
		err = nil
	}
	status.Homes = s.partner.recall(p).homes.homesIn(p)
	return err
}
