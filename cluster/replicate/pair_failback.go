package replicate

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/pair"
	"meridian/store/storepb"
)

// maxReportAge is how long the partner's report counts as fresh.
const maxReportAge = 2 * CheckInterval

// CheckFailback returns an error unless a balancer may move from the partner to this region, because this region would
// serve nothing that the partner has revoked, and lacks nothing that it has created. Only the leader keeps asking the
// partner, so only its result is steady.
func (s *Service) CheckFailback(v *store.View) error {
	p, err := v.Pair()
	if p.GetState() != storepb.Pair_ACTIVE {
		return cmp.Or(err, errors.New("the region is not in an active pair"))
	}
	if err := s.countHomes(v); err != nil {
		return err
	}
	memory := s.partner.recall(p)
	status := &protocol.PairStatus{State: protocol.PairActive, Converting: p.ConvertFrom != nil}
	s.describeContact(status, p, memory)
	switch {
	case s.cfg.Now().Sub(memory.pendingAt) > maxReportAge:
		return errors.New("the partner has not reported recently")
	case !status.IsConnected():
		return errors.New("the regions do not exchange changes")
	case p.Received == nil, p.CatchingUp, memory.report.AwaitsComplete:
		return errors.New("a region is catching up")
	case !hasHomes(p, memory):
		return errors.New("the region has handed over to its partner, or that has taken over")
	}
	problems, total, err := v.PairProblems(nil, maxReportedProblems)
	err = cmp.Or(err, s.describeMissingHere(status, v, p, memory), s.describeMissingThere(status, v, p, memory))
	here := status.MissingHere
	there := status.MissingThere
	switch {
	case err != nil:
		return err
	case len(status.HeldUsers) > 0, memory.report.HeldUsers > 0:
		return errors.New("a region does not serve all users yet")
	// This region enforces its own revocations, so one that is still in flight does not count.
	case here.PendingRevocations > 0, there.PendingRevocations > 0 && there.PendingAge > ReplyTimeout:
		return errors.New("a revocation is pending")
	case max(here.PendingAge, there.PendingAge) > maxBacklogAge:
		return errors.New("changes are still on their way")
	case s.mayLackChanges(problems, total), s.mayLackChanges(memory.examples, memory.report.ProblemCount),
		!pair.Reaches(p.Received, offeredThrough(p)):
		return errors.New("a region lacks a key, user or policy")
	}
	return nil
}

// HasIntactPartner reports whether the region is in an active pair, and the partner is not known to be away or corrupt.
// It returns false if it cannot read the record of the pair.
func (s *Service) HasIntactPartner(ctx context.Context) bool {
	p, err := s.readPair(ctx)
	return err == nil && s.checkPartnerResponds(p) == nil && !s.partner.recall(p).comparison.partnerCorrupt
}

// hasHomes reports whether the region has kept its part of the homes, so that applications' changes work in it. The last
// handover or takeover decides that. The counted homes stand in if a cancelled handover has replaced the record of that
// event, or if the partner does not report it.
func hasHomes(p *storepb.Pair, memory partnerMemory) bool {
	if p.Handover.GetPhase() != storepb.Handover_CANCELLED {
		return p.Handover.To != p.Partner
	}
	hasRejoined := p.Split != nil
	tookOver := memory.comparison.partnerTookOver
	if p.Handover == nil && tookOver != nil && (*tookOver || !hasRejoined) {
		return !*tookOver
	}
	homes := memory.homes.homesIn(p)
	switch {
	case homes == nil:
		return false
	case hasRejoined && p.Handover == nil: // a few objects may have been created here since
		return homes.Here.Total() >= homes.Partner.Total()
	}
	return homes.Here.Total() > 0 || homes.Partner.Total() == 0
}

// mayLackChanges reports whether a region with this first page of problems may lack a change.
func (s *Service) mayLackChanges(page []*storepb.PairProblem, total uint64) bool {
	isLasting := func(p *storepb.PairProblem) bool { return blocksChange(p) && !s.isArriving(p) }
	return total > uint64(len(page)) || slices.ContainsFunc(page, isLasting)
}
