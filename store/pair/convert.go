package pair

import (
	"cmp"
	"slices"
	"time"

	"meridian/store/replica"
	"meridian/store/storepb"
)

// The functions of this file bring an object into the form that the pair's state needs. They are idempotent, and accept
// an object in any form, because a change of state may interrupt the conversion for an earlier one.

// RegionalAlias is the alias that never follows. Each region creates its own when it is initialized.
const RegionalAlias = "alias/default"

// DeletionDelay is how long a region waits before it deletes a key whose home it has become. The former home may have
// cancelled the deletion.
const DeletionDelay = 7 * 24 * time.Hour

// ConvertKey converts a live or soft-deleted key.
func ConvertKey(k *storepb.KeyRecord, p *storepb.Pair, env replica.Env) {
	if k.Pairing == nil && p.Exists() {
		enrollKey(k, p, env)
	}
	if !k.Pairing.IsPaired() {
		return
	}
	r := k.Replication
	switch p.State {
	case storepb.Pair_ACTIVE: // the region is converted before it follows anything, so it is the home of all
		promote(k, nil, env)
		if k.State == storepb.KeyState_PENDING_DELETION && r.Order.GetKind() != storepb.Order_DELETE {
			replica.GiveDeletion(k, env)
		}
	case storepb.Pair_SURVIVOR, storepb.Pair_MERGING:
		inheritDeletion(k, env)
		if replica.IsPrimary(r, env.Region) || !HasThirdRegion(r, p, env.Region) {
			promote(k, []string{p.Partner}, env)
		}
		return
	case storepb.Pair_RETURNING:
		replica.Follow(k, p.Partner)
		k.Pairing.Revocations = Active(k.Pairing.Revocations)
	case storepb.Pair_ENDED:
		releaseKey(k, p, env)
		return
	}
	if i, isListed := slices.BinarySearch(r.Regions, p.Partner); !isListed {
		r.Regions = slices.Insert(r.Regions, i, p.Partner)
		r.DeletionDelivered = false
	}
}

// HasThirdRegion reports whether a key has a replica outside the pair.
func HasThirdRegion(r *storepb.Replication, p *storepb.Pair, region string) bool {
	return slices.ContainsFunc(r.GetRegions(), func(other string) bool { return other != region && other != p.GetPartner() })
}

// enrollKey makes a key paired if this region may speak for it, and local otherwise. A key whose primary region is the
// partner stays local until the partner sends it.
func enrollKey(k *storepb.KeyRecord, p *storepb.Pair, env replica.Env) {
	r := k.Replication
	hasPartner := slices.Contains(r.GetRegions(), p.Partner)
	// A restore from before the pairing has left the key without a primary region.
	wasPaired := r != nil && r.PrimaryRegion == "" && hasPartner && p.State != storepb.Pair_ACTIVE
	hasRoom := hasPartner || len(r.GetRegions()) < replica.MaxRegions
	if !hasRoom || !wasPaired && !replica.IsPrimary(r, env.Region) {
		k.Pairing = &storepb.Pairing{Local: true}
		return
	}
	enroll(k, !wasPaired && replica.IsShared(r, env.Region), env)
}

// AdoptKey makes a local key paired. Its state holds for both regions from then on.
func AdoptKey(k *storepb.KeyRecord, env replica.Env) { enroll(k, false, env) }

// enroll makes a key paired. Unless its state was set with --here, that state becomes a revocation.
func enroll(k *storepb.KeyRecord, isStateRegional bool, env replica.Env) {
	r := k.Replication
	if r == nil {
		r = &storepb.Replication{PrimaryRegion: env.Region, Regions: []string{env.Region}}
		k.Replication = r
	}
	r.Revision = max(r.Revision+1, env.Now)
	r.Author = env.Region
	k.Pairing = &storepb.Pairing{Follows: true}
	isRevoked := replica.IsBlocked(r)
	switch {
	case isStateRegional, k.State == storepb.KeyState_ENABLED:
	case k.State == storepb.KeyState_DISABLED:
		k.State = storepb.KeyState_ENABLED
		isRevoked = true
	case k.State == storepb.KeyState_PENDING_DELETION && r.StateBeforeOrder == 0:
		r.StateBeforeOrder = storepb.KeyState_ENABLED
		isRevoked = true
	default: // a key that waits for its first import is not revoked
		isRevoked = isRevoked || k.StateChangedMs != 0
	}
	if isRevoked {
		// With the original time, a backup from before the pairing repeats a revocation that may have been lifted since.
		env.Now = cmp.Or(k.StateChangedMs, env.Now)
		k.Pairing.Revocations = Revoke(nil, env)
	}
}

