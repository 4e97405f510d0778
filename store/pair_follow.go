package store

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/pair"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// This file applies a request of the partner.

// pairSync applies one SyncPair command.
type pairSync struct {
	*applier
	command *storepb.SyncPair
	mode    pair.Mode
	next    *storepb.Pair // the region's record after the command
	shares  map[crypto.KeyID]*storepb.KeyShare
	result  *storepb.SyncResult // of the current change
	// awaitsUse is set if a merge needs the command with UseVersions. The request then counts as received only after
	// that.
	awaitsUse bool
}

// CheckPairSync returns an error unless a command is well formed.
func CheckPairSync(c *storepb.SyncPair) error { return checkPairSyncAt(c, FeatureLevel) }

func checkPairSyncAt(c *storepb.SyncPair, level uint32) error {
	if c.Request == nil || c.Replicas == nil {
		return errMalformedPair
	}
	if err := cmp.Or(pair.CheckRequest(c.Request), checkSyncAt(c.Replicas, level)); err != nil {
		return err
	}
	shares := SharesByKey(c.Replicas.Keys)
	for _, change := range c.Request.Changes {
		if change.Key != nil && shares[crypto.KeyID(change.Item.Name)].GetInitial() == nil {
			return errMalformedPair
		}
	}
	return nil
}

// SharesByKey indexes shares that have passed CheckSync.
func SharesByKey(shares []*storepb.KeyShare) map[crypto.KeyID]*storepb.KeyShare {
	byKey := make(map[crypto.KeyID]*storepb.KeyShare, len(shares))
	for _, s := range shares {
		byKey[crypto.KeyID(s.KeyId)] = s
	}
	return byKey
}

// syncPair applies the changes of the partner. It does nothing, and has no result for any change, if the region must not
// accept the request now.
func (a *applier) syncPair(c *storepb.SyncPair) (*storepb.Result, error) {
	if checkPairSyncAt(c, a.featureLevel()) != nil {
		return nil, rejectInvalid("a malformed request of the partner")
	}
	if err := a.requireLink(c.Replicas.From); err != nil {
		return nil, err
	}
	r := c.Request
	result := okResult()
	mode := pair.Accept(a.pair(), r)
	if mode == pair.ModeNone || a.pair().Partner != c.Replicas.From {
		return result, nil
	}
	a.pairing.isQuiet = true
	s := &pairSync{applier: a, command: c, mode: mode, next: proto.CloneOf(a.pair()), shares: SharesByKey(c.Replicas.Keys)}
	if mode == pair.ModeFollow && !r.Complete && !s.next.CatchingUp {
		s.next.CatchUp++
		s.next.CatchingUp = true
	}
	for range r.Changes {
		result.Synced = append(result.Synced, new(storepb.SyncResult))
	}
	for phase := range numPhases {
		for i, change := range r.Changes {
			if phaseOf(change) == phase {
				s.result = result.Synced[i]
				s.applyChange(change)
			}
		}
	}
	if !s.awaitsUse {
		s.finish()
	}
	return result, nil
}

const numPhases = 5

// phaseOf orders the changes of a request, so that each finds what it needs, and the names that it takes are free.
func phaseOf(c *storepb.PairChange) int {
	switch kind := c.Item.Kind; {
	case kind == storepb.PairItem_POLICY && !c.Deleted:
		return 0
	case kind == storepb.PairItem_POLICY:
		return 3
	case kind == storepb.PairItem_KEY && !c.Deleted:
		return 4
	case c.Deleted:
		return 1
	}
	return 2
}

// finish advances the cursor, and ends a transfer that is complete.
func (s *pairSync) finish() {
	r := s.command.Request
	p := s.next
	p.Received = pair.Later(p.Received, r.Through)
	p.ReceivedAsOf = r.AsOf
	switch {
	case !r.Complete:
	case s.mode == pair.ModeFollow:
		p.CatchingUp = false
		pair.StartTaking(p, r, PositionTime(r.AsOf), s.timestamp)
		if p.State == storepb.Pair_RETURNING {
			p.State = storepb.Pair_ACTIVE
			p.SinceMs = s.timestamp
			s.restoreDefaultAlias()
		}
	case s.mode == pair.ModeMerge && !s.hasMergeProblem():
		p.KeepsName = s.featureLevel() >= OneNameLevel // the rejoin may have begun at a lower level
		pair.Enter(p, storepb.Pair_ACTIVE, s.timestamp)
	}
	s.putPair(p)
}

// hasMergeProblem reports whether any object still has a problem that blocks the merge.
func (s *pairSync) hasMergeProblem() (found bool) {
	t := s.tables[record.Region]
	p := new(storepb.PairProblem)
	s.fail(t.scan(record.PairProblemKey(nil), func(key, message []byte) (bool, error) {
		err := t.decode(key, message, p)
		found = !IsOwnProblem(p.Kind)
		return !found, err
	}))
	return found
}

func (s *pairSync) partner() string { return s.next.Partner }

// catchUp returns the value of Pairing.CatchUp for an object whose permissions this request changes.
func (s *pairSync) catchUp() uint64 {
	if s.command.Request.Complete || s.mode != pair.ModeFollow {
		return 0
	}
	return s.next.CatchUp
}

