package store

import (
	"bytes"
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/pair"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// This file applies a request of the partner, and the keys in it.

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
		if p.State == storepb.Pair_RETURNING {
			p.State = storepb.Pair_ACTIVE
			p.SinceMs = s.timestamp
		}
	case s.mode == pair.ModeMerge && !s.hasMergeProblem():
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
	case s.mode == pair.ModeFollow && c.Deleted:
		s.followDeletion(c.Item)
	case c.Deleted:
		s.revokeDeleted(c)
	case c.Item.Kind == storepb.PairItem_POLICY && !isWhole:
		// The partner no longer claims the name, so no conflict remains.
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
		}
	}
}

// deleteCopy soft-deletes a key that its home has deleted. A copy whose deletion was cancelled here alone stays, and
// stays disabled.
func (s *pairSync) deleteCopy(id crypto.KeyID, k *storepb.KeyRecord) {
	isKept := k.State != storepb.KeyState_PENDING_DELETION && k.Replication.Order.GetKind() == storepb.Order_DELETE
	if isKept && s.next.State == storepb.Pair_ACTIVE {
		s.changeKey(id, func(k *storepb.KeyRecord) { k.Pairing = &storepb.Pairing{Local: true} })
		return
	}
	s.softDeleteKey(id, k)
	deleted := s.findDeletedKey(id)
	deleted.Replication.StateBeforeOrder = storepb.KeyState_ENABLED // the home's undelete restores the key
	s.put(record.Region, record.SoftDeletedKey(record.Keys, id[:]), deleted)
}

// blockOutdatedKey disables a key whose description is too large to be sent, because its policy may have changed.
func (s *pairSync) blockOutdatedKey(item *storepb.PairItem) {
	if item.Kind != storepb.PairItem_KEY || s.mode != pair.ModeFollow {
		return
	}
	if k := s.findPairedKey(item.Name); k != nil && k.Replication.PrimaryRegion == s.partner() {
		s.changeKey(crypto.KeyID(item.Name), func(k *storepb.KeyRecord) { k.Pairing.Unusable = true })
	}
}

// followKey creates or updates a key whose home is the partner. It applies the key's permissions even if it must reject
// the rest.
func (s *pairSync) followKey(c *storepb.PairChange) *storepb.PairProblem {
	id := crypto.KeyID(c.Item.Name)
	share := s.shares[id]
	if c.Key.IsDefault {
		s.next.PartnerDefaultKey = id[:]
	} else if bytes.Equal(s.next.PartnerDefaultKey, id[:]) {
		s.next.PartnerDefaultKey = nil
	}
	isReplaced := s.undeleteCopy(id) || s.next.State == storepb.Pair_RETURNING
	if k := s.findLiveKey(id); k != nil {
		if k.Replication.GetPrimaryRegion() != s.partner() {
			return newProblem(storepb.PairProblem_OTHER_HOME, "")
		}
		if isReplaced && c.Key.PendingDeletion { // the copy has obeyed this deletion before, and must do so again
			s.changeKey(id, func(k *storepb.KeyRecord) { k.Replication.Order = nil })
		}
		s.takeProperties(c, share)
		s.takeImport(share)
		s.removeOtherAliases(share)
	}
	plan, problem := s.receiveShare(c, s.command.Replicas)
	if !c.Key.PendingDeletion && s.findLiveKey(id) != nil {
		s.changeKey(id, replica.CancelGlobalDeletion)
	}
	if plan.Accepted && share.Origin == originExternal {
		s.changeKey(id, func(k *storepb.KeyRecord) {
			switch {
			case len(k.PrimaryVersion) > 0:
				k.MaterialExpiresMs = share.Initial.MaterialExpiresMs
			case len(share.Versions) > 0:
				problem = cmp.Or(problem, newProblem(storepb.PairProblem_LACKS_MATERIAL, ""))
			}
		})
	}
	return problem
}

