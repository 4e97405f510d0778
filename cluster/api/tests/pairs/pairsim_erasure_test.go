package pairs_test

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"meridian/cluster/node/jobs"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

const simDay = 24 * time.Hour

// skipDays lets eight days pass. That is longer than a key's waiting period before deletion. It is also longer than the
// time for which a deleted key can be undeleted.
func (w *pairWorld) skipDays() { w.skip(8 * simDay) }

// skip advances the clocks. It then runs each leader's background jobs, which expire key material, delete keys, and
// purge soft-deleted keys. Which region goes first is random.
func (w *pairWorld) skip(d time.Duration) {
	w.logf("%v pass", d)
	w.advance(d)
	w.undisturbedCalls = nil
	regions := w.regions()
	if w.rng.IntN(2) == 0 {
		slices.Reverse(regions)
	}
	for _, r := range regions {
		r.expireMaterial()
	}
	for _, r := range regions {
		r.purgeDueKeys()
		r.deleteDueKeys()
	}
}

// findDue runs a store query such as DuePurges at the region's current time, and returns the key ids.
func (r *simRegion) findDue(find func(*store.View, time.Time, int) ([]crypto.KeyID, error)) (ids [][]byte) {
	for _, id := range read(r, func(v *store.View) ([]crypto.KeyID, error) { return find(v, r.Now(), 1000) }) {
		ids = append(ids, id[:])
	}
	return ids
}

// keysAmong returns those of the simulation's keys that have the given ids.
func (w *pairWorld) keysAmong(ids [][]byte) []*simKey {
	return slices.DeleteFunc(slices.Clone(w.keys), func(k *simKey) bool {
		return !slices.ContainsFunc(ids, func(id []byte) bool { return crypto.KeyID(id).String() == k.id })
	})
}

func (r *simRegion) expireMaterial() {
	ids := r.findDue((*store.View).DueExpiries)
	if len(ids) == 0 {
		return
	}
	r.w.logf("the material of %x expires in %s", ids, r.ID)
	body := &storepb.ExpireKeyMaterial{KeyIds: ids}
	r.MustPropose(r.w.t, &storepb.Command{Body: &storepb.Command_ExpireKeyMaterial{ExpireKeyMaterial: body}})
	for _, k := range r.w.keysAmong(ids) {
		k.mayLackMaterial = k.mayLackMaterial || r.isHomeOfKey(k) || !r.other().hasMaterial(k)
	}
}

func (r *simRegion) hasMaterial(k *simKey) bool {
	found := r.findKey(k)
	return found != nil && found.Versions > 0
}

// deleteDueKeys soft-deletes the keys whose waiting period is over.
func (r *simRegion) deleteDueKeys() {
	ids := r.findDue((*store.View).AllowedDeletions)
	if len(ids) == 0 {
		return
	}
	r.w.logf("%s deletes %x", r.ID, ids)
	for _, k := range r.w.keysAmong(ids) {
		switch {
		case r.handover().IsRunning():
			r.w.violate(erasedTooEarly, "%s deletes %s", r.ID, k.id)
		case r.isHomeOfKey(k):
			k.isDeleted = true
		case !k.deletedIn[r]:
			r.w.violate(ciphertextLost, "%s has deleted %s without being its home", r.ID, k.id)
		case r.other().findKey(k) == nil: // The operator deleted this region's copy, and no other copy is left.
			k.isDeleted = true
		}
	}
	destroy := &storepb.DestroyKeys{KeyIds: ids}
	r.MustPropose(r.w.t, &storepb.Command{Body: &storepb.Command_DestroyKeys{DestroyKeys: destroy}})
	r.w.checkInvariants()
}

// purgeDueKeys runs the leader's purge job until it has examined every soft-deleted key that can no longer be
// undeleted.
func (r *simRegion) purgeDueKeys() {
	w := r.w
	leader := jobs.New(w.t.Context(), jobs.Config{
		BootTime:      func() time.Duration { return 0 },
		Logger:        slog.New(slog.DiscardHandler),
		Store:         r.Store,
		ConfirmPurges: r.Server.Parts().Replication.ConfirmPurges,
		Propose: func(ctx context.Context, c *storepb.Command) (*storepb.Result, error) {
			r.checkPurge(c.GetPurgeKeys().KeyIds)
			return r.Propose(ctx, c)
		},
	})
	for hasMore := true; hasMore; {
		var err error
		hasMore, err = leader.PurgeDue(r.Now())
		if err != nil { // If the failure lasts, requirePurged reports it.
			w.logf("the purge in %s fails: %v", r.ID, err)
		}
	}
	w.checkInvariants()
}

