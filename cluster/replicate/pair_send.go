package replicate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"meridian/cluster/access/oidc"
	"meridian/store"
	"meridian/store/pair"
	"meridian/store/storepb"
)

// This file sends a region's outbox to its partner. The package documentation explains the protocol.

// pairLimits returns the bounds of one request to the partner.
func (s *Service) pairLimits() store.PairLimits {
	changes := cmp.Or(s.cfg.MaxPairChanges, pair.MaxChanges)
	return store.PairLimits{Changes: changes, Keys: MaxKeysPerRequest, Bytes: MaxShareBytes}
}

// partnerMemory is what a node has learned from its last request to the partner.
type partnerMemory struct {
	generation int64
	report     *storepb.PairReport // the last one; nil if there has been none
	reportedAt time.Time
	pending    *storepb.PairPending // from the last report that had it
	pendingAt  time.Time
	examples   []*storepb.PairProblem // from the last report whose list began with the first problem
	hasGap     bool                   // the partner lacks changes that it had acknowledged
	err        error                  // why the last request failed
	hungAt     time.Time              // when a request last ran out of time, unless one has succeeded since
	comparison comparison             // of the last profiles
	voidDenies []*storepb.PairItem
	homes      homeCount

	rejected rejectedChanges
	// passed is the position up to which this node has delivered the outbox, except for the rejected changes.
	passed *storepb.PairCursor
	// revocationsSent is the position up to which this node has sent revocations ahead of their objects.
	revocationsSent *storepb.PairCursor
	changesFailed   bool  // the last request with changes has failed
	errSecrets      error // why the secrets that the partner last asked for have not reached it

	handoverAdvancedAt time.Time // when a report last showed progress of a handover
}

// partnerLink holds a node's memory of the partner, and lets its writes share requests.
type partnerLink struct {
	mu      sync.Mutex
	memory  partnerMemory
	waiting *sharedDelivery // the writes that the next delivery will cover
	sending chan struct{}   // holds a value while a delivery runs
}

// recall returns what the node knows about the partner in the pair's current generation.
func (l *partnerLink) recall(p *storepb.Pair) partnerMemory {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.memory.generation != p.GetGeneration() {
		return partnerMemory{}
	}
	return l.memory
}

// update lets f change the node's memory of the partner in the generation of p.
func (l *partnerLink) update(p *storepb.Pair, f func(*partnerMemory)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.memory.generation != p.GetGeneration() {
		l.memory = partnerMemory{generation: p.GetGeneration()}
	}
	f(&l.memory)
}

// remember records the outcome of a request, which was built from p.
func (m *partnerMemory) remember(p *storepb.Pair, x *pairExchange, err error, now time.Time) {
	m.err = err
	if len(x.request.Changes) > 0 {
		m.changesFailed = err != nil
	}
	if x.request.Final {
		m.errSecrets = x.errSecrets
	}
	if errors.Is(err, context.DeadlineExceeded) {
		m.hungAt = now
	}
	if x.report == nil {
		return
	}
	if x.report.Handover.GetAdvancedMs() != m.report.GetHandover().GetAdvancedMs() {
		m.handoverAdvancedAt = now
	}
	if !pair.Reaches(x.report.Received, m.report.GetReceived()) { // the partner may have lost what this node has sent
		m.passed = nil
		m.revocationsSent = nil
	}
	m.report = x.report
	m.reportedAt = now
	m.hungAt = time.Time{}
	m.hasGap = x.report.Generation == p.Generation && !pair.Reaches(x.report.Received, p.Acknowledged)
	if x.report.Pending != nil {
		m.pending = x.report.Pending
		m.pendingAt = now
	}
	if x.request.ProblemsFrom == nil {
		m.examples = x.report.Problems
	}
	if err == nil && x.hasAdvanced() {
		m.rememberAccepted(x)
	}
}

// cursor returns the position up to which the partner is known to have the outbox.
func (m partnerMemory) cursor(p *storepb.Pair) *storepb.PairCursor {
	if m.report.GetGeneration() != p.Generation {
		return p.Acknowledged
	}
	return pair.Later(p.Acknowledged, m.report.Received)
}

// sent returns the position up to which the partner has the outbox, except for the changes that requests leave out.
func (m partnerMemory) sent(p *storepb.Pair) *storepb.PairCursor {
	if len(m.rejected) == 0 || !m.mayLeaveOutChanges() {
		return m.cursor(p)
	}
	return pair.Later(m.cursor(p), m.passed)
}

// mode returns the mode in which the partner would accept changes. Without a report, it assumes an active partner.
func (m partnerMemory) mode(p *storepb.Pair) pair.Mode {
	switch {
	case p.GetConvertFrom() != nil:
		return pair.ModeNone
	case m.report == nil:
		return pair.ModeOf(p.GetState(), storepb.Pair_ACTIVE)
	case m.report.Generation != p.Generation || m.report.Converting || m.hasGap:
		return pair.ModeNone
	}
	return pair.ModeOf(p.State, m.report.State)
}

