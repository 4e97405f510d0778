package store

import (
	"bytes"
	"cmp"
	"slices"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/pair"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// This file merges the state of a returning region into that of the survivor. The revocations have been merged already.
// The region's limits do not apply, because ciphertexts may exist for every key. A new object first has the partner as its
// home, until the conversion that follows the merge.

func (s *pairSync) merge(c *storepb.PairChange) *storepb.PairProblem {
	switch {
	case c.Key != nil:
		return s.mergeKey(c)
	case c.User != nil:
		return s.mergeUser(c)
	}
	s.mergePolicy(c)
	return nil
}

// blocksMerge reports whether a problem would leave material or a whole key in the returning region alone.
// In every other conflict the survivor's state wins. problem may be nil.
func (s *pairSync) blocksMerge(item *storepb.PairItem, problem *storepb.PairProblem) bool {
	switch problem.GetKind() {
	case storepb.PairProblem_LACKS_MATERIAL:
		return true
	case storepb.PairProblem_TOO_LARGE, storepb.PairProblem_OTHER_KEY, storepb.PairProblem_CLOCK_AHEAD:
		if item.Kind != storepb.PairItem_KEY {
			return false
		}
		id := crypto.KeyID(item.Name)
		return s.findLiveKey(id) == nil &&
			s.findDeletedKey(id) == nil &&
			len(s.recordKeysOf(record.Tombstones, id)) == 0
	}
	return false
}

// VerdictOn decides about the permissions in a returning region's change. ours is the survivor's outbox entry for the
// object, if any.
func VerdictOn(c *storepb.PairChange, split *storepb.PairCursor, ours *storepb.OutboxEntry) pair.Verdict {
	return pair.Settle(IsUnseen(c, split), len(ours.GetPermissions()) > 0, c.Comparison)
}

// IsUnseen reports whether a returning region may have changed an object's permissions after a cursor.
func IsUnseen(c *storepb.PairChange, split *storepb.PairCursor) bool {
	return bytes.Compare(c.PermissionsChanged, pair.PositionIn(split, c.Item.Kind)) > 0
}

func (s *pairSync) verdict(c *storepb.PairChange) pair.Verdict {
	return VerdictOn(c, s.next.Split, s.findOutboxEntry(c.Item))
}

// revokeDeleted disables an object that the sender has deleted, when this region must not delete it.
func (s *pairSync) revokeDeleted(c *storepb.PairChange) {
	name := string(c.Item.Name)
	switch c.Item.Kind {
	case storepb.PairItem_KEY:
		// The revocations of a soft-deleted key show whether this region has seen the deletion, and has cancelled it.
		if len(c.Revocations) == 0 && s.findPairedKey(c.Item.Name) != nil {
			s.changeKey(crypto.KeyID(c.Item.Name), func(k *storepb.KeyRecord) { s.trackRevocation(k, true) })
		}
	case storepb.PairItem_USER:
		if u := s.findPairedUser(name); u != nil && !u.Disabled {
			s.changeUser(u, s.disableUser)
		}
	case storepb.PairItem_ACCESS_KEY:
		owner := new(storepb.AccessKeyOwner)
		s.load(record.Region, record.OwnerKey(name), owner)
		if u := s.findUser(owner.User); u.GetPairing().IsPaired() {
			s.changeUser(u, func(u *storepb.User) {
				k := u.AccessKey(name)
				k.Revocations = pair.Track(k.Revocations, true, s.replicaEnv())
			})
		}
	}
}

func (s *pairSync) mergeKey(c *storepb.PairChange) (problem *storepb.PairProblem) {
	id := crypto.KeyID(c.Item.Name)
	share := s.shares[id]
	s.undeleteKept(c, share)
	old := s.findLiveKey(id)
	if old == nil {
		replicas := s.command.Replicas
		unlimited := &storepb.SyncReplicas{From: replicas.From, Versions: replicas.Versions, Creator: replicas.Creator}
		plan, problem := s.receiveShare(c, unlimited)
		if plan.Rejection == storepb.Rejection_KEY_DELETED {
			s.enqueue(c.Item, outboxChange{})
		}
		return problem
	}
	primary := old.Replication.GetPrimaryRegion()
	isOfThirdRegion := primary != "" && primary != s.regionID() && primary != s.partner()
	isNeverShared := !old.Pairing.IsPaired() && !slices.Contains(old.Replication.GetRegions(), s.partner())
	if old.Spec != share.Spec || old.Origin != share.Origin || isOfThirdRegion || isNeverShared {
		return nil
	}
	if len(old.ImportVersion) == 0 {
		s.takeImport(share)
	}
	isReplaced := s.isPrimaryReplaced(old, share)
	s.changeKey(id, func(k *storepb.KeyRecord) {
		if !k.Pairing.IsPaired() { // the partner has lost the record that left the key out
			pair.AdoptKey(k, s.replicaEnv())
			k.Pairing.Revocations = pair.Merge(k.Pairing.Revocations, pair.Active(c.Revocations))
		}
		if k.Origin != originExternal && !s.takeVersions(k, share) || len(k.ImportVersion) == 0 && k.Versions == 0 &&
			len(share.Versions) > 0 {
			problem = newProblem(storepb.PairProblem_LACKS_MATERIAL, "")
		}
		if isReplaced && problem == nil {
			s.takePrimary(k, share)
		}
		s.mergeOrder(c, k, share)
		switch s.verdict(c) {
		case pair.Adopt:
			s.takeKeyPolicy(id, k, c.Key.Policy)
		case pair.Disable:
			s.trackRevocation(k, true)
		case pair.Keep:
		}
	})
	return problem
}

func (s *pairSync) keyMerge(c *storepb.PairChange, k *storepb.KeyRecord, share *storepb.KeyShare) pair.KeyMerge {
	return pair.MergeKey(c.Key, share, k.Replication.GetOrder(), IsUnseen(c, s.next.Split))
}

// undeleteKept makes a soft-deleted key pending deletion again, if [pairSync.mergeOrder] is going to cancel that
// deletion.
func (s *pairSync) undeleteKept(c *storepb.PairChange, share *storepb.KeyShare) {
	id := crypto.KeyID(c.Item.Name)
	k := s.findDeletedKey(id)
	if s.featureLevel() < KeptKeysLevel || !k.GetPairing().IsPaired() || !s.keyMerge(c, k, share).CancelsDeletion {
		return
	}
	s.reinstateKey(id, k)
	s.changeKey(id, func(k *storepb.KeyRecord) {
		k.State = storepb.KeyState_PENDING_DELETION
		k.DeleteAtMs = s.timestamp + pair.DeletionDelay.Milliseconds()
	})
	s.mergeRevocations(c)
}

// mergeOrder merges a key's last global change, its deletion and its deletion protection. The caller must write k.
func (s *pairSync) mergeOrder(c *storepb.PairChange, k *storepb.KeyRecord, share *storepb.KeyShare) {
	env := s.replicaEnv()
	if s.featureLevel() < KeptKeysLevel {
		replica.OvertakeOrder(k, share, env)
		return
	}
	m := s.keyMerge(c, k, share)
	last := k.Replication.Order
	switch isPending := k.State == storepb.KeyState_PENDING_DELETION; {
	case isPending && m.CancelsDeletion:
		m.Protects = share.Initial.DeletionProtection
		k.Replication.StateBeforeOrder = storepb.KeyState_ENABLED // the global change disables the key
		replica.Give(k, storepb.Order_DISABLE, 0, env)
	case !isPending && last.GetKind() == storepb.Order_DELETE && replica.IsLater(share.Order, last):
		// An undelete leaves the deletion as the last global change, and OvertakeOrder would repeat that.
		replica.Give(k, storepb.Order_DISABLE, 0, env)
	}
	replica.OvertakeOrder(k, share, env)
	if replica.IsBlocked(k.Replication) { // EnableKey lifts a global change only together with a revocation
		k.Pairing.Revocations = pair.Track(k.Pairing.Revocations, true, env)
	}
	if m.Protects && !k.DeletionProtection && k.State != storepb.KeyState_PENDING_DELETION {
		k.DeletionProtection = true
		k.DeletionProtectionDescription = share.Initial.DeletionProtectionDescription
	}
}

// isPrimaryReplaced reports whether the returning region had replaced a key's primary version. It must be called before
// the key gets that region's versions.
func (s *pairSync) isPrimaryReplaced(k *storepb.KeyRecord, share *storepb.KeyShare) bool {
	if s.featureLevel() < KeptKeysLevel || k.Origin == originExternal {
		return false
	}
	theirs := record.VersionKey(crypto.KeyID(share.KeyId), crypto.VersionID(share.PrimaryVersion))
	// A command with UseVersions has only the keys for which the preceding command has decided this.
	isNew := s.command.Replicas.UseVersions || !s.has(record.Versions, theirs)
	return pair.HasReplaced(share, k.PrimaryVersion, isNew)
}

// takePrimary makes the returning region's primary version that of the key, once every node holds it. The caller must
// write k.
func (s *pairSync) takePrimary(k *storepb.KeyRecord, share *storepb.KeyShare) {
	switch {
	case s.hasThirdRegion(k): // a third region may lack the version, so the switch waits for it like any rotation
		if len(k.NextVersion) == 0 {
			k.NextVersion = share.PrimaryVersion
		}
	case !s.command.Replicas.UseVersions:
		s.result.Waiting = true
		s.awaitsUse = true
	default:
		k.PrimaryVersion = share.PrimaryVersion
		k.LastRotationMs = max(k.LastRotationMs, share.LastRotationMs)
		if bytes.Equal(k.NextVersion, k.PrimaryVersion) {
			k.NextVersion = nil
		}
	}
}

// takeVersions adds the versions that only the partner has, and reports whether the key now has them all. A version that
// either region uses is in use. The caller must write k.
func (s *pairSync) takeVersions(k *storepb.KeyRecord, share *storepb.KeyShare) (isComplete bool) {
	isComplete = true
	for _, v := range share.Versions {
		m := s.materialOf(share, v.Id)
		switch {
		case s.has(record.Versions, record.VersionKey(crypto.KeyID(share.KeyId), crypto.VersionID(v.Id))):
		case m == nil:
			isComplete = false
			continue
		default:
			s.putReceivedVersion(share, v, m.Material)
			k.Versions++
			if v.Unused {
				k.Replication.UnusedVersions = append(k.Replication.UnusedVersions, v.Id)
			}
		}
		if !v.Unused {
			replica.MarkUsed(k.Replication, v.Id)
		}
	}
	return isComplete
}

func (s *pairSync) mergeUser(c *storepb.PairChange) *storepb.PairProblem {
	old := s.findPairedUser(string(c.Item.Name))
	switch {
	case old == nil && s.findOutboxEntry(c.Item) != nil: // this region has deleted it
		return nil
	case old == nil, old.Pairing.Home == s.partner():
		return s.keepUser(c, old)
	}
	s.changeUser(old, func(u *storepb.User) {
		if IsUnseen(c, s.next.Split) { // the returning region can withdraw a grant, but not give one
			u.Grants = u.GrantsAmong(c.User.Grants)
		}
		switch s.verdict(c) {
		case pair.Adopt:
			if s.takeAttachments(c, u) != nil {
				u.Policies = old.Policies
				s.disableUser(u)
			}
		case pair.Disable:
			s.disableUser(u)
		case pair.Keep:
		}
	})
	return nil
}

// keepUser stores a user that only the partner has, disabled. old is the result of an earlier request, or nil.
func (s *pairSync) keepUser(c *storepb.PairChange, old *storepb.User) *storepb.PairProblem {
	u := s.newUser(c, old)
	u.Grants = nil
	if !s.freeName(u) {
		u.Name = cmp.Or(old.GetName(), s.unusedName(u))
	}
	u.Pairing.Revocations = pair.Track(u.Pairing.Revocations, true, s.replicaEnv())
	s.takeAttachments(c, u) // root reviews the user before it enables it
	problem := s.takeAccessKeys(c, old, u)
	s.storeUser(old, u)
	return problem
}

func (s *pairSync) mergePolicy(c *storepb.PairChange) {
	old := s.findNamedPolicy(c.Policy.Name)
	switch {
	case old == nil && s.findOutboxEntry(c.Item) != nil: // this region has deleted it
	case old == nil, old.Pairing.GetHome() == s.partner():
		s.takePolicy(c, old, s.partner())
	case !old.Pairing.IsPaired(): // the partner must delete its policy of the same name
		s.enqueue(c.Item, outboxChange{})
	case s.verdict(c) == pair.Adopt:
		s.takePolicy(c, old, old.Pairing.Home)
	case s.verdict(c) == pair.Disable:
		for _, u := range s.usersWith(old.Name) {
			s.changeUser(u, s.disableUser)
		}
	}
}
