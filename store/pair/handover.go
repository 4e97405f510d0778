package pair

import (
	"time"

	"meridian/store/replica"
	"meridian/store/storepb"
)

// maxErasureDelay bounds the time for which deletions and purges wait after a handover.
const maxErasureDelay = 3 * 24 * time.Hour

// ChangeHandover applies a step to p, and reports whether the step is allowed. For MOVE, it only checks that.
func ChangeHandover(p *storepb.Pair, c *storepb.ChangeHandover, now int64) bool {
	if p.GetState() != storepb.Pair_ACTIVE || p.ConvertFrom != nil || p.Generation != c.Generation {
		return false
	}
	h := p.Handover
	if c.Id > h.GetId() && !h.IsRunning() {
		return addHandover(p, c, now)
	}
	if c.Id != h.GetId() || c.To != h.GetTo() {
		return false
	}
	switch isTaking := h.Phase == storepb.Handover_TAKING; c.Step {
	case storepb.ChangeHandover_START:
		return h.Phase != storepb.Handover_CANCELLED
	case storepb.ChangeHandover_MOVE:
		return h.Phase == storepb.Handover_GIVING || isTaking && h.Next != nil
	case storepb.ChangeHandover_CANCEL:
		if h.CanCancel() {
			endHandover(p, storepb.Handover_CANCELLED, now)
		}
		return h.Phase == storepb.Handover_CANCELLED
	case storepb.ChangeHandover_FINISH:
		if h.Phase == storepb.Handover_GIVEN || isTaking && h.Next == nil {
			endHandover(p, storepb.Handover_DONE, now)
		}
		return h.Phase == storepb.Handover_DONE
	}
	return false
}

// addHandover records a handover that is new to the region. The giver also records the cancellation of one that it has
// not started, so that it can never start that one.
func addHandover(p *storepb.Pair, c *storepb.ChangeHandover, now int64) bool {
	h := &storepb.Handover{Id: c.Id, To: c.To, StartedMs: now, AdvancedMs: now}
	switch isGiver := c.To == p.Partner; {
	case c.Step == storepb.ChangeHandover_START && isGiver:
		h.Phase = storepb.Handover_GIVING
	case c.Step == storepb.ChangeHandover_START:
		h.Phase = storepb.Handover_EXPECTING
	case c.Step == storepb.ChangeHandover_CANCEL && isGiver:
		h.Phase = storepb.Handover_CANCELLED
	default:
		return false
	}
	p.Handover = h
	return true
}

// endHandover ends a running handover. Operators then get as much time to undelete a key as the handover has taken.
func endHandover(p *storepb.Pair, phase storepb.Handover_Phase, now int64) {
	h := p.Handover
	h.Phase = phase
	h.AdvancedMs = now
	owed := now - h.StartedMs + max(0, p.HeldUntilMs-h.StartedMs) // an earlier handover's delay may not have been over
	p.HeldUntilMs = now + min(owed, maxErasureDelay.Milliseconds())
}

// HasLeft reports whether the partner takes no further part in a handover. theirs is from its report, and may be nil.
// The result never changes back, so an old report cannot mislead.
func HasLeft(theirs, ours *storepb.Handover) bool {
	if theirs.GetId() != ours.Id {
		return theirs.GetId() > ours.Id
	}
	return !theirs.IsRunning() || theirs.To != ours.To
}

// StartTaking lets a region take the homes, if it expects the handover that a complete request has announced. sentMs is
// the giver's time, which dates the writes that it has accepted better than this region's does.
func StartTaking(p *storepb.Pair, r *storepb.PairRequest, sentMs, now int64) {
	h := p.Handover
	if h.GetPhase() != storepb.Handover_EXPECTING || h.Id != r.Given {
		return
	}
	h.Phase = storepb.Handover_TAKING
	h.Next = new(storepb.PairItem)
	h.AdvancedMs = now
	p.KeepsName = true
	maxLead := replica.MaxRevisionLead.Milliseconds() // of the giver's clock, and again of a client's
	p.TakenMs = min(max(now, sentMs), now+maxLead)
	for _, w := range r.Postdated {
		p.PartnerPostdated = AddPostdated(p.PartnerPostdated, w.AccessKeyId, min(w.DatedMs, p.TakenMs+maxLead), now)
	}
}

// MoveKey changes the home of a key. Both regions do that alike, so the revision stays.
func MoveKey(k *storepb.KeyRecord, to string, now int64) {
	r := k.Replication
	r.PrimaryRegion = to
	r.Author = to
	r.DeletionDelivered = false
	// A copy that was deleted with --here before the whole key was must not bring the key's deletion forward.
	if k.State == storepb.KeyState_PENDING_DELETION && r.StateBeforeOrder == 0 {
		r.StateBeforeOrder = storepb.KeyState_ENABLED
		k.DeleteAtMs = max(k.DeleteAtMs, now+int64(r.Order.GetDays())*(24*time.Hour).Milliseconds())
	}
}
