package replica

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/store/storepb"
)

// MaxRegions is the largest number of regions that can hold a key, including its primary region.
const MaxRegions = 8

const dayMs = int64(24 * time.Hour / time.Millisecond)

// Env is the context of a decision.
type Env struct {
	Region    string // this region
	Now       int64  // the command's timestamp, in Unix ms
	Principal string // the caller or region that asks for the change
}

// IsPrimary reports whether this region may change the key's shared properties. That includes a key that has never been
// replicated.
func IsPrimary(r *storepb.Replication, region string) bool {
	return r == nil || r.PrimaryRegion == region
}

// IsShared reports whether another region has a say in the key, or holds a replica of it. A key whose replicas were all
// removed rotates and is deleted like an ordinary key.
func IsShared(r *storepb.Replication, region string) bool {
	return !IsPrimary(r, region) || len(r.GetRegions()) > 1
}

// Others returns the regions of a key except this one.
func Others(r *storepb.Replication, region string) []string {
	return slices.DeleteFunc(slices.Clone(r.GetRegions()), func(other string) bool { return other == region })
}

// CheckPrimary refuses a change of the shared properties outside the primary region.
func CheckPrimary(r *storepb.Replication, region string) storepb.Rejection {
	switch {
	case IsPrimary(r, region):
		return storepb.Rejection_NOT_REJECTED
	case r.PrimaryRegion == "":
		return storepb.Rejection_NO_PRIMARY
	}
	return storepb.Rejection_OTHER_PRIMARY
}

// IsBlocked reports whether the last global change forbids the use of the key.
func IsBlocked(r *storepb.Replication) bool {
	kind := r.GetOrder().GetKind()
	return kind == storepb.Order_DISABLE || kind == storepb.Order_DELETE
}

// IsBlockedByPair reports whether a paired key is revoked, or lacks an equivalent of its policy.
func IsBlockedByPair(k *storepb.KeyRecord) bool {
	return k.Pairing != nil && (k.Pairing.Unusable || storepb.IsRevoked(k.Pairing.Revocations))
}

// State returns the state that callers see. A key is enabled only if both its regional state and the last global change
// allow that. So no regional command lifts a global change, and no global change lifts a regional disable. The same
// holds for the revocations of a paired key.
func State(k *storepb.KeyRecord) storepb.KeyState {
	if k.GetState() == storepb.KeyState_ENABLED && (IsBlocked(k.Replication) || IsBlockedByPair(k)) {
		return storepb.KeyState_DISABLED
	}
	return k.GetState()
}

// IsUnused reports whether a version of an asymmetric key may only decrypt and verify.
func IsUnused(r *storepb.Replication, version []byte) bool {
	return containsID(r.GetUnusedVersions(), version)
}

func containsID(ids [][]byte, id []byte) bool {
	return slices.ContainsFunc(ids, func(other []byte) bool { return bytes.Equal(other, id) })
}

// MarkUsed lets a version of an asymmetric key encrypt and sign.
func MarkUsed(r *storepb.Replication, version []byte) {
	if r != nil {
		r.UnusedVersions = slices.DeleteFunc(r.UnusedVersions, func(id []byte) bool { return bytes.Equal(id, version) })
	}
}

// CanSwitch reports whether the pending version may be put into use, given that all regions acknowledged it at a
// revision. A region that was added since then may lack the version.
func CanSwitch(r *storepb.Replication, region string, revision int64) bool {
	return !IsShared(r, region) || IsPrimary(r, region) && r.Revision == revision
}

// CanDestroy reports whether a key that is pending deletion may be deleted once its waiting period is over. The primary
// region must wait until all replicas have the global change, because no other region would deliver it.
func CanDestroy(r *storepb.Replication, region string) bool {
	return !IsPrimary(r, region) || !IsShared(r, region) || r.DeletionDelivered
}

// CanMoveAlias reports whether an alias may move between two keys. If a region of the old key lacked the new one, the
// alias would name different keys in different regions.
func CanMoveAlias(from, to *storepb.Replication, region string) bool {
	lacksKey := func(other string) bool { return !slices.Contains(to.GetRegions(), other) }
	return !slices.Contains(from.GetRegions(), region) || !slices.ContainsFunc(Others(from, region), lacksKey)
}

// nextRevision returns a revision that is higher than any that this region has seen for the key.
func nextRevision(r *storepb.Replication, env Env) int64 {
	return max(env.Now, r.Revision+1, r.Order.GetRevision()+1)
}

