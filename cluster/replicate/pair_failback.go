package replicate

import (
	"cmp"
	"errors"
	"slices"

	"meridian/cluster/api/protocol"
	"meridian/store"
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
	memory := s.partner.recall(p)
	status := &protocol.PairStatus{State: protocol.PairActive, Converting: p.ConvertFrom != nil}
	s.describeContact(status, p, memory)
	switch {
	case hasHandedOver(p, memory.homes.homesIn(p)):
		return errors.New("the region has handed over to its partner")
	case s.cfg.Now().Sub(memory.pendingAt) > maxReportAge:
		return errors.New("the partner has not reported recently")
	case !status.IsConnected():
		return errors.New("the regions do not exchange changes")
	case p.Received == nil, p.CatchingUp, memory.report.AwaitsComplete:
		return errors.New("a region is catching up")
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
	case s.mayLackChanges(problems, total), s.mayLackChanges(memory.examples, memory.report.ProblemCount):
		return errors.New("a region lacks a key, user or policy")
	}
	return nil
}

// hasHandedOver reports whether the region gave the last handover. A cancelled handover has replaced the record of that
// one, so the homes decide then. homes is nil until they are counted.
func hasHandedOver(p *storepb.Pair, homes *protocol.PairHomes) bool {
	if p.Handover != nil && p.Handover.Phase == storepb.Handover_CANCELLED {
		return homes == nil || homes.Here.Total() == 0
	}
	return p.Handover.GetTo() == p.Partner
}

// mayLackChanges reports whether a region with this first page of problems may lack a change.
func (s *Service) mayLackChanges(page []*storepb.PairProblem, total uint64) bool {
	isLasting := func(p *storepb.PairProblem) bool { return blocksChange(p) && !s.isArriving(p) }
	return total > uint64(len(page)) || slices.ContainsFunc(page, isLasting)
}
