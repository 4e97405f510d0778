package store

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"meridian/store/internal/record"
	"meridian/store/pair"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// This file has what this region's own commands do differently for a paired user or policy.

// newPairing returns the Pairing of a new user or policy before its conversion. Only the flag local is the caller's.
func newPairing(requested *storepb.Pairing) *storepb.Pairing {
	if requested.GetLocal() {
		return &storepb.Pairing{Local: true}
	}
	return nil
}

// prepareUser rejects a change of a user that the pair forbids, and otherwise sets the pair's fields in c.User.
func (a *applier) prepareUser(c *storepb.SetUser, old *storepb.User) error {
	u := c.User
	if old == nil {
		u.Pairing = newPairing(u.Pairing)
		if err := a.requireCanCreate(u.Pairing.GetLocal()); err != nil {
			return err
		}
		pair.ConvertUser(u, false, a.pair(), a.replicaEnv())
	} else if !a.onlyRevokes(old, u) {
		if err := a.requireHome(old.Pairing, old.Pairing.GetHome()); err != nil {
			return err
		}
	}
	if isRenamed := old != nil && u != nil && u.Name != old.Name; isRenamed && a.pair().GetConvertFrom() != nil {
		// The conversion goes by name, and may have passed the new one.
		pair.ConvertUser(u, isHeld(u, a.pair(), a.findNamedPolicy), a.pair(), a.replicaEnv())
		a.offer(userItem(u), u.Pairing)
	}
	if !u.GetPairing().IsPaired() {
		return nil
	}
	for _, attached := range u.Policies {
		isNew := !attached.System && old.Attachment(attached.Name, false) == nil
		if isNew && a.findNamedPolicy(attached.Name).GetPairing().GetLocal() {
			return a.rejectByPair(storepb.Rejection_POLICY_IS_LOCAL)
		}
	}
	if c.Disables == u.Id {
		u.Pairing.Revocations = pair.Revoke(u.Pairing.Revocations, a.replicaEnv())
	} else if k := u.AccessKey(c.Disables); k != nil {
		k.Revocations = pair.Revoke(k.Revocations, a.replicaEnv())
	}
	return nil
}

// onlyRevokes reports whether u differs from old, in what follows to the partner, only by disabling the user or its
// access keys, or by restricting its trusts. u may be nil.
func (a *applier) onlyRevokes(old, u *storepb.User) bool {
	if u == nil || old.Disabled && !u.Disabled {
		return false
	}
	now := timeFromMs(a.timestamp)
	for _, k := range old.AccessKeys {
		next := u.AccessKey(k.Id)
		if next == nil && !k.Expired(now) || next != nil && !isAsRestricted(k, next) {
			return false
		}
	}
	isNew := func(k *storepb.AccessKey) bool { return old.AccessKey(k.Id) == nil }
	before := sharedProfile(old)
	before.UpdatedMs = u.UpdatedMs
	return !slices.ContainsFunc(u.AccessKeys, isNew) && haveSamePolicies(old, u) && proto.Equal(before, sharedProfile(u))
}

// isAsRestricted reports whether an access key differs from old only by revocations.
func isAsRestricted(old, k *storepb.AccessKey) bool {
	return (k.Inactive || !old.Inactive) && proto.Equal(k.Trust, workload.Restrict(old.Trust, k.Trust))
}

func haveSamePolicies(a, b *storepb.User) bool {
	return slices.EqualFunc(a.GetPolicies(), b.GetPolicies(), (*storepb.Attachment).SamePolicy)
}

// sharedProfile returns the fields of a user that follow to the partner, apart from its access keys, policies and state.
func sharedProfile(u *storepb.User) *storepb.User {
	return &storepb.User{
		Name:        u.Name,
		DisplayName: u.DisplayName,
		MobilePhone: u.MobilePhone,
		Email:       u.Email,
		Comments:    u.Comments,
		CreatedMs:   u.CreatedMs,
		UpdatedMs:   u.UpdatedMs,
		Rates:       u.Rates,
		Grants:      u.Grants,
	}
}

// trackUser does what a pair needs when a user changes from old to u, either of which may be nil. It may modify u.
func (a *applier) trackUser(old, u *storepb.User) {
	if old != nil && a.mayHaveBeenPaired(old.Pairing, old.CreatedMs) {
		a.trackRestoredUser(old, u)
	}
	if old.GetPairing() == nil && u.GetPairing() == nil {
		return
	}
	either := cmp.Or(u, old)
	a.trackLocal(&storepb.PairItem{Kind: storepb.PairItem_USER, Name: []byte(either.Id)}, old.GetPairing(), u.GetPairing())
	for _, id := range slices.Compact([]string{either.Id, either.OriginalID()}) {
		switch key := record.PairedUserKey(id); {
		case u.GetPairing().IsPaired():
			a.put(record.Region, key, &storepb.AccessKeyOwner{User: u.Name})
		case old.GetPairing().IsPaired() && a.has(record.Region, key):
			a.remove(record.Region, key)
		}
	}
	if a.pair().GetState() == storepb.Pair_ENDED && old.GetPairing().GetOrigin() != "" {
		a.rememberDeletions(old, u, a.pair().SinceMs)
	}
	if a.pairing.isQuiet || !either.Pairing.IsPaired() {
		return
	}
	losesGrant := u != nil && old.HasGrantBeyond(u.Grants)
	change := outboxChange{userName: either.Name}
	change.permissions = losesGrant || old != nil && u != nil && !haveSamePolicies(old, u)
	change.revocation = u == nil || a.trackUserRevocations(old, u) || a.restrictsPolicies(old, u) || losesGrant
	for _, k := range old.GetAccessKeys() {
		if u.AccessKey(k.Id) == nil && !k.Expired(timeFromMs(a.timestamp)) {
			change.revocation = true
			a.enqueue(accessKeyItem(k.Id), outboxChange{})
		}
	}
	if change.revocation || either.Pairing.Home == a.regionID() {
		a.enqueue(userItem(either), change)
	}
}