// applyChange merges an object's revocations, applies the rest of the change as the mode says, and records the problem.
func (s *pairSync) applyChange(c *storepb.PairChange) {
	s.mergeRevocations(c)
	isWhole := c.Key != nil || c.User != nil || c.Policy != nil
	var problem *storepb.PairProblem
	switch {
	case c.Issuer != nil:
		s.mergeIssuer(c.Issuer)
		return
	case c.LockOut != nil:
		s.followLockOut(c.LockOut)
		return
	case s.mode == pair.ModeFollow && c.Deleted:
		s.followDeletion(c.Item)
	case c.Deleted:
		s.revokeDeleted(c)
	case c.Item.Kind == storepb.PairItem_POLICY && !isWhole:
		// The partner no longer claims the name, so no conflict remains.
	case s.mode == pair.ModeFollow && !isWhole && s.isPurgedKey(c.Item):
		// Neither region has the key, because a restore has lost the partner's copy.
	case s.mode == pair.ModeRevocations, !isWhole && c.Problem == storepb.PairProblem_NONE:
		return
	case !isWhole:
		s.blockOutdatedKey(c.Item)
	case s.mode == pair.ModeMerge:
		problem = s.merge(c)
	case c.Key != nil:
		problem = s.followKey(c)
	case c.User != nil:
		problem = s.followUser(c)
	default:
		problem = s.followPolicy(c)
	}
	if c.Problem != storepb.PairProblem_NONE {
		problem = newProblem(c.Problem, "")
	}
	if s.next.KeepsKeys && s.wouldErase(c) {
		problem = newProblem(storepb.PairProblem_WOULD_BE_ERASED, "")
	}
	if s.mode == pair.ModeMerge && !s.blocksMerge(c.Item, problem) {
		problem = nil
	}
	if problem != nil {
		problem.UserName = c.User.GetName()
	}
	s.setProblem(c.Item, cmp.Or(problem, s.ownProblemOf(c.Item)))
	s.result.Accepted = problem == nil
}

func (s *pairSync) ownProblemOf(item *storepb.PairItem) *storepb.PairProblem {
	switch item.Kind {
	case storepb.PairItem_KEY:
		return ownProblem(s.findLiveKey(crypto.KeyID(item.Name)))
	case storepb.PairItem_POLICY:
		return ownPolicyProblem(s.findNamedPolicy(string(item.Name)))
	}
	return nil
}

// changeKey writes the changes that f makes to an existing key.
func (s *pairSync) changeKey(id crypto.KeyID, f func(*storepb.KeyRecord)) {
	_, err := s.updateKey(id[:], func(k *storepb.KeyRecord) error {
		wasEnabled := replica.State(k) == storepb.KeyState_ENABLED
		f(k)
		s.result.Revoked = s.result.Revoked || wasEnabled && replica.State(k) != storepb.KeyState_ENABLED
		return nil
	})
	s.fail(err)
}

// mergeRevocations merges the revocations of an object that this region has. If the partner lacks one of this region's,
// the object enters the outbox.
func (s *pairSync) mergeRevocations(c *storepb.PairChange) {
	if c.Item.Kind == storepb.PairItem_USER {
		s.mergeUserRevocations(c)
	}
	if c.Item.Kind != storepb.PairItem_KEY || s.findPairedKey(c.Item.Name) == nil {
		return
	}
	s.changeKey(crypto.KeyID(c.Item.Name), func(k *storepb.KeyRecord) {
		k.Pairing.Revocations = s.mergeFromPartner(k.Replication.PrimaryRegion, k.Pairing.Revocations, c.Revocations)
		if s.mode == pair.ModeFollow && addsRevocation(c.Revocations, k.Pairing.Revocations) && !c.Deleted {
			s.enqueue(c.Item, outboxChange{revocation: true})
		}
	})
}

// mergeFromPartner merges the revocations of an object with the given home.
// The partner lifts no revocation of this region's objects, unless it has taken over.
func (s *pairSync) mergeFromPartner(home string, ours, theirs pair.Revocations) pair.Revocations {
	if home == s.regionID() && s.mode != pair.ModeRevocations {
		theirs = pair.Active(theirs)
	}
	return pair.Merge(ours, theirs)
}

// followDeletion deletes an object whose home is the partner.
func (s *pairSync) followDeletion(item *storepb.PairItem) {
	name := string(item.Name)
	switch item.Kind {
	case storepb.PairItem_USER:
		if u := s.findPairedUser(name); u.GetPairing().GetHome() == s.partner() {
			s.putUser(u, nil)
			s.dequeue(item)
			s.result.Revoked = true
		}
	case storepb.PairItem_POLICY:
		if p := s.findNamedPolicy(name); p.GetPairing().GetHome() == s.partner() {
			s.detachFromAll(p)
			s.putNamedPolicy(name, nil)
			s.dequeue(item)
		}
	case storepb.PairItem_KEY:
		if k := s.findPairedKey(item.Name); k != nil && k.Replication.PrimaryRegion == s.partner() {
			s.deleteCopy(crypto.KeyID(item.Name), k)
			s.dequeue(item)
		} else if s.featureLevel() >= safeRejoinLevel { // a restore, or a deletion with --here, may have come first
			s.awaitHome(crypto.KeyID(item.Name))
		}
	}
}