// Revise raises the revision of k if this is its primary region and a shared property differs from old. It does nothing
// if the caller has already raised it.
func Revise(old, k *storepb.KeyRecord, env Env) {
	r := k.Replication
	if r == nil || !IsPrimary(r, env.Region) || old == nil || r.Revision != old.Replication.GetRevision() {
		return
	}
	unchanged := slices.Equal(r.Regions, old.Replication.GetRegions()) &&
		r.PrimaryRegion == old.Replication.GetPrimaryRegion() &&
		proto.Equal(r.Order, old.Replication.GetOrder()) &&
		bytes.Equal(k.PrimaryVersion, old.PrimaryVersion) &&
		bytes.Equal(k.NextVersion, old.NextVersion) &&
		k.Versions == old.Versions &&
		k.RotationIntervalMs == old.RotationIntervalMs
	if !unchanged {
		r.Revision = nextRevision(r, env)
		r.Author = env.Region
	}
}

// Add adds a region to a key in its primary region.
func Add(k *storepb.KeyRecord, region string, env Env) storepb.Rejection {
	if rejection := CheckPrimary(k.Replication, env.Region); rejection != storepb.Rejection_NOT_REJECTED {
		return rejection
	}
	if k.Replication == nil {
		k.Replication = &storepb.Replication{PrimaryRegion: env.Region, Regions: []string{env.Region}}
	}
	r := k.Replication
	i, listed := slices.BinarySearch(r.Regions, region)
	switch {
	case listed:
	case len(r.Regions) >= MaxRegions:
		return storepb.Rejection_TOO_MANY_REGIONS
	default:
		r.Regions = slices.Insert(r.Regions, i, region)
		r.DeletionDelivered = false
	}
	return storepb.Rejection_NOT_REJECTED
}

// CanRevokeCopy reports whether a global change may revoke the copy in a region that returns to a key that is out of
// use. That is not so if the key was disabled in this region alone while it has replicas, because the global change
// would disable those too. Nor can a global change delete imported material.
func CanRevokeCopy(r *storepb.Replication, state storepb.KeyState, region string) bool {
	return state != storepb.KeyState_PENDING_IMPORT && (IsBlocked(r) || !IsShared(r, region))
}

// RevokeCopy makes a global change that has the effect of the key's state, before [Add] lists a region that already has
// a copy. A key without replicas is disabled and deleted by regional commands, which that copy would never hear of. A
// global change that is in force is repeated, because the copy may obey a later one from its time as a primary region.
// RevokeCopy does nothing if the key is in use. The key must have been replicated before.
func RevokeCopy(k *storepb.KeyRecord, env Env) {
	r := k.Replication
	switch {
	case !IsPrimary(r, env.Region) || !CanRevokeCopy(r, k.State, env.Region):
	case k.State == storepb.KeyState_PENDING_DELETION:
		GiveDeletion(k, env)
	case r.Order.GetKind() == storepb.Order_DELETE: // this region has cancelled it, and a repetition would restart it
	case State(k) == storepb.KeyState_DISABLED:
		Give(k, storepb.Order_DISABLE, 0, env)
	}
}

// GiveDeletion turns a key's pending deletion into a global change, with the rest of its waiting period.
func GiveDeletion(k *storepb.KeyRecord, env Env) {
	daysLeft := (k.DeleteAtMs - env.Now + dayMs - 1) / dayMs
	Give(k, storepb.Order_DELETE, uint32(min(max(daysLeft, minDeletionDays), MaxDeletionDays)), env)
}

// Remove removes a region from a key in its primary region. It abandons the pending version, which that region may
// already hold: the version stays, but never encrypts.
func Remove(k *storepb.KeyRecord, region string, env Env) storepb.Rejection {
	if rejection := CheckPrimary(k.Replication, env.Region); rejection != storepb.Rejection_NOT_REJECTED {
		return rejection
	}
	if region == env.Region {
		return storepb.Rejection_IS_PRIMARY
	}
	if r := k.Replication; slices.Contains(r.GetRegions(), region) {
		r.Regions = Others(r, region)
		k.NextVersion = nil
	}
	return storepb.Rejection_NOT_REJECTED
}

// Follow makes this region accept the key's shared properties from another region. It also works on a key that has
// never been replicated here, as after a restore from an old backup.
func Follow(k *storepb.KeyRecord, primary string) {
	if k.Replication == nil {
		k.Replication = new(storepb.Replication)
	}
	k.Replication.PrimaryRegion = primary
}