// undeleteCopy reinstates a key that was soft-deleted because its home had deleted it, or that a returning region has
// deleted. The key's revocations keep it disabled until the home lifts them. It reports whether it has done so.
func (s *pairSync) undeleteCopy(id crypto.KeyID) bool {
	k := s.findDeletedKey(id)
	if !k.GetPairing().IsPaired() || k.Replication.StateBeforeOrder == 0 && s.next.State != storepb.Pair_RETURNING {
		return false
	}
	s.reinstateKey(id, k)
	s.changeKey(id, func(k *storepb.KeyRecord) {
		if k.State == storepb.KeyState_DISABLED {
			k.State = storepb.KeyState_ENABLED
		}
	})
	return true
}

// receiveShare applies a key's share by the rules for replicas, within the limits of a command.
func (s *pairSync) receiveShare(
	c *storepb.PairChange, replicas *storepb.SyncReplicas,
) (replica.Plan, *storepb.PairProblem) {
	id := crypto.KeyID(c.Item.Name)
	share := s.shares[id]
	local, err := stateReader{&s.tables, s.state}.readLocal(replicas, share)
	if err != nil {
		s.fail(err)
		return replica.Plan{}, nil
	}
	awaited := local.Awaited
	// The revocations that a restore has remembered take the place of the regional state that it would impose.
	if awaited.GetPairWide() {
		local.Awaited = nil
	}
	message := syncMessage(replicas, share, PairLevel)
	message.Paired = true
	plan := replica.Receive(local, message, s.replicaEnv())
	local.Awaited = awaited
	isNew := local.Key == nil && plan.Accepted
	if isNew {
		plan.Key.Pairing = &storepb.Pairing{Follows: true, Revocations: awaited.GetRevocations()}
	}
	if plan.Changes(local) {
		s.applyPlan(replicas, share, local, &plan)
	}
	if isNew {
		s.takeProperties(c, share)
	}
	s.result.Waiting = plan.Waiting
	if local.Destroyed {
		return plan, newProblem(storepb.PairProblem_DESTROYED_HERE, "")
	}
	return plan, problemOf(&plan)
}

// problemOf returns what keeps a key from being the same as at its home, or nil.
func problemOf(plan *replica.Plan) *storepb.PairProblem {
	switch plan.Rejection {
	case storepb.Rejection_NOT_REJECTED:
	case storepb.Rejection_KEY_LIMIT:
		return newProblem(storepb.PairProblem_NO_ROOM, "limits.keys")
	case storepb.Rejection_VERSION_LIMIT:
		return newProblem(storepb.PairProblem_NO_ROOM, "limits.key_versions")
	case storepb.Rejection_ALIAS_LIMIT:
		return newProblem(storepb.PairProblem_NO_ROOM, "limits.aliases")
	case storepb.Rejection_KEY_DELETED:
		return newProblem(storepb.PairProblem_DELETED_HERE, "")
	case storepb.Rejection_REVISION_AHEAD:
		return newProblem(storepb.PairProblem_CLOCK_AHEAD, "")
	default:
		return newProblem(storepb.PairProblem_OTHER_KEY, "")
	}
	switch {
	case !plan.Accepted || len(plan.Missing) > 0 || plan.Waiting:
		return newProblem(storepb.PairProblem_LACKS_MATERIAL, "")
	case len(plan.Conflicts) > 0:
		return newProblem(storepb.PairProblem_ALIAS_TAKEN, plan.Conflicts[0])
	}
	return nil
}

// takeProperties copies what a paired key shares beyond a replica.
func (s *pairSync) takeProperties(c *storepb.PairChange, share *storepb.KeyShare) {
	id := crypto.KeyID(share.KeyId)
	s.changeKey(id, func(k *storepb.KeyRecord) {
		k.Pairing = &storepb.Pairing{
			Follows:     true,
			Revocations: pair.Merge(k.Pairing.GetRevocations(), c.Revocations),
			Unusable:    c.Unusable,
		}
		k.Description = share.Initial.Description
		k.DeletionProtection = share.Initial.DeletionProtection
		k.DeletionProtectionDescription = share.Initial.DeletionProtectionDescription
		s.takeKeyPolicy(id, k, c.Key.Policy)
		s.takeTags(id, k, share.Initial.Tags)
		replica.ForgetLostOrder(k, share.Order)
	})
}

