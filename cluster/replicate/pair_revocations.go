package replicate

import (
	"context"
	"math"

	"meridian/store"
	"meridian/store/pair"
	"meridian/store/storepb"
)

// This file sends revocations ahead of their place in the outbox. Only those that are in force are sent, without the
// rest of their objects, so they depend on no earlier change. The whole objects follow in their turn.

// readRevocations adds to an exchange the next revocations after a cursor.
func (x *pairExchange) readRevocations(v *store.View, mode pair.Mode, after *storepb.PairCursor) error {
	_, entries, err := v.Pending(after, x.readAt, pair.MaxChanges)
	if err != nil {
		return err
	}
	items := make([]*storepb.PairItem, len(entries))
	for i, entry := range entries {
		items[i] = store.ItemAt(entry)
	}
	// A request that starts at the end of the outbox describes only the objects that it is given.
	end := &storepb.PairCursor{Access: v.Position(), Keys: v.Position()}
	described := &storepb.PairRequest{From: end}
	limits := store.PairLimits{Changes: pair.MaxChanges, Keys: pair.MaxChanges, Bytes: math.MaxInt32}
	if _, err := v.ReadOutbox(described, mode, items, limits); err != nil {
		return err
	}
	x.revocationsThrough = pair.Later(after, nil)
	for i, c := range described.Changes {
		if revocation := revocationOf(c); revocation != nil {
			x.revocations = append(x.revocations, revocation)
		}
		if c.Item.Kind == storepb.PairItem_KEY {
			x.revocationsThrough.Keys = entries[i].Position
		} else {
			x.revocationsThrough.Access = entries[i].Position
		}
	}
	if len(entries) < pair.MaxChanges { // so that the next request does not search the backlog again
		x.revocationsThrough = end
	}
	return nil
}

// revocationOf returns the part of a change that can only take access away, or nil if it has none.
func revocationOf(c *storepb.PairChange) *storepb.PairChange {
	if c.Deleted && c.Item.Kind == storepb.PairItem_USER {
		return c
	}
	part := &storepb.PairChange{Item: c.Item, Revocations: pair.Active(c.Revocations)}
	for _, k := range c.AccessKeys {
		if storepb.IsRevoked(k.Revocations) {
			revoked := &storepb.AccessKey{Id: k.Id, Revocations: pair.Active(k.Revocations)}
			part.AccessKeys = append(part.AccessKeys, revoked)
		}
	}
	switch {
	case storepb.IsRevoked(c.LockOut.GetRevocations()): // a lock-out that is in force can only take access away
		return c
	case len(part.Revocations)+len(part.AccessKeys) > 0:
		return part
	}
	return nil
}

// sendRevocations delivers all the given revocations that the partner accepts. The others stay in the outbox, which
// finds and reports their rejection.
func (s *Service) sendRevocations(ctx context.Context, x *pairExchange, revocations []*storepb.PairChange) error {
	if len(revocations) == 0 {
		return nil
	}
	err := s.sendOutOfOrder(ctx, x, revocations)
	if !mayRejectOneOf(revocations, err) {
		return err
	}
	if err := s.sendOutOfOrder(ctx, x, nil); err != nil || len(revocations) == 1 {
		return err
	}
	half := len(revocations) / 2
	if err := s.sendRevocations(ctx, x, revocations[:half]); err != nil {
		return err
	}
	return s.sendRevocations(ctx, x, revocations[half:])
}

// sendOutOfOrder sends changes from the same state as an exchange, in a request that neither moves the partner's cursor
// nor completes a transfer.
func (s *Service) sendOutOfOrder(ctx context.Context, x *pairExchange, changes []*storepb.PairChange) error {
	r := x.request
	_, err := s.askPartner(ctx, x.pair.Partner, &storepb.SyncRequest{Pair: &storepb.PairRequest{
		State:      r.State,
		Generation: r.Generation,
		AsOf:       r.AsOf,
		From:       r.From,
		Through:    r.From,
		Changes:    changes,
	}})
	return err
}
