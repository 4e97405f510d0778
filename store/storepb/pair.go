package storepb

import "slices"

// IsPaired reports whether the object follows between the regions of a pair. p may be nil.
func (p *Pairing) IsPaired() bool { return p.GetFollows() }

// IsActive reports whether the revocation has not been lifted.
func (r *Revocation) IsActive() bool { return r.MadeMs > r.LiftedMs }

// IsRevoked reports whether one of an object's revocations has not been lifted.
func IsRevoked(all []*Revocation) bool { return slices.ContainsFunc(all, (*Revocation).IsActive) }

// Exists reports whether the region has a partner. p may be nil.
func (p *Pair) Exists() bool { return p.GetState() != Pair_NONE && p.State != Pair_ENDED }

// HasTakenOver reports whether the region has declared its partner lost, and the partner has not rejoined yet. p may be
// nil.
func (p *Pair) HasTakenOver() bool {
	return p.GetState() == Pair_SURVIVOR || p.GetState() == Pair_MERGING
}

// IsSuspended reports whether the region may lack revocations of its partner. It then serves no paired user, and accepts
// no change of a paired object except a revocation. p may be nil.
func (p *Pair) IsSuspended() bool {
	state := p.GetState()
	return state == Pair_LOST || state == Pair_RESTORED || state == Pair_RETURNING
}

// KeepsPartnerName reports whether the region applies changes that name its partner. p may be nil.
func (p *Pair) KeepsPartnerName() bool { return p.HasTakenOver() || p.GetKeepsName() }

// ServesPartnerName reports whether the region serves requests that name its present or former partner. p may be nil.
func (p *Pair) ServesPartnerName() bool { return p.Exists() || p.GetKeepsName() }

// Covers reports whether a request that names the partner can reach an object. After a survivor has ended the pair,
// that is every object but the local ones, also while a new pairing has yet to convert them. Either argument may be
// nil.
func (p *Pair) Covers(object *Pairing) bool {
	coversUnpaired := p.GetKeepsName() && (p.State == Pair_ENDED || p.ConvertFrom != nil)
	return object.IsPaired() || coversUnpaired && !object.GetLocal()
}

// ReportedState returns the state that the region reports to its partner. A survivor that has ended the pair remains a
// survivor there, because the lost region would otherwise serve the keys and users that were revoked since. p may be
// nil.
func (p *Pair) ReportedState() Pair_State {
	if p.GetEndedAsSurvivor() {
		return Pair_SURVIVOR
	}
	return p.GetState()
}

// MayShare reports whether the partner may have an object. That includes one that has yet to be converted, as after a
// restore from before the pairing. Either argument may be nil.
func (p *Pair) MayShare(object *Pairing) bool {
	return p.Exists() && !object.GetLocal()
}

// HoldsAccessKey reports whether an access key must wait for the rest of a transfer from the partner. Keys arrive after
// users, so the access key could otherwise use a key that its home had disabled earlier. p may be nil.
func (p *Pair) HoldsAccessKey(k *AccessKey) bool { return p.GetCatchingUp() && k.CatchUp == p.CatchUp }

// HomeSinceMs returns when a takeover or a handover last made the region the home of its partner's objects, or 0. p may
// be nil.
func (p *Pair) HomeSinceMs() int64 { return max(p.GetTakeoverMs(), p.GetTakenMs()) }

// PostponesErasure reports whether a handover keeps the region from deleting or purging the keys that are not local. p
// may be nil.
func (p *Pair) PostponesErasure(nowMs int64) bool {
	return p.GetHandover().IsRunning() || nowMs < p.GetHeldUntilMs()
}

// IsRunning reports whether the handover has neither finished nor been cancelled. h may be nil.
func (h *Handover) IsRunning() bool {
	return h.GetPhase() != Handover_CANCELLED && h.Phase != Handover_DONE
}

// PausesChanges reports whether the region accepts no change of a paired object except a revocation. h may be nil.
func (h *Handover) PausesChanges() bool { return h.IsRunning() && h.Phase != Handover_EXPECTING }

// CanCancel reports whether the handover is running, and the region still has all its former homes. h may be nil.
func (h *Handover) CanCancel() bool {
	return h.GetPhase() == Handover_EXPECTING || h.GetPhase() == Handover_GIVING && h.Moved == 0
}