// takeKeyPolicy replaces a key's policy by the partner's, which may be nil, and binds it to this region's user ids.
func (s *pairSync) takeKeyPolicy(id crypto.KeyID, k *storepb.KeyRecord, theirs *storepb.PolicyRecord) {
	next := proto.CloneOf(theirs)
	for _, principal := range next.GetPrincipals().GetUsers() {
		if u := s.findPairedUser(principal.Id); u != nil {
			principal.Id = u.Id
		}
	}
	var old *storepb.PolicyRecord
	if k.Policy {
		old = new(storepb.PolicyRecord)
		s.load(record.Policies, id[:], old)
	}
	switch {
	case proto.Equal(old, next):
		return
	case next == nil:
		s.remove(record.Policies, id[:])
	default:
		s.put(record.Policies, id[:], next)
	}
	k.Policy = next != nil
	s.markAttributesChanged(id, k)
}

func (s *pairSync) takeTags(id crypto.KeyID, k *storepb.KeyRecord, tags []*storepb.Tag) {
	before := s.hash
	for _, key := range s.recordKeysOf(record.Tags, id) {
		if !slices.ContainsFunc(tags, func(t *storepb.Tag) bool { return t.Key == string(key[record.IDBytes:]) }) {
			s.remove(record.Tags, key)
		}
	}
	for _, tag := range tags {
		s.put(record.Tags, record.ChildKey(id, tag.Key), &storepb.TagRecord{Value: tag.Value})
	}
	if s.hash != before {
		k.Tags = uint32(len(tags))
		s.markAttributesChanged(id, k)
	}
}

// takeImport deletes the imported material of an existing key if its home has none, and stores the home's material if the
// key has none and has never had any other.
func (s *pairSync) takeImport(share *storepb.KeyShare) {
	id := crypto.KeyID(share.KeyId)
	k := s.findLiveKey(id)
	if k.Origin != originExternal || share.Origin != originExternal || k.Spec != share.Spec {
		return
	}
	if len(share.Versions) == 0 && len(k.PrimaryVersion) > 0 {
		s.removeMaterial(id, k)
	}
	m := s.materialOf(share, share.PrimaryVersion)
	isSame := len(k.ImportVersion) == 0 || bytes.Equal(k.ImportVersion, m.GetVersionId()) ||
		bytes.Equal(k.ImportVersion, m.GetSameAs())
	if m == nil || len(k.PrimaryVersion) > 0 || !isSame {
		return
	}
	s.putReceivedVersion(share, share.Versions[0], m.Material)
	s.changeKey(id, func(k *storepb.KeyRecord) {
		k.ImportVersion = m.VersionId
		k.ImportFingerprint = m.Fingerprint
		k.ImportCreatedMs = share.Versions[0].CreatedMs
		k.PrimaryVersion = m.VersionId
		k.MaterialExpiresMs = share.Initial.MaterialExpiresMs
		k.Versions = 1
		if k.State == storepb.KeyState_PENDING_IMPORT {
			k.State = storepb.KeyState_ENABLED
		} else if k.Replication.StateBeforeOrder == storepb.KeyState_PENDING_IMPORT {
			k.Replication.StateBeforeOrder = storepb.KeyState_ENABLED
		}
	})
}

// materialOf returns the command's material for a version, or nil.
func (s *pairSync) materialOf(share *storepb.KeyShare, version []byte) *storepb.VersionMaterial {
	return findMaterial(s.command.Replicas, share, version)
}

// removeOtherAliases removes the aliases of a key that its home no longer has.
func (s *pairSync) removeOtherAliases(share *storepb.KeyShare) {
	id := crypto.KeyID(share.KeyId)
	for _, key := range s.recordKeysOf(record.KeyAliases, id) {
		name := string(key[record.IDBytes:])
		isShared := slices.ContainsFunc(share.Aliases, func(a *storepb.SharedAlias) bool { return a.Name == name })
		if !isShared && name != pair.RegionalAlias {
			s.removeAlias(id, name)
		}
	}
}
