package store

import (
	"cmp"
	"slices"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/pair"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// This file has what this region's own commands do differently for a paired key.

// rejectByPair rejects a command for a reason that concerns the partner.
func (a *applier) rejectByPair(rejection storepb.Rejection) error {
	return rejectedCommandError{&storepb.Result{
		Code: storepb.Code_REJECTED, Rejection: rejection, Home: a.pair().GetPartner(),
	}}
}

// requireHome rejects a change of a paired object, unless this region is its home and may speak for the pair.
func (a *applier) requireHome(pairing *storepb.Pairing, home string) error {
	switch h := a.pair().GetHandover(); {
	case !pairing.IsPaired():
	case h.PausesChanges(), h.IsRunning() && home != a.regionID():
		return a.rejectByPair(storepb.Rejection_HANDOVER)
	case a.pair().IsSuspended():
		return a.rejectByPair(storepb.Rejection_PAIR_SUSPENDED)
	case home != a.regionID():
		return a.rejectByPair(storepb.Rejection_OTHER_HOME)
	}
	return nil
}

// requireKeyHome is requireHome for keys. It ignores those that do not exist.
func (a *applier) requireKeyHome(rawIDs ...[]byte) error {
	for _, id := range rawIDs {
		k := a.findKeyRecord(record.Keys, id)
		if err := a.requireHome(k.GetPairing(), k.GetReplication().GetPrimaryRegion()); err != nil {
			return err
		}
	}
	return nil
}

// requireAliasHome is requireHome for the key that an alias names now, and the one that it is going to name, if any.
func (a *applier) requireAliasHome(name string, target []byte) error {
	if name == pair.RegionalAlias {
		return nil
	}
	alias := new(storepb.AliasRecord)
	a.load(record.Aliases, []byte(name), alias)
	return a.requireKeyHome(alias.KeyId, target)
}

// requireCanCreate rejects a new object that would follow, while a rejoin or a handover could miss it.
func (a *applier) requireCanCreate(isLocal bool) error {
	if !isLocal && a.pair().GetHandover().PausesChanges() {
		return a.rejectByPair(storepb.Rejection_HANDOVER)
	}
	return a.requireNotReturning(isLocal)
}

// requireNotReturning rejects a new object that would follow, while the region's state is being merged and replaced.
func (a *applier) requireNotReturning(isLocal bool) error {
	if !isLocal && a.pair().GetState() == storepb.Pair_RETURNING {
		return a.rejectByPair(storepb.Rejection_PAIR_SUSPENDED)
	}
	return nil
}

// checkPairAllows rejects a command that the region's pair forbids. The commands for users, named policies and the
// states of keys check for themselves.
func (a *applier) checkPairAllows(c *storepb.Command) error {
	a.pairing.keepsKey = keepsKey(c) && a.featureLevel() >= keptKeysLevel
	p := a.pair()
	if !p.Exists() {
		return nil
	}
	isPaired := func(id []byte) bool { return a.findKeyRecord(record.Keys, id).GetPairing().IsPaired() }
	switch b := c.Body.(type) {
	case *storepb.Command_CreateKey:
		return a.requireCanCreate(b.CreateKey.Local)
	case *storepb.Command_CancelKeyDeletion:
		return a.requireCanKeep(a.findKeyRecord(record.Keys, b.CancelKeyDeletion.KeyId))
	case *storepb.Command_UndeleteKey:
		return a.requireCanKeep(a.findKeyRecord(record.Region, record.SoftDeletedKey(record.Keys, b.UndeleteKey.KeyId)))
	case *storepb.Command_UpdateKeyDescription:
		return a.requireKeyHome(b.UpdateKeyDescription.KeyId)
	case *storepb.Command_SetDeletionProtection:
		return a.requireKeyHome(b.SetDeletionProtection.KeyId)
	case *storepb.Command_UpdateRotationPolicy:
		return a.requireKeyHome(b.UpdateRotationPolicy.KeyId)
	case *storepb.Command_SetKeyPolicy:
		a.pairing.mayRevoke = true
		return a.requireKeyHome(b.SetKeyPolicy.KeyId)
	case *storepb.Command_TagKeys: // a policy may test the tags
		a.pairing.mayRevoke = true
		return a.requireKeyHome(b.TagKeys.KeyIds...)
	case *storepb.Command_UntagKeys:
		a.pairing.mayRevoke = true
		return a.requireKeyHome(b.UntagKeys.KeyIds...)
	case *storepb.Command_CreateImportToken:
		return a.requireKeyHome(b.CreateImportToken.KeyId)
	case *storepb.Command_ImportKeyMaterial:
		return a.requireKeyHome(b.ImportKeyMaterial.KeyId)
	case *storepb.Command_DeleteKeyMaterial:
		return a.requireKeyHome(b.DeleteKeyMaterial.KeyId)
	case *storepb.Command_GiveOrder:
		onlyDisables := b.GiveOrder.Kind == storepb.Order_DISABLE && !b.GiveOrder.CancelDeletion
		if !onlyDisables || !p.Handover.IsRunning() { // giveOrder still requires the primary region
			return a.requireKeyHome(b.GiveOrder.KeyId)
		}
	case *storepb.Command_AddKeyVersion: // a lost region may add one: it stays pending
		if k := a.findKeyRecord(record.Keys, b.AddKeyVersion.KeyId); k != nil && a.requirePrimary(k) != nil {
			return a.requireKeyHome(b.AddKeyVersion.KeyId)
		}
	case *storepb.Command_CreateAlias:
		if b.CreateAlias.Name != pair.RegionalAlias {
			return a.requireKeyHome(b.CreateAlias.KeyId)
		}
	case *storepb.Command_UpdateAlias:
		return a.requireAliasHome(b.UpdateAlias.Name, b.UpdateAlias.KeyId)
	case *storepb.Command_DeleteAlias:
		return a.requireAliasHome(b.DeleteAlias.Name, nil)
	case *storepb.Command_AddReplica:
		if b.AddReplica.Region == p.Partner && p.HasTakenOver() {
			return a.rejectByPair(storepb.Rejection_PAIR_STATE)
		}
		return a.requireKeyHome(b.AddReplica.KeyId)
	case *storepb.Command_RemoveReplica:
		if b.RemoveReplica.Region == p.Partner && isPaired(b.RemoveReplica.KeyId) {
			return a.rejectByPair(storepb.Rejection_KEY_IS_PAIRED)
		}
		return a.requireKeyHome(b.RemoveReplica.KeyId)
	case *storepb.Command_SetPrimaryRegion:
		if k := a.findPairedKey(b.SetPrimaryRegion.KeyId); k != nil && !a.finishesTakeover(k, b.SetPrimaryRegion.Region) {
			return a.rejectByPair(storepb.Rejection_KEY_IS_PAIRED)
		}
	case *storepb.Command_UntrustRegion:
		needsLink := p.State == storepb.Pair_ACTIVE || p.State == storepb.Pair_MERGING || p.State == storepb.Pair_RETURNING
		if b.UntrustRegion.Id == p.Partner && needsLink {
			return a.rejectByPair(storepb.Rejection_PAIR_STATE)
		}
	}
	return nil
}

// requireCanKeep rejects the cancellation of a deletion while the region is returning, because the survivor may have
// merged the key already, and would delete it again. k may be nil.
func (a *applier) requireCanKeep(k *storepb.KeyRecord) error {
	if k == nil || a.featureLevel() < safeRejoinLevel {
		return nil
	}
	return a.requireNotReturning(k.Pairing.GetLocal())
}

// finishesTakeover reports whether a survivor may give a paired key this primary region. It follows a third region
// only to get the changes that the lost region had delivered there.
func (a *applier) finishesTakeover(k *storepb.KeyRecord, primary string) bool {
	p := a.pair()
	if primary == a.regionID() {
		return p.HasTakenOver()
	}
	isThird := primary != p.Partner && slices.Contains(k.Replication.Regions, primary)
	return isThird && p.State == storepb.Pair_SURVIVOR && a.featureLevel() >= safeRejoinLevel
}

// keepsKey reports whether a command cancels or prevents the deletion of a key.
func keepsKey(c *storepb.Command) bool {
	return c.GetCancelKeyDeletion() != nil || c.GetGiveOrder().GetCancelDeletion() || c.GetUndeleteKey() != nil ||
		c.GetSetDeletionProtection().GetEnabled()
}

// findPairedKey returns a key's record if the key is paired, and nil otherwise.
func (a *applier) findPairedKey(rawID []byte) *storepb.KeyRecord {
	if !a.pair().Exists() {
		return nil
	}
	if k := a.findKeyRecord(record.Keys, rawID); k.GetPairing().IsPaired() {
		return k
	}
	return nil
}

// touchPairedKey sends a key to the partner after the key has lost an alias. A single replica keeps its aliases.
func (a *applier) touchPairedKey(id crypto.KeyID) {
	if a.findPairedKey(id[:]) != nil {
		a.touchKey(id)
	}
}

// trackRevocation revokes a key in its pair, or lifts its revocations. It does nothing unless the key is paired. The
// caller must write k.
func (a *applier) trackRevocation(k *storepb.KeyRecord, revoke bool) {
	switch {
	case !k.Pairing.IsPaired():
	case revoke:
		k.Pairing.Revocations = pair.Revoke(k.Pairing.Revocations, a.replicaEnv())
	default:
		k.Pairing.Revocations = pair.Lift(k.Pairing.Revocations)
	}
}

// disableKey disables a key. A paired key is revoked in both regions, unless the command is only for this copy.
func (a *applier) disableKey(c *storepb.DisableKey) (*storepb.Result, error) {
	if c.Here || a.findPairedKey(c.KeyId) == nil {
		return a.enableOrDisableKey(c.KeyId, storepb.KeyState_DISABLED)
	}
	return a.updateKey(c.KeyId, func(k *storepb.KeyRecord) error {
		a.trackRevocation(k, true)
		return a.requireEnabledOrDisabled(k)
	})
}

// enableKey enables a key. At the home of a paired key, it also lifts the revocations of both regions.
func (a *applier) enableKey(c *storepb.EnableKey) (*storepb.Result, error) {
	k := a.findPairedKey(c.KeyId)
	if k == nil {
		return a.enableOrDisableKey(c.KeyId, storepb.KeyState_ENABLED)
	}
	if err := a.requireEnabledOrDisabled(k); err != nil {
		return nil, err
	}
	isRevoked := storepb.IsRevoked(k.Pairing.Revocations)
	errHome := a.requireKeyHome(c.KeyId)
	switch {
	case k.Pairing.Unusable, isRevoked && c.Here:
		return nil, a.rejectByPair(storepb.Rejection_PAIR_REVOKED)
	case !isRevoked:
		return a.enableOrDisableKey(c.KeyId, storepb.KeyState_ENABLED)
	case errHome != nil:
		return nil, errHome
	case !replica.IsBlocked(k.Replication):
		return a.updateKey(c.KeyId, func(k *storepb.KeyRecord) error {
			a.trackRevocation(k, false)
			a.setState(k, storepb.KeyState_ENABLED)
			return nil
		})
	case a.hasThirdRegion(k):
		return nil, rejectByRule(storepb.Rejection_ORDER_IN_FORCE)
	}
	return a.giveOrder(&storepb.GiveOrder{KeyId: c.KeyId, Kind: storepb.Order_ENABLE})
}

func (a *applier) hasThirdRegion(k *storepb.KeyRecord) bool {
	return pair.HasThirdRegion(k.Replication, a.pair(), a.regionID())
}

// IsOnlyPaired reports whether a live key is paired, has no third region, and is not pending deletion. A takeover
// converts such a key without the operator. The method adds nothing to the cache of keys.
func (v *View) IsOnlyPaired(id crypto.KeyID) (bool, error) {
	p, errPair := v.Pair()
	k, errKey := readGuarded(func() (*Key, error) { return v.peekKey(id) })
	if err := cmp.Or(errPair, errKey); err != nil {
		return false, err
	}
	region, _ := v.Region()
	hasThirdRegion := pair.HasThirdRegion(k.Replication, p, region.Region)
	return k.Pairing.IsPaired() && k.State != PendingDeletion && !hasThirdRegion, nil
}

// deleteKey schedules a key's deletion. For a paired key, that is a global change, unless the command is only for this
// copy and another one remains.
func (a *applier) deleteKey(c *storepb.ScheduleKeyDeletion) (*storepb.Result, error) {
	k := a.findPairedKey(c.KeyId)
	if k == nil || k.State == storepb.KeyState_PENDING_DELETION || c.Here && a.isShared(k) {
		return a.scheduleKeyDeletion(c)
	}
	if err := a.requireKeyHome(c.KeyId); err != nil {
		return nil, err
	}
	if a.hasThirdRegion(k) {
		return nil, rejectByRule(storepb.Rejection_HAS_REPLICAS)
	}
	return a.giveOrder(&storepb.GiveOrder{KeyId: c.KeyId, Kind: storepb.Order_DELETE, Days: c.Days})
}

// cancelDeletion cancels a key's deletion. For a paired key, that is a global change if the deletion was one.
func (a *applier) cancelDeletion(c *storepb.CancelKeyDeletion) (*storepb.Result, error) {
	k := a.findPairedKey(c.KeyId)
	if k == nil || k.Replication.StateBeforeOrder == 0 || c.Here && a.isShared(k) {
		return a.cancelKeyDeletion(c)
	}
	if err := a.requireKeyHome(c.KeyId); err != nil {
		return nil, err
	}
	if a.hasThirdRegion(k) {
		return nil, rejectByRule(storepb.Rejection_ORDER_IN_FORCE)
	}
	order := &storepb.GiveOrder{KeyId: c.KeyId, Kind: storepb.Order_ENABLE, CancelDeletion: true}
	if c.Disabled {
		order.Kind = storepb.Order_DISABLE
	}
	return a.giveOrder(order)
}

// trackKey does what a pair needs when a key's record changes from old, which is nil for a new key, to k. It may modify k.
func (a *applier) trackKey(id crypto.KeyID, old, k *storepb.KeyRecord) {
	if old == nil && k.Pairing == nil && a.pair().Exists() {
		pair.ConvertKey(k, a.pair(), a.replicaEnv())
	}
	a.trackRemovedRegions(old.GetReplication(), k.Replication)
	changesPermissions := k.TermsChanged == a.index && old != nil || a.pairing.keepsKey
	if changesPermissions && a.mayHaveBeenPaired(k.Pairing, k.CreatedMs) {
		a.putOutboxEntry(KeyItem(id), outboxChange{permissions: true})
	}
	if old.GetPairing() == nil && k.Pairing == nil {
		return
	}
	item := KeyItem(id)
	if old.GetPairing().GetLocal() != k.Pairing.GetLocal() {
		a.caches.attributes.invalidate(id, a.index)
		a.trackLocal(item, old.GetPairing(), k.Pairing)
	}
	if !k.Pairing.IsPaired() {
		return
	}
	if old != nil && replica.State(old) != replica.State(k) {
		k.StateChangedMs = a.timestamp
		k.StateChangedBy = a.principal
	}
	a.setOwnProblem(item, ownProblem(k))
	if p := a.hiddenDeletion(k); p != nil && old.GetState() != k.State {
		a.setProblem(item, p)
	}
	isRevocation := addsRevocation(old.GetPairing().GetRevocations(), k.Pairing.Revocations)
	if !a.pairing.isQuiet && (isRevocation || replica.IsPrimary(k.Replication, a.regionID())) {
		a.enqueue(item, outboxChange{
			permissions: changesPermissions,
			revocation:  isRevocation || a.pairing.mayRevoke,
		})
	}
}

// trackRemovedRegions remembers the third regions that a key loses, for [pair.MergeRegions]. Either argument may be nil.
func (a *applier) trackRemovedRegions(old, r *storepb.Replication) {
	if old == nil || r == nil || slices.Equal(old.Regions, r.Regions) || a.pair() == nil {
		return
	}
	if a.pairing.isQuiet && !a.pair().Exists() { // the end of a pair leaves the replicas with the key's home
		return
	}
	isListed := func(region string) bool { return slices.Contains(r.Regions, region) }
	removed := slices.DeleteFunc(slices.Concat(old.RemovedRegions, replica.Others(old, a.pair().Partner)), isListed)
	if !slices.Equal(removed, r.RemovedRegions) && a.featureLevel() >= safeRejoinLevel {
		r.RemovedRegions = removed
	}
}

// trackKeyRemoval is trackKey for a key that is soft-deleted or destroyed.
func (a *applier) trackKeyRemoval(id crypto.KeyID, k *storepb.KeyRecord) {
	item := KeyItem(id)
	a.trackLocal(item, k.Pairing, nil)
	switch {
	case !k.Pairing.IsPaired(), a.pairing.isQuiet:
	case k.Replication.PrimaryRegion != a.pair().Partner:
		a.setProblem(item, nil)
		a.enqueue(item, outboxChange{})
	case k.Replication.StateBeforeOrder == 0:
		a.setProblem(item, newProblem(storepb.PairProblem_DELETED_HERE, ""))
	default: // the home has deleted the key, and this region now purges it
		a.setProblem(item, nil)
	}
}

// addsRevocation reports whether next has an active revocation that old lacks.
func addsRevocation(old, next pair.Revocations) bool {
	known := pair.Merge(pair.Lift(old), next)
	return storepb.IsRevoked(known)
}