// pairCall says what a request to the partner should do beyond exchanging states.
type pairCall struct {
	changes      bool // send the next part of the outbox, if the partner would accept it
	confirm      bool
	ask, again   []*storepb.PairItem
	problemsFrom *storepb.PairItem

	retry      *storepb.PairItem // an object whose rejected change is sent again
	maxChanges int               // zero for the usual limit
	isHalving  bool              // the call is searching for a rejected change
}

// pairExchange is a request to the partner with its report.
type pairExchange struct {
	pair    *storepb.Pair // the record from which the request was built
	readAt  time.Time
	request *storepb.PairRequest
	shares  []*storepb.KeyShare
	entries map[*storepb.PairChange]*storepb.OutboxEntry // nil for an object that has left the outbox

	// through is the end of the part of the outbox that the request covers. The request's own end is earlier while there
	// are rejected changes.
	through    *storepb.PairCursor
	rejected   rejectedChanges
	unreadable []*storepb.PairChange // those that this region can describe only in part
	hasLeftOut bool

	revocations        []*storepb.PairChange // those to send before the request
	revocationsThrough *storepb.PairCursor

	report     *storepb.PairReport
	errSecrets error // why the request has gone without the secrets that the partner lacks

	// aliasMoves has the new and the old key of each alias that the partner keeps, unless the request has the new key.
	aliasMoves []*storepb.PairItem
}

// hasAdvanced reports whether the partner has the changes of the request.
func (x *pairExchange) hasAdvanced() bool { return x.hasReachedEnd() && !x.mayBeSuperseded() }

// offered returns the position up to which the partner has the outbox now, except for the changes in x.rejected.
func (x *pairExchange) offered() *storepb.PairCursor {
	if x.hasAdvanced() {
		return pair.Later(x.report.Received, x.through)
	}
	return x.report.Received
}

func (x *pairExchange) hasReachedEnd() bool {
	return len(x.request.AsOf) > 0 && x.report.Generation == x.request.Generation &&
		pair.Reaches(x.report.Received, x.request.Through)
}

// mayBeSuperseded reports whether the request has changes beyond its end, and another node's request has moved the
// partner's cursor further. The partner may then have ignored this one.
func (x *pairExchange) mayBeSuperseded() bool {
	if !x.hasReachedEnd() {
		return false
	}
	end := x.request.Through
	received := x.report.Received
	return !bytes.Equal(end.Access, x.through.Access) && !bytes.Equal(end.Access, received.GetAccess()) ||
		!bytes.Equal(end.Keys, x.through.Keys) && !bytes.Equal(end.Keys, received.GetKeys())
}

// callPartner sends one request. It sends it again with the secrets that the partner asks for, or without a change that
// the partner rejects. It acts on the partner's notice that it has taken over or has ended the pair.
func (s *Service) callPartner(ctx context.Context, call pairCall) (*pairExchange, error) {
	x, err := s.readExchange(ctx, call)
	if err != nil {
		return nil, err
	}
	err = s.sendExchange(ctx, x)
	if mayRejectOneOf(x.request.Changes, err) {
		x, err = s.passRejectedChange(ctx, call, x, err)
	}
	if !errors.Is(err, context.Canceled) {
		s.partner.update(x.pair, func(m *partnerMemory) { m.remember(x.pair, x, err, s.cfg.Now()) })
	}
	if err != nil {
		return nil, err
	}
	return x, s.heedNotice(ctx, x.pair, x.report.State, x.report.Generation, s.cfg.Region.Propose)
}

// readExchange builds the request for a call.
func (s *Service) readExchange(ctx context.Context, call pairCall) (x *pairExchange, _ error) {
	err := s.cfg.Region.Read(ctx, func(v *store.View) error {
		p, err := v.Pair()
		if p == nil || p.State == storepb.Pair_RESTORED {
			return cmp.Or(err, reject("%s sends nothing to a partner", s.cfg.RegionID))
		}
		r := &storepb.PairRequest{
			State:        p.ReportedState(),
			Generation:   p.Generation,
			Received:     offeredThrough(p),
			Confirm:      call.confirm,
			Ask:          call.ask,
			ProblemsFrom: call.problemsFrom,
		}
		if p.Handover.GetPhase() == storepb.Handover_GIVEN {
			r.Given = p.Handover.Id
			r.Postdated = p.Postdated
		}
		x = &pairExchange{pair: p, readAt: s.cfg.Now(), request: r}
		if memory := s.partner.recall(p); call.changes && memory.mode(p) != pair.ModeNone {
			return s.readChanges(v, x, memory, call)
		}
		return nil
	})
	if err != nil {
		return nil, asLocal(err)
	}
	return x, nil
}