// Promote makes this region the key's primary region, and removes the lost regions. The caller must have checked that
// no other listed region has a higher revision. A region that was removed from the key starts over as its only region.
func Promote(k *storepb.KeyRecord, lost []string, env Env) {
	r := k.Replication
	if r == nil {
		return
	}
	r.PrimaryRegion = env.Region
	if !slices.Contains(r.Regions, env.Region) {
		r.Regions = []string{env.Region}
		k.NextVersion = nil
	}
	for _, region := range lost {
		Remove(k, region, env) // it refuses only this region, which stays
	}
}

// Orphan leaves a key of a restored region without a primary region, if that was this region and the key has replicas.
// The restore may have lost versions and global changes, so the region must not act as primary until it is promoted.
// regions are those that a newer state listed, if any.
func Orphan(k *storepb.KeyRecord, regions []string, region string) {
	if !IsPrimary(k.Replication, region) {
		return
	}
	all := slices.Concat(k.Replication.GetRegions(), regions, []string{region})
	slices.Sort(all)
	all = slices.Compact(all)
	if len(all) > 1 {
		Follow(k, "")
		k.Replication.Regions = all
	}
}

// Give records a new global change in the key's primary region, and applies it there.
func Give(k *storepb.KeyRecord, kind storepb.Order_Kind, days uint32, env Env) {
	r := k.Replication
	r.Revision = nextRevision(r, env)
	r.Author = env.Region
	applyOrder(k, &storepb.Order{Kind: kind, Revision: r.Revision, Days: days}, env)
}

// IsLater reports whether a global change replaces the last one. Two regions that both act as primary can make
// different global changes at the same revision. Then the stricter global change wins, so that an acknowledged disable
// holds.
func IsLater(order, last *storepb.Order) bool {
	return cmp.Or(cmp.Compare(order.GetRevision(), last.GetRevision()), cmp.Compare(order.GetKind(), last.GetKind())) > 0
}

// applyOrder applies a global change once, and only if it is newer than the last one. A global deletion starts this
// region's waiting period unless the key has deletion protection here, and disables the key in any case. Any other
// global change cancels a deletion that a global change has started, because this region may have missed the global
// change that did so.
func applyOrder(k *storepb.KeyRecord, order *storepb.Order, env Env) {
	r := k.Replication
	if !IsLater(order, r.Order) {
		return
	}
	before := State(k)
	r.Order = order
	r.DeletionDelivered = false
	isPending := k.State == storepb.KeyState_PENDING_DELETION
	switch {
	case order.Kind == storepb.Order_DELETE && !isPending && !k.DeletionProtection:
		r.StateBeforeOrder = k.State
		k.State = storepb.KeyState_PENDING_DELETION
		k.DeleteAtMs = env.Now + int64(order.Days)*dayMs
	case order.Kind != storepb.Order_DELETE:
		CancelGlobalDeletion(k)
	}
	if State(k) != before {
		k.StateChangedMs = env.Now
		k.StateChangedBy = env.Principal
	}
}

// IsPendingGlobalDeletion reports whether a key is pending a deletion that a global change has started.
func IsPendingGlobalDeletion(k *storepb.KeyRecord) bool {
	return k.State == storepb.KeyState_PENDING_DELETION && k.Replication.GetStateBeforeOrder() != 0
}

// CancelGlobalDeletion cancels a key's deletion if a global change has started it.
func CancelGlobalDeletion(k *storepb.KeyRecord) {
	if !IsPendingGlobalDeletion(k) {
		return
	}
	r := k.Replication
	k.State = r.StateBeforeOrder
	if len(k.PrimaryVersion) == 0 { // its imported material has expired or was deleted meanwhile
		k.State = storepb.KeyState_PENDING_IMPORT
	}
	k.DeleteAtMs = 0
	r.StateBeforeOrder = 0
}

// ForgetLostOrder prepares a paired key for its home's last global change, which may be nil. A region that has rejoined
// may obey one that the survivor never received.
func ForgetLostOrder(k *storepb.KeyRecord, order *storepb.Order) {
	if r := k.Replication; IsLater(r.Order, order) {
		r.Order = nil
	}
}

// OvertakeOrder makes a new global change if the share of a returning region has a later one than the key, because third
// regions may obey that. The key's own state wins, unless the share's change takes the key out of use. A deletion then
// only disables.
func OvertakeOrder(k *storepb.KeyRecord, s *storepb.KeyShare, env Env) {
	r := k.Replication
	if !IsLater(s.Order, r.Order) || s.Revision > env.Now+MaxRevisionLead.Milliseconds() {
		return
	}
	kind := max(r.Order.GetKind(), min(s.Order.Kind, storepb.Order_DISABLE))
	r.Revision = max(r.Revision, s.Revision)
	Give(k, kind, r.Order.GetDays(), env)
}
