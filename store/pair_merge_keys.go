package store

import (
	"bytes"
	"slices"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/pair"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// This file merges the keys of a returning region into the survivor. Each rule of package pair has one function.

// mergeKey merges the returning region's copy of a key into the survivor's, or stores it if the survivor has none.
// If the material of a version has not arrived, it keeps the survivor's primary version, merges everything else, and
// returns the problem LACKS_MATERIAL.
func (s *pairSync) mergeKey(c *storepb.PairChange) *storepb.PairProblem {
	id := crypto.KeyID(c.Item.Name)
	share := s.shares[id]
	s.undeleteKept(c, share)
	ours := s.findLiveKey(id)
	switch {
	case ours == nil:
		return s.keepKey(c)
	case !s.isCopyOf(ours, share):
		return nil
	}
	if len(ours.ImportVersion) == 0 { // only a first import is taken, because the survivor may have deleted material
		s.takeImport(share)
	}
	isReplaced := s.isPrimaryReplaced(ours, share)
	var hasMaterial bool
	s.changeKey(id, func(k *storepb.KeyRecord) {
		s.adoptLocalKey(c, k)
		s.mergeRegions(k, share)
		hasMaterial = s.mergeVersions(k, share)
		if isReplaced && hasMaterial {
			s.takePrimary(k, share)
		}
		s.mergeOrder(c, k, share)
		s.mergeKeyPermissions(c, k)
	})
	if !hasMaterial {
		return newProblem(storepb.PairProblem_LACKS_MATERIAL, "")
	}
	return nil
}

// keepKey stores a key that only the returning region has, whatever the limits. If the survivor has deleted the key,
// it sends that deletion again.
func (s *pairSync) keepKey(c *storepb.PairChange) *storepb.PairProblem {
	replicas := s.command.Replicas
	unlimited := &storepb.SyncReplicas{From: replicas.From, Versions: replicas.Versions, Creator: replicas.Creator}
	plan, problem := s.receiveShare(c, unlimited)
	if plan.Rejection == storepb.Rejection_KEY_DELETED {
		s.enqueue(c.Item, outboxChange{})
	}
	// After an undelete, the deletion is still the key's last global change, which the new copy has obeyed.
	repeatsDeletion := plan.Accepted && replica.IsPendingGlobalDeletion(plan.Key) && !c.Key.PendingDeletion
	if repeatsDeletion && s.featureLevel() >= safeRejoinLevel {
		s.changeKey(crypto.KeyID(c.Item.Name), replica.CancelGlobalDeletion)
	}
	return problem
}

// isCopyOf reports whether the returning region has a say in a key. It has none in a local key that it never held, or
// that belongs to a third region.
func (s *pairSync) isCopyOf(k *storepb.KeyRecord, share *storepb.KeyShare) bool {
	if k.Spec != share.Spec || k.Origin != share.Origin {
		return false
	}
	primary := k.Replication.GetPrimaryRegion()
	if primary != "" && primary != s.regionID() && primary != s.partner() {
		return k.Pairing.IsPaired() && s.featureLevel() >= safeRejoinLevel // its promotion was interrupted
	}
	return k.Pairing.IsPaired() || slices.Contains(k.Replication.GetRegions(), s.partner())
}

// adoptLocalKey makes a key paired if the returning region has lost the record that left it out. The caller must write k.
func (s *pairSync) adoptLocalKey(c *storepb.PairChange, k *storepb.KeyRecord) {
	if !k.Pairing.IsPaired() {
		pair.AdoptKey(k, s.replicaEnv())
		k.Pairing.Revocations = pair.Merge(k.Pairing.Revocations, pair.Active(c.Revocations))
	}
}

// mergeRegions adds the replicas that only the returning region has recorded. The caller must write k.
func (s *pairSync) mergeRegions(k *storepb.KeyRecord, share *storepb.KeyShare) {
	r := k.Replication
	added, _ := pair.MergeRegions(r, share, s.partner(), PositionTime(s.next.Split.GetKeys()))
	if len(added) > 0 && s.featureLevel() >= safeRejoinLevel {
		r.Regions = append(r.Regions, added...)
		slices.Sort(r.Regions)
		r.DeletionDelivered = false
	}
}

// mergeVersions keeps the versions of both regions, and reports whether all their material has arrived. The caller
// must write k.
func (s *pairSync) mergeVersions(k *storepb.KeyRecord, share *storepb.KeyShare) (hasMaterial bool) {
	if k.Origin == originExternal {
		return len(k.ImportVersion) > 0 || len(share.Versions) == 0
	}
	return s.takeVersions(k, share)
}

// mergeKeyPermissions applies the verdict on a key's policy and tags. The caller must write k.
func (s *pairSync) mergeKeyPermissions(c *storepb.PairChange, k *storepb.KeyRecord) {
	switch s.verdict(c) {
	case pair.Adopt:
		s.takeKeyPolicy(crypto.KeyID(c.Item.Name), k, c.Key.Policy)
	case pair.Disable:
		s.trackRevocation(k, true)
	case pair.Keep:
	}
}

// wouldErase reports whether the survivor's state, after the merge of a change, would erase the returning region's
// copy of a key or its material. The command's review finds the same, but either region may have changed since.
func (s *pairSync) wouldErase(c *storepb.PairChange) bool {
	if c.Item.Kind != storepb.PairItem_KEY {
		return false
	}
	id := crypto.KeyID(c.Item.Name)
	k := s.findLiveKey(id)
	if k == nil {
		return pair.IsKept(c) && s.isKeyDeleted(id)
	}
	ours := pair.Material{Exists: k.Versions > 0, ExpiresMs: k.MaterialExpiresMs}
	return c.Key != nil && len(k.ImportVersion) > 0 && pair.Outlasts(pair.MaterialOf(s.shares[id]), ours, s.timestamp)
}

// isKeyDeleted is like [View.IsKeyDeleted].
func (a *applier) isKeyDeleted(id crypto.KeyID) bool {
	return a.findDeletedKey(id) != nil || len(a.recordKeysOf(record.Tombstones, id)) > 0
}

func (s *pairSync) keyMerge(c *storepb.PairChange, k *storepb.KeyRecord, share *storepb.KeyShare) pair.KeyMerge {
	return pair.MergeKey(c.Key, share, k.Replication.GetOrder(), IsUnseen(c, s.next.Split))
}

// undeleteKept makes a soft-deleted key pending deletion again, if [pairSync.mergeOrder] is going to cancel that
// deletion.
func (s *pairSync) undeleteKept(c *storepb.PairChange, share *storepb.KeyShare) {
	id := crypto.KeyID(c.Item.Name)
	k := s.findDeletedKey(id)
	if s.featureLevel() < keptKeysLevel || !k.GetPairing().IsPaired() || !s.keyMerge(c, k, share).CancelsDeletion {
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
	if s.featureLevel() < keptKeysLevel {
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
	if s.featureLevel() < keptKeysLevel || k.Origin == originExternal {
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
	case s.mayLackPrimary(k, share): // the switch waits like any rotation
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

// mayLackPrimary reports whether a third region of a key may lack the returning region's primary version. That region's
// rotation has waited for the regions that it lists.
func (s *pairSync) mayLackPrimary(k *storepb.KeyRecord, share *storepb.KeyShare) bool {
	if s.featureLevel() < safeRejoinLevel {
		return s.hasThirdRegion(k)
	}
	isUnlisted := func(region string) bool { return !slices.Contains(share.Regions, region) }
	return slices.ContainsFunc(k.Replication.Regions, isUnlisted)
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