// trackRestoredUser records the changes that a rejoin needs of a user whose pairing a restore has lost. u may be nil.
func (a *applier) trackRestoredUser(old, u *storepb.User) {
	a.rememberDeletions(old, u, a.restoredAt())
	if u == nil {
		return
	}
	changesPermissions := !haveSamePolicies(old, u) || old.HasGrantBeyond(u.Grants)
	if changesPermissions || old.Name != u.Name {
		a.putOutboxEntry(userItem(u), outboxChange{permissions: changesPermissions, userName: u.Name})
	}
}

// rememberDeletions records the deletion of a user or of access keys that the former partner has too, so that a rejoin
// does not bring them back. The regions have been apart since splitMs. u may be nil.
func (a *applier) rememberDeletions(old, u *storepb.User, splitMs int64) {
	if u == nil {
		a.putOutboxEntry(userItem(old), outboxChange{revocation: true, userName: old.Name})
	}
	for _, k := range old.AccessKeys {
		wasShared := k.CreatedMs <= splitMs+maxClockLeadMs
		if wasShared && u.AccessKey(k.Id) == nil && !k.Expired(timeFromMs(a.timestamp)) {
			a.putOutboxEntry(accessKeyItem(k.Id), outboxChange{})
		}
	}
}

// maxClockLeadMs is how far the clock that dated an access key may have been ahead of this region's.
const maxClockLeadMs = 60 * 60 * 1000

// trackUserRevocations makes the revocations of a user and its access keys agree with their flags, and reports whether
// u has one that old lacks.
func (a *applier) trackUserRevocations(old, u *storepb.User) bool {
	u.Pairing.Revocations = pair.Track(u.Pairing.Revocations, u.Disabled, a.replicaEnv())
	for _, k := range u.AccessKeys {
		k.Revocations = pair.Track(k.Revocations, k.Inactive, a.replicaEnv())
	}
	return addsUserRevocation(old.GetPairing().GetRevocations(), old.GetAccessKeys(), u)
}

// addsUserRevocation reports whether u or one of its access keys has an active revocation, or a restriction of its
// trust, beyond the given ones.
func addsUserRevocation(ofUser pair.Revocations, accessKeys []*storepb.AccessKey, u *storepb.User) bool {
	known := &storepb.User{AccessKeys: accessKeys}
	return addsRevocation(ofUser, u.Pairing.Revocations) || slices.ContainsFunc(u.AccessKeys, func(k *storepb.AccessKey) bool {
		old := known.Counterpart(k)
		return old != nil && (addsRevocation(old.Revocations, k.Revocations) || workload.AddsRestriction(old.Trust, k.Trust))
	})
}

// restrictsPolicies reports whether u lacks a policy of old, or has a new one that may deny.
func (a *applier) restrictsPolicies(old, u *storepb.User) bool {
	isDetached := func(p *storepb.Attachment) bool { return u.Attachment(p.Name, p.System) == nil }
	isNewDeny := func(p *storepb.Attachment) bool {
		return !p.System && old.Attachment(p.Name, false) == nil && mayDeny(a.findNamedPolicy(p.Name))
	}
	return old != nil && (slices.ContainsFunc(old.Policies, isDetached) || slices.ContainsFunc(u.Policies, isNewDeny))
}

// mayDeny reports whether a policy may have a Deny. It does not parse the document, because a later build's parser could
// give another result for the same command.
func mayDeny(p *storepb.NamedPolicy) bool {
	document := p.Default().GetDocument()
	return strings.Contains(document, "Deny") || strings.Contains(document, `\u`)
}

// preparePolicy rejects a change of a named policy that the pair forbids, and otherwise sets the pair's fields in p,
// which is nil for a deletion.
func (a *applier) preparePolicy(old, p *storepb.NamedPolicy) error {
	if old == nil {
		p.Pairing = newPairing(p.Pairing)
		pair.ConvertPolicy(p, a.pair(), a.replicaEnv())
		return a.requireCanCreate(p.Pairing.GetLocal())
	}
	if p.GetPairing() != nil && !haveSameDocument(old, p) {
		p.Pairing.Unusable = false
	}
	return a.requireHome(old.Pairing, old.Pairing.GetHome())
}

func haveSameDocument(a, b *storepb.NamedPolicy) bool {
	return a.Default().GetDocument() == b.Default().GetDocument()
}

// trackPolicy does what a pair needs when a named policy changes from old to p, either of which may be nil.
func (a *applier) trackPolicy(name string, old, p *storepb.NamedPolicy) {
	if old != nil && !haveSameDocument(old, p) && a.mayHaveBeenPaired(old.Pairing, old.CreatedMs) {
		a.putOutboxEntry(policyItem(name), outboxChange{permissions: p != nil})
	}
	if old.GetPairing() == nil && p.GetPairing() == nil {
		return
	}
	item := policyItem(name)
	a.trackLocal(item, old.GetPairing(), p.GetPairing())
	a.setOwnProblem(item, ownPolicyProblem(p))
	if !a.pairing.isQuiet && cmp.Or(p, old).Pairing.IsPaired() {
		isEdit := old != nil && p != nil && !haveSameDocument(old, p)
		a.enqueue(item, outboxChange{permissions: p != nil && (old == nil || isEdit), revocation: isEdit})
	}
}