// checkPurge checks that the region may permanently erase (purge) the given keys. Above all, it must not purge a key
// that its partner still has and is not deleting. It may do so only if it declared that partner lost at least three
// days ago (invariant 8 in store/pair/doc.go).
func (r *simRegion) checkPurge(ids [][]byte) {
	w := r.w
	p := r.pairRecord()
	for _, k := range w.keysAmong(ids) {
		w.logf("%s purges %s in the state %s", r.ID, k.id, p.GetState())
		switch sinceTakeover := r.Now().Sub(time.UnixMilli(p.GetTakeoverMs())); {
		// These purges are always safe: the region is not paired, or the key was undeleted and so will be skipped.
		case !p.Exists(), r.findKey(k) != nil:
		case p.Handover.IsRunning():
			w.violate(erasedTooEarly, "%s purges %s", r.ID, k.id)
		case p.State == storepb.Pair_SURVIVOR && sinceTakeover >= 3*simDay:
		case p.State != storepb.Pair_ACTIVE:
			w.violate(purgedAlone, "%s purges %s in the state %s", r.ID, k.id, p.State)
		case isKept(r.other().findKey(k)) && !k.deletedIn[r]: // unless a caller asked to delete only this region's copy
			w.violate(keptKeyPurged, "%s purges %s", r.ID, k.id)
		}
		// A purge may destroy key versions that only this region had, so stop checking their ciphertexts.
		if k.isDeleted && r.findKey(k) == nil {
			k.ciphertexts = slices.DeleteFunc(k.ciphertexts, func(c simCiphertext) bool { return !r.other().holds(k, c) })
		}
	}
}

// forgetLocalCopies makes the simulation stop checking keys that are no longer replicated. A region's copy of a key
// stops being replicated if someone cancels its deletion in that region only, with the flag --here (see
// docs/guides/pairs.md).
func (r *simRegion) forgetLocalCopies() {
	isLocal := func(k *simKey) bool { return k.deletedIn[r] && r.findKey(k) != nil && r.findKey(k).Pairing.GetLocal() }
	if slices.ContainsFunc(r.w.keys, isLocal) {
		r.w.keys = slices.DeleteFunc(slices.Clone(r.w.keys), isLocal)
	}
}

// isKept reports whether a copy of a key exists, and is not pending deletion.
func isKept(k *store.Key) bool { return k != nil && k.State != store.PendingDeletion }

// watchRejoin checks that a region loses no keys while it rejoins its pair after being declared lost. It records which
// keys the region has, and returns a function to call after the region has handled a replication request. That function
// checks that the request has erased no key or key material, unless the operator passed --accept-lost-keys (invariant 9
// in store/pair/doc.go).
func (r *simRegion) watchRejoin() (check func()) {
	w := r.w
	if r.pairRecord().GetState() != storepb.Pair_RETURNING {
		return func() {}
	}
	var before []*store.Key
	for _, k := range w.keys {
		before = append(before, r.findKey(k))
	}
	return func() {
		for i, old := range before {
			k := w.keys[i]
			now := r.findKey(k)
			isDeleted := isKept(old) && now == nil
			hadMaterial := old != nil && lifeOfMaterial(old).After(r.Now())
			losesMaterial := hadMaterial && now != nil && lifeOfMaterial(now).Before(lifeOfMaterial(old))
			switch {
			case old != nil && !isKept(old) && now == nil: // the copy was pending deletion anyway, so it may go
				k.isDeleted = true
			case !isDeleted && (!losesMaterial || k.isMaterialChanged):
			case !w.acceptsLostKeys:
				w.violate(rejoinErases, "%s in %s; deleted: %t", k.id, r.ID, isDeleted)
			case isDeleted:
				k.keptBy = nil
				k.isDeleted = true
			default:
				k.mayLackMaterial = true
			}
		}
	}
}

// lifeOfMaterial returns when a key's material expires. That is the zero time if the key has no material, and the year
// 9999 if the material never expires.
func lifeOfMaterial(k *store.Key) time.Time {
	switch {
	case k.Versions == 0:
		return time.Time{}
	case k.MaterialExpires.IsZero():
		return time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)
	}
	return k.MaterialExpires
}

// requirePurged runs the purge job of each region twice, and requires that no key that is due for purging is left. Call
// it only when nothing should hold a purge back, such as an undelivered change.
func (w *pairWorld) requirePurged() {
	w.t.Helper()
	for range 2 {
		for _, r := range w.regions() {
			r.purgeDueKeys()
		}
	}
	for _, r := range w.regions() {
		if due := r.findDue((*store.View).DuePurges); len(due) > 0 {
			w.violate(isStuck, "%s does not purge %x; the regions have\n%+v\nand\n%+v",
				r.ID, due, w.a.findDeleted(due[0]), w.b.findDeleted(due[0]))
		}
	}
}

// findDeleted returns the region's soft-deleted copy of a key, or nil.
func (r *simRegion) findDeleted(id []byte) *store.Key {
	return read(r, func(v *store.View) (*store.Key, error) { return v.DeletedKey(crypto.KeyID(id)) })
}