// readChanges adds the next part of the outbox to an exchange, and the revocations that should not wait for their turn.
func (s *Service) readChanges(v *store.View, x *pairExchange, memory partnerMemory, call pairCall) (err error) {
	r := x.request
	mode := memory.mode(x.pair)
	limits := s.pairLimits()
	limits.Changes = cmp.Or(call.maxChanges, limits.Changes)
	again := call.again
	if call.retry != nil {
		again = []*storepb.PairItem{call.retry}
	}
	r.From = memory.sent(x.pair)
	if x.shares, err = v.ReadOutbox(r, mode, again, limits); err != nil {
		return err
	}
	r.From = memory.cursor(x.pair)
	x.through = r.Through
	x.entries = map[*storepb.PairChange]*storepb.OutboxEntry{}
	for _, c := range r.Changes {
		if x.entries[c], err = v.OutboxEntry(c.Item); err != nil {
			return err
		}
		if c.Issuer, err = oidc.Authentic(s.cfg.Region, c.Issuer); err != nil { // the partner relies on this check
			return err
		}
		switch isUnreadable, err := v.IsChangeUnreadable(c, mode); {
		case err != nil:
			return err
		case isUnreadable && !memory.mayLeaveOutChanges():
			return fmt.Errorf("%w: the %s cannot be sent", store.ErrCorrupt, objectOf(c.Item, ""))
		case isUnreadable:
			x.unreadable = append(x.unreadable, c)
		}
	}
	if !memory.mayLeaveOutChanges() {
		return nil
	}
	if x.rejected, err = memory.rejected.pendingIn(v, r.From); err != nil {
		return err
	}
	x.leaveOutRejected(call.retry)
	if r.Complete && !x.hasLeftOut && !call.isHalving && !memory.changesFailed {
		return nil
	}
	return x.readRevocations(v, mode, pair.Later(memory.sent(x.pair), memory.revocationsSent))
}

// sendExchange sends the revocations and the request of an exchange, and fills in its report.
func (s *Service) sendExchange(ctx context.Context, x *pairExchange) error {
	if err := s.sendRevocations(ctx, x, x.revocations); err != nil {
		return err
	}
	s.partner.update(x.pair, func(m *partnerMemory) {
		m.revocationsSent = pair.Later(m.revocationsSent, x.revocationsThrough)
	})
	return s.exchangeWithPartner(ctx, x)
}

// heedNotice changes this region's state if the partner's state calls for that.
func (s *Service) heedNotice(
	ctx context.Context, p *storepb.Pair, state storepb.Pair_State, generation int64, propose ProposeFunc,
) error {
	change := pair.Notice(p, state, generation)
	if change == nil {
		return nil
	}
	_, err := s.propose(ctx, propose, &storepb.Command{Body: &storepb.Command_ChangePair{ChangePair: change}})
	if isRejected(err) { // another change of the state came first
		return nil
	}
	return err
}

// exchangeWithPartner sends the request of x. If the secrets cannot be sent, it delivers the rest, which may hold
// revocations. The partner then stores a problem for each object that lacks one.
func (s *Service) exchangeWithPartner(ctx context.Context, x *pairExchange) (err error) {
	secret, trusted, err := s.Secret(ctx, x.pair.Partner)
	if err != nil {
		return err
	}
	defer secret.Wipe()
	d := &delivery{Service: s, peer: trusted, secret: secret}
	request := &storepb.SyncRequest{Pair: x.request, Keys: x.shares}
	x.report, err = d.exchangePair(ctx, request)
	if err != nil || len(x.report.MissingVersions)+len(x.report.MissingSecrets) == 0 {
		return err
	}
	needs := x.report
	err = s.cfg.Region.Read(ctx, func(v *store.View) error { return x.keepMovedAliases(v, s.cfg.RegionID, needs) })
	if err != nil {
		x.report = nil
		return asLocal(err)
	}
	if s.cfg.ExportToPartner() {
		request.TransportVersion = trusted.Link.TransportVersion
		request.SealedMaterial, x.errSecrets = d.sealMissing(ctx, request, needs)
	}
	request.Pair.Final = true
	x.report, err = d.exchangePair(ctx, request)
	needsBothKinds := len(needs.MissingVersions) > 0 && len(needs.MissingSecrets) > 0
	if err != nil && len(request.SealedMaterial) > 0 && needsBothKinds {
		// A partner with a low disk stores no key material, but does store access keys.
		var errSeal error
		needs.MissingVersions = nil
		request.SealedMaterial, errSeal = d.sealMissing(ctx, request, needs)
		x.errSecrets = cmp.Or(errSeal, err)
		x.report, err = d.exchangePair(ctx, request)
	}
	if err != nil && len(request.SealedMaterial) > 0 { // the partner may be unable to decrypt or store them
		x.errSecrets = err
		request.SealedMaterial = nil
		x.report, err = d.exchangePair(ctx, request)
	}
	return err
}

func (d *delivery) exchangePair(ctx context.Context, request *storepb.SyncRequest) (*storepb.PairReport, error) {
	response, err := d.roundTrip(ctx, request)
	if err != nil {
		return nil, err
	}
	isInvalid := func(p *storepb.PairProblem) bool { return pair.CheckItem(p.Item) != nil }
	report := response.Pair
	if report == nil || slices.ContainsFunc(slices.Concat(report.Problems, report.Asked), isInvalid) {
		return nil, errForged
	}
	return report, nil
}