func promote(k *storepb.KeyRecord, lost []string, env replica.Env) {
	inheritDeletion(k, env)
	replica.Promote(k, lost, env)
}

// inheritDeletion prepares a copy that is pending deletion to become the only one. It postpones the deletion of the key,
// and turns that of the copy alone into a disable.
func inheritDeletion(k *storepb.KeyRecord, env replica.Env) {
	switch {
	case k.State != storepb.KeyState_PENDING_DELETION, replica.IsPrimary(k.Replication, env.Region):
	case k.Replication.StateBeforeOrder != 0:
		k.DeleteAtMs = max(k.DeleteAtMs, env.Now+DeletionDelay.Milliseconds())
	default:
		k.DeleteAtMs = 0
		k.State = storepb.KeyState_DISABLED
		if len(k.PrimaryVersion) == 0 {
			k.State = storepb.KeyState_PENDING_IMPORT
		}
	}
}

// releaseKey makes this region the owner of its copy. The replicas in third regions stay with the key's home.
func releaseKey(k *storepb.KeyRecord, p *storepb.Pair, env replica.Env) {
	r := k.Replication
	if replica.State(k) == storepb.KeyState_DISABLED && !replica.IsBlocked(r) {
		k.State = storepb.KeyState_DISABLED
	}
	// A rejoin dates the revocation by this time, and the partner may have lifted an earlier one.
	for _, revocation := range Active(k.Pairing.Revocations) {
		if revocation.Region == env.Region {
			k.StateChangedMs = max(k.StateChangedMs, revocation.MadeMs)
		}
	}
	k.Pairing = nil
	switch {
	case r.PrimaryRegion == p.Partner:
		promote(k, replica.Others(r, env.Region), env)
	case r.PrimaryRegion == "" && HasThirdRegion(r, p, env.Region):
		r.Regions = replica.Others(r, p.Partner)
	default:
		promote(k, []string{p.Partner}, env)
	}
}

// AwaitsHome reports whether a key that is pending deletion is deleted only when its home says so.
func AwaitsHome(k *storepb.KeyRecord, region string) bool {
	return k.Pairing.IsPaired() && !replica.IsPrimary(k.Replication, region) && k.Replication.StateBeforeOrder != 0
}

// ConvertUser converts a user. isHeld says that the user's permissions are from an incomplete transfer. A region that
// becomes the home of such a user disables it, because the rest will never arrive.
func ConvertUser(u *storepb.User, isHeld bool, p *storepb.Pair, env replica.Env) {
	if u.Pairing.GetLocal() || !u.Pairing.IsPaired() && !p.Exists() {
		return
	}
	pairing := &storepb.Pairing{
		Follows:     true,
		Home:        homeOf(p, env),
		Origin:      cmp.Or(u.Pairing.GetOrigin(), env.Region),
		Revocations: u.Pairing.GetRevocations(),
	}
	if p.State != storepb.Pair_RETURNING && (isHeld || u.Pairing.GetUnusable()) {
		u.Disabled = true
	}
	convert := func(all Revocations, isDisabled bool) Revocations {
		switch p.State {
		case storepb.Pair_ENDED:
			return nil
		case storepb.Pair_RETURNING:
			all = Active(all)
		}
		return Track(all, isDisabled, env)
	}
	pairing.Revocations = convert(pairing.Revocations, u.Disabled)
	for _, k := range u.AccessKeys {
		k.Revocations = convert(k.Revocations, k.Inactive)
	}
	u.Pairing = pairing
	if !p.Exists() { // the user's wildcards must still not reach this region's local keys
		u.Pairing = &storepb.Pairing{Origin: pairing.Origin}
	}
}

// ConvertPolicy converts a named policy. One without an equivalent in this region stays unusable until it is edited.
func ConvertPolicy(named *storepb.NamedPolicy, p *storepb.Pair, env replica.Env) {
	old := named.Pairing
	if old.GetLocal() || old == nil && !p.Exists() {
		return
	}
	named.Pairing = &storepb.Pairing{Unusable: old.GetUnusable(), CatchUp: old.GetCatchUp()}
	if p.Exists() {
		named.Pairing.Follows = true
		named.Pairing.Home = homeOf(p, env)
	}
}

// homeOf returns the home of a converted user or policy.
func homeOf(p *storepb.Pair, env replica.Env) string {
	if p.State == storepb.Pair_RETURNING {
		return p.Partner
	}
	return env.Region
}
