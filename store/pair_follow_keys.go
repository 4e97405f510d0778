package store

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/pair"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// This file applies the keys in a request of the partner.

// deleteCopy soft-deletes a key that its home has deleted. A copy whose deletion was cancelled here alone stays, and
// stays disabled.
func (s *pairSync) deleteCopy(id crypto.KeyID, k *storepb.KeyRecord) {
	isKept := k.State != storepb.KeyState_PENDING_DELETION && k.Replication.Order.GetKind() == storepb.Order_DELETE
	if isKept && s.next.State == storepb.Pair_ACTIVE {
		s.changeKey(id, func(k *storepb.KeyRecord) { k.Pairing = &storepb.Pairing{Local: true} })
		return
	}
	s.softDeleteKey(id, k)
	s.awaitHome(id)
}

// awaitHome marks a soft-deleted copy as one that its home has deleted, so that the home's undelete restores it.
func (s *pairSync) awaitHome(id crypto.KeyID) {
	k := s.findDeletedKey(id)
	if k.GetPairing().IsPaired() && k.Replication.PrimaryRegion == s.partner() {
		k.Replication.StateBeforeOrder = storepb.KeyState_ENABLED
		s.put(record.Region, record.SoftDeletedKey(record.Keys, id[:]), k)
	}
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
	wasAbsent := !s.has(record.Keys, id[:])
	isReplaced := s.undeleteCopy(id) || s.next.State == storepb.Pair_RETURNING || s.wasDeletedHere(c.Item)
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
		problem = cmp.Or(problem, s.hiddenDeletion(s.findLiveKey(id)))
	}
	// A copy that was soft-deleted, or that a restore had lost, may bring a revocation that its home lacks.
	hasOwnRevocation := wasAbsent && addsRevocation(c.Revocations, plan.Key.GetPairing().GetRevocations())
	if hasOwnRevocation && s.featureLevel() >= safeRejoinLevel {
		s.enqueue(c.Item, outboxChange{revocation: true})
	}
	if plan.Extra > 0 && s.featureLevel() >= safeRejoinLevel { // the copy was soft-deleted, so no merge has seen them
		problem = newProblem(storepb.PairProblem_EXTRA_VERSIONS, "")
		s.result.Waiting = false // the copy keeps its primary version, which the next merge may take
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
		replica.SetProperties(k, share.Initial)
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

// takeImport deletes the imported material of an existing key if its home has none, and stores the home's material if
// the key has none and has never had any other.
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

// restoreDefaultAlias lets alias/default name the key that it named before the region was rebuilt. The alias stays as
// it is if that key has been deleted, which the command that waits for the rejoin reports.
func (s *pairSync) restoreDefaultAlias() {
	id := s.next.FormerDefaultKey
	if len(id) == 0 {
		return
	}
	s.next.FormerDefaultKey = nil
	_, err := s.updateAlias(&storepb.UpdateAlias{Name: pair.RegionalAlias, KeyId: id})
	if !errors.As(err, new(rejectedCommandError)) {
		s.fail(err)
	}
}
