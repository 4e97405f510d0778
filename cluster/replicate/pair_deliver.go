package replicate

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/pair"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// This file delivers the changes of a write before its caller gets a response.

// maxAsked bounds the objects that one request asks about.
const maxAsked = 32

var errPartnerAway = errors.New("it has not responded recently")

// sharedDelivery is one delivery for all the writes that have arrived while the previous one was running.
type sharedDelivery struct {
	items    []*storepb.PairItem
	done     chan struct{}
	problems []*storepb.PairProblem
	rejected rejectedChanges
	err      error
}

// Deliver sends the outbox, which has the changes of a write to items, and waits for at most ReplyTimeout. It returns the
// partner's name unless those changes are in force on all nodes there. It does not wait for a partner that is known to be
// away, and nothing is pending for one that was declared lost.
func (s *Service) Deliver(ctx context.Context, items []*storepb.PairItem) (pendingIn string, _ error) {
	return s.deliverUnless(ctx, items, blocksChange)
}

// AwaitsRejoin reports whether the region is known to send its partner no changes until it has rejoined.
func (s *Service) AwaitsRejoin(ctx context.Context) bool {
	p, err := s.readPair(ctx)
	return err == nil && p.IsSuspended()
}

// deliverUnless is like Deliver, but blocks decides which of the partner's problems make a change pending.
func (s *Service) deliverUnless(
	ctx context.Context, items []*storepb.PairItem, blocks func(*storepb.PairProblem) bool,
) (pendingIn string, _ error) {
	p, err := s.readPair(ctx)
	if err != nil || p.HasTakenOver() {
		return "", err
	}
	if s.checkPartnerResponds(p) != nil {
		return p.Partner, nil
	}
	waiting, cancel := context.WithTimeout(ctx, ReplyTimeout)
	defer cancel()
	d := s.joinDelivery(waiting, items)
	if d == nil || d.err != nil {
		return p.Partner, nil
	}
	isRejected := func(problem *storepb.PairProblem) bool {
		return blocks(problem) && slices.ContainsFunc(items, func(item *storepb.PairItem) bool {
			return proto.Equal(item, problem.Item)
		})
	}
	if slices.ContainsFunc(d.problems, isRejected) || slices.ContainsFunc(items, d.rejected.has) {
		return p.Partner, nil
	}
	return "", nil
}

// blocksChange reports whether a problem keeps an object's last change from being in force. An alias, or the state of
// one copy, does not.
func blocksChange(p *storepb.PairProblem) bool {
	return p.Kind != storepb.PairProblem_ALIAS_TAKEN && !store.IsOwnProblem(p.Kind)
}

// joinDelivery adds items to the next delivery, runs that unless another write does, and returns it once it is done. It
// returns nil if ctx ends first.
func (s *Service) joinDelivery(ctx context.Context, items []*storepb.PairItem) *sharedDelivery {
	l := &s.partner
	l.mu.Lock()
	if l.waiting == nil {
		l.waiting = &sharedDelivery{done: make(chan struct{})}
	}
	d := l.waiting
	d.items = append(d.items, items...)
	l.mu.Unlock()

	select {
	case <-ctx.Done():
		return nil
	case <-d.done:
		return d
	case l.sending <- struct{}{}:
	}
	defer func() { <-l.sending }()
	l.mu.Lock()
	isDue := l.waiting == d // otherwise it is done
	if isDue {
		l.waiting = nil
	}
	l.mu.Unlock()
	if isDue {
		// The delivery must not fail for the other writes if this one's caller hangs up.
		deadline, _ := ctx.Deadline()
		shared, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline)
		defer cancel()
		d.problems, d.rejected, d.err = s.flush(shared, true, d.items)
		close(d.done)
	}
	return d
}

func (s *Service) readPair(ctx context.Context) (p *storepb.Pair, err error) {
	err = s.cfg.Region.Read(ctx, func(v *store.View) error {
		p, err = v.Pair()
		return err
	})
	return p, err
}

// checkPartnerResponds returns an error if a request to the partner is not worth waiting for.
func (s *Service) checkPartnerResponds(p *storepb.Pair) error {
	hungAt := s.partner.recall(p).hungAt
	switch {
	case p.GetState() != storepb.Pair_ACTIVE:
		return reject("the pair of %s is not active: see meridian status", s.cfg.RegionID)
	case p.AwaySinceMs != 0, s.cfg.Now().Sub(hungAt) < ReplyTimeout:
		return errPartnerAway
	}
	return nil
}

