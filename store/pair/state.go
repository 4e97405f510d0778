package pair

import (
	"bytes"

	"google.golang.org/protobuf/proto"

	"meridian/store/storepb"
)

// Mode says what a region does with the changes that its partner sends.
type Mode uint8

// The modes.
const (
	ModeNone        Mode = iota // the sender sends no changes
	ModeFollow                  // the receiver takes over the objects whose home is the sender, and merges revocations
	ModeRevocations             // the receiver only merges revocations
	ModeMerge                   // the receiver merges the whole state of a returning region into its own
)

// ModeOf returns the mode between two regions of the same generation.
func ModeOf(sender, receiver storepb.Pair_State) Mode {
	switch {
	case sender == storepb.Pair_ACTIVE && (receiver == storepb.Pair_ACTIVE || receiver == storepb.Pair_RETURNING):
		return ModeFollow
	case sender == storepb.Pair_SURVIVOR && receiver == storepb.Pair_LOST:
		return ModeRevocations
	case sender == storepb.Pair_RETURNING && receiver == storepb.Pair_MERGING:
		return ModeMerge
	}
	return ModeNone
}

// Accept returns the mode in which a region applies a request of its partner. That is ModeNone for a request of another
// generation, for one that would leave a gap, and for one that describes an older state than the last request did.
func Accept(p *storepb.Pair, r *storepb.PairRequest) Mode {
	isStale := bytes.Compare(r.AsOf, p.GetReceivedAsOf()) < 0
	if p == nil || p.ConvertFrom != nil || p.Generation != r.Generation || len(r.AsOf) == 0 || isStale ||
		!Reaches(p.Received, r.From) {
		return ModeNone
	}
	return ModeOf(r.State, p.State)
}

// Reaches reports whether cursor a is at or after b in both queues. Either may be nil.
func Reaches(a, b *storepb.PairCursor) bool {
	return bytes.Compare(a.GetAccess(), b.GetAccess()) >= 0 && bytes.Compare(a.GetKeys(), b.GetKeys()) >= 0
}

// Later returns the later position of two cursors in each queue. Either may be nil.
func Later(a, b *storepb.PairCursor) *storepb.PairCursor {
	return &storepb.PairCursor{
		Access: LaterPosition(a.GetAccess(), b.GetAccess()),
		Keys:   LaterPosition(a.GetKeys(), b.GetKeys()),
	}
}

// LaterPosition returns the later of two positions.
func LaterPosition(a, b []byte) []byte {
	if bytes.Compare(a, b) >= 0 {
		return a
	}
	return b
}

// PositionIn returns a cursor's position in the queue that holds objects of a kind.
func PositionIn(c *storepb.PairCursor, kind storepb.PairItem_Kind) []byte {
	if kind == storepb.PairItem_KEY {
		return c.GetKeys()
	}
	return c.GetAccess()
}

// Notice returns the change that a region makes when it learns its partner's state, or nil. A region that has taken over
// ignores all notices, because its partner may be compromised.
func Notice(p *storepb.Pair, state storepb.Pair_State, generation int64) *storepb.ChangePair {
	isActive := p.GetState() == storepb.Pair_ACTIVE
	mayBeLost := isActive || p.GetState() == storepb.Pair_RETURNING
	switch {
	case state == storepb.Pair_SURVIVOR && mayBeLost && generation >= p.Generation:
		return &storepb.ChangePair{State: storepb.Pair_LOST, Partner: p.Partner, Generation: generation}
	case state == storepb.Pair_ENDED && isActive && generation == p.Generation:
		return &storepb.ChangePair{State: storepb.Pair_ENDED, Partner: p.Partner, Generation: generation}
	}
	return nil
}

// Change returns a region's record after a change of its state, or false if the change is not allowed. It returns p
// itself if the change has been made already. p may be nil. position is that of the command.
func Change(p *storepb.Pair, c *storepb.ChangePair, now int64, position []byte) (*storepb.Pair, bool) {
	isPartner := p != nil && p.Partner == c.Partner
	if isPartner && isRepetition(p, c) {
		return p, true
	}
	if !isAllowed(p, c, isPartner) {
		return nil, false
	}
	next := proto.CloneOf(p)
	if !isPartner || c.State == storepb.Pair_ACTIVE {
		next = &storepb.Pair{Partner: c.Partner, CatchUp: p.GetCatchUp(), HeldUntilMs: p.GetHeldUntilMs()}
	}
	Enter(next, c.State, now)
	switch c.State {
	case storepb.Pair_ACTIVE, storepb.Pair_MERGING, storepb.Pair_RETURNING:
		next.Generation = c.Generation
		next.PartnerAccount = c.PartnerAccount
		next.Settled = Later(next.Settled, next.Acknowledged)
		next.Acknowledged = nil
		next.Received = nil
		next.ReceivedAsOf = nil
		next.AwaySinceMs = 0
		next.KeepsKeys = c.KeepKeys
	case storepb.Pair_SURVIVOR:
		next.TakeoverMs = now
	case storepb.Pair_LOST:
		next.Generation = c.Generation
	case storepb.Pair_ENDED: // no outbox records the changes from now on, so a rejoin must assume that all have changed
		next.Split = nil
		next.Settled = &storepb.PairCursor{Access: position, Keys: position}
	}
	return next, true
}

// Enter sets a pair's state, and starts the conversion of the existing objects if the state needs one.
func Enter(p *storepb.Pair, state storepb.Pair_State, now int64) {
	if p.State == storepb.Pair_ACTIVE {
		p.Split = p.Received
	}
	if p.Handover.IsRunning() {
		endHandover(p, storepb.Handover_CANCELLED, now)
	}
	p.Handover = nil
	p.State = state
	p.SinceMs = now
	p.ConvertFrom = nil
	p.KeepsKeys = false
	p.EndedAsSurvivor = false
	p.KeepsName = p.KeepsName && !p.IsSuspended()
	if state != storepb.Pair_LOST && state != storepb.Pair_RESTORED {
		p.ConvertFrom = new(storepb.PairItem)
	}
}

// isRepetition reports whether a change with the region's partner has been made already. A rejoin ends in ACTIVE.
func isRepetition(p *storepb.Pair, c *storepb.ChangePair) bool {
	switch c.State {
	case storepb.Pair_ACTIVE, storepb.Pair_MERGING, storepb.Pair_RETURNING:
		return p.Generation == c.Generation && (p.State == c.State || p.State == storepb.Pair_ACTIVE)
	}
	return p.State == c.State
}

func isAllowed(p *storepb.Pair, c *storepb.ChangePair, isPartner bool) bool {
	isNewGeneration := c.Generation > p.GetGeneration()
	isFree := !p.Exists() && p.GetConvertFrom() == nil
	switch c.State {
	case storepb.Pair_ACTIVE: // a region that has followed its partner must merge with it instead
		hasNotBegun := isPartner && p.State == storepb.Pair_ACTIVE && p.Received == nil
		return isNewGeneration && (isFree || hasNotBegun)
	case storepb.Pair_RETURNING:
		return isNewGeneration && (isFree || isPartner)
	case storepb.Pair_MERGING:
		return isNewGeneration && isPartner && p.HasTakenOver()
	case storepb.Pair_SURVIVOR:
		return isPartner
	case storepb.Pair_LOST:
		return isPartner && Notice(p, storepb.Pair_SURVIVOR, c.Generation) != nil
	case storepb.Pair_ENDED:
		return isPartner && (c.Generation == 0 || Notice(p, storepb.Pair_ENDED, c.Generation) != nil)
	}
	return false
}