// flush sends the outbox until an active partner has or has rejected all that it held at the start. It returns the
// problems of items there, and all rejected changes.
func (s *Service) flush(
	ctx context.Context, confirm bool, items []*storepb.PairItem,
) (problems []*storepb.PairProblem, _ rejectedChanges, _ error) {
	var goal *storepb.PairCursor
	// A request has no changes if this node's last report is outdated, and is ignored if another node's has overtaken it.
	const maxIdleRequests = 3
	for idle := 0; idle < maxIdleRequests; {
		asked := items[:min(len(items), maxAsked)]
		x, err := s.callPartner(ctx, pairCall{changes: true, confirm: confirm, ask: asked})
		if err != nil {
			return nil, nil, err
		}
		if x.request.State != storepb.Pair_ACTIVE || x.report.State != storepb.Pair_ACTIVE ||
			x.report.Generation != x.request.Generation {
			break
		}
		if goal == nil && len(x.request.AsOf) > 0 {
			goal = &storepb.PairCursor{Access: x.request.AsOf, Keys: x.request.AsOf}
		}
		switch {
		case idle == 0 && slices.ContainsFunc(x.report.Asked, s.isArriving): // another node's request is not finished
			idle++
		case goal != nil && pair.Reaches(x.offered(), goal):
			problems = append(problems, x.report.Asked...)
			items = items[len(asked):]
			if len(items) == 0 {
				return problems, x.rejected, nil
			}
		case !x.hasReachedEnd():
			idle++
		}
	}
	return nil, nil, reject("the partner of %s does not accept its changes: see meridian status", s.cfg.RegionID)
}

// prepareForPartner returns the keys as a peer may get them outside the outbox. If the peer is the partner, the outbox
// is sent first, and alone creates paired keys and changes their aliases. So no share can bring a key into use before
// the permissions that preceded it.
func (s *Service) prepareForPartner(ctx context.Context, peer string, keys []*snapshot) ([]*snapshot, error) {
	isPairedShare := func(k *snapshot) bool { return k.partner == peer && !replica.IsQuery(k.share) }
	if !slices.ContainsFunc(keys, isPairedShare) {
		return keys, nil
	}
	prepared := slices.Clone(keys)
	for i, k := range keys {
		if isPairedShare(k) {
			prepared[i] = &snapshot{Key: k.Key, share: proto.CloneOf(k.share), partner: peer}
			prepared[i].share.Aliases = nil
		}
	}
	var p *storepb.Pair
	var hasLater bool
	err := s.cfg.Region.Read(ctx, func(v *store.View) (err error) {
		if p, err = v.Pair(); err == nil {
			_, hasLater, err = v.InspectOutbox(s.partner.recall(p).sent(p))
		}
		return err
	})
	if err != nil {
		return prepared, localError{err}
	}
	if err = s.checkPartnerResponds(p); err == nil && (hasLater || p.ConvertFrom != nil) {
		_, _, err = s.flush(ctx, false, nil)
	}
	return prepared, err
}

// announceReplica returns an error unless the partner has the key's last change, and with it the list of its regions.
// Otherwise the partner could take over, and disable the key "everywhere" while the replica serves. A partner that has
// destroyed its copy can do neither, and never accepts a change of the key, so it is not waited for.
func (s *Service) announceReplica(ctx context.Context, id crypto.KeyID, third string) error {
	item := store.KeyItem(id)
	var isAccepted bool
	err := s.cfg.Region.Read(ctx, func(v *store.View) error {
		p, errPair := v.Pair()
		entry, errEntry := v.OutboxEntry(item)
		isAccepted = entry == nil && !p.GetPartnerLacksKeys() // a rejected change also leaves the outbox
		return errors.Join(errPair, errEntry)
	})
	if err != nil || isAccepted {
		return err
	}
	pendingIn, err := s.deliverUnless(ctx, []*storepb.PairItem{item}, func(p *storepb.PairProblem) bool {
		return blocksChange(p) && p.Kind != storepb.PairProblem_DESTROYED_HERE
	})
	if err != nil || pendingIn == "" {
		return err
	}
	return reject("%s gets the key's material once the partner %s has its latest change; see --without-partner in "+
		"meridian key replica add --help", third, pendingIn)
}
