package replicate

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/api/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/pair"
	"meridian/store/storepb"
	"meridian/store/trust"
)

// This file predicts what a rejoin would do with the contents of the returning region. store/pair_merge.go does it.

func (r *review) addChange(c *storepb.PairChange, format string, args ...any) {
	r.add(c, protocol.FindingChange, format, args...)
}

func (r *review) checkReturning(c *storepb.PairChange, p *storepb.Pair) error {
	split := p.GetSplit()
	if p.GetState() == storepb.Pair_ACTIVE { // the takeover is still to come
		split = p.Received
	}
	entry, err := r.view.OutboxEntry(c.Item)
	if err != nil {
		return err
	}
	// verdict returns the verdict on the object's permissions, and whether the regions differ in them.
	verdict := func(share *storepb.KeyShare, ours *storepb.User) (_ pair.Verdict, differ bool, err error) {
		c.Comparison, err = r.view.ComparePermissions(c, share, ours)
		return store.VerdictOn(c, split, entry), c.Comparison != storepb.PairChange_SAME, err
	}
	switch c.Item.Kind {
	case storepb.PairItem_KEY:
		return r.checkReturningKey(c, store.IsUnseen(c, split), verdict)
	case storepb.PairItem_USER:
		return r.checkReturningUser(c, entry != nil, store.IsUnseen(c, split), verdict)
	case storepb.PairItem_POLICY:
		return r.checkReturningPolicy(c, entry != nil, verdict)
	}
	owner, _, err := r.view.Owner(string(c.Item.Name))
	if owner.GetPairing().IsPaired() && !owner.AccessKey(string(c.Item.Name)).Inactive {
		r.addChange(c, "is disabled, because %s has deleted it%s", r.other, trustAdvice(owner, string(c.Item.Name)))
	}
	return err
}

// trustAdvice explains an access key that holds a trust. It returns "" for any other.
func trustAdvice(owner *storepb.User, id string) string {
	k := owner.AccessKey(id)
	if k.Trust == nil {
		return ""
	}
	return ": it holds user " + owner.Name + "'s " + k.Describe() + ", which meridian user trust add can renew"
}

type verdictFunc func(*storepb.KeyShare, *storepb.User) (_ pair.Verdict, differ bool, _ error)

// checkRevocations reports a revocation that only one of the regions has.
func (r *review) checkRevocations(c *storepb.PairChange, subject string, theirs, ours pair.Revocations) {
	switch isRevoked := storepb.IsRevoked(pair.Merge(theirs, ours)); {
	case isRevoked && !storepb.IsRevoked(ours):
		r.addChange(c, "%sis disabled, because %s has revoked it", subject, r.other)
	case isRevoked && !storepb.IsRevoked(theirs):
		r.addChange(c, "%sis taken out of use in %s, as it is in %s", subject, r.other, r.self)
	case !isRevoked && storepb.IsRevoked(theirs):
		r.addChange(c, "%sis enabled in %s, because %s has lifted its revocation", subject, r.other, r.self)
	}
}

// addVerdict reports what happens to permissions that differ. affected is what a conflict disables.
func (r *review) addVerdict(c *storepb.PairChange, verdict pair.Verdict, affected, theirs string) {
	switch verdict {
	case pair.Keep:
		r.addChange(c, "gets in %s the permissions that it has in %s, instead of %s", r.other, r.self, theirs)
	case pair.Adopt:
		r.addChange(c, "gets the stricter permissions that it has in %s: %s", r.other, theirs)
	case pair.Disable:
		r.addChange(c, "%s disabled, because the permissions conflict: those of %s stay, so correct them before you "+
			"enable again; %s has %s", affected, r.self, r.other, theirs)
	}
}

func (r *review) checkReturningKey(c *storepb.PairChange, isUnseen bool, verdict verdictFunc) error {
	id := crypto.KeyID(c.Item.Name)
	k, errKey := findKey(r.view, id)
	isDeleted, errDeleted := r.view.IsKeyDeleted(id)
	switch err := cmp.Or(errKey, errDeleted); {
	case err != nil, k == nil && c.Key == nil:
		return err
	case isDeleted:
		return r.checkDeletedKey(c, isUnseen)
	case k == nil:
		r.count(c)
		r.addChange(c, "only %s has it, so it is kept and copied", r.other)
		return nil
	case c.Deleted && len(c.Revocations) == 0 && k.State == store.Enabled:
		r.addChange(c, "is disabled, because %s has destroyed it", r.other)
	}
	if !r.checkDeletion(c, k, isUnseen) {
		r.checkRevocations(c, "", c.Revocations, k.Pairing.GetRevocations())
	}
	if c.Key == nil {
		return nil
	}
	theirs := r.shares[id]
	ours, errShare := r.view.KeyShare(id)
	missing, errMissing := r.view.MissingVersions(theirs)
	decision, differ, errVerdict := verdict(theirs, nil)
	if err := cmp.Or(errShare, errMissing, errVerdict); err != nil {
		return err
	}
	switch {
	case len(missing) == 0:
	case k.ImportVersion.IsZero():
		r.addChange(c, "gets the %d versions that only %s has", len(missing), r.other)
	case !bytes.Equal(missing[0], k.ImportVersion[:]):
		r.addChange(c, "was imported separately in both regions; if the material differs, each keeps its own")
	}
	isNew := len(missing) > 0 && bytes.Equal(missing[0], theirs.PrimaryVersion)
	if r.keepsKeys() && pair.HasReplaced(theirs, ours.PrimaryVersion, isNew) {
		r.addChange(c, "encrypts with the version %s, because %s has replaced the version %s",
			crypto.VersionID(theirs.PrimaryVersion), r.other, k.PrimaryVersion)
	}
	if differ {
		r.addVerdict(c, decision, "is", cmp.Or(c.Key.Policy.GetPolicy(), "no key policy"))
	}
	if !haveSameProperties(ours, theirs) {
		r.addChange(c, "gets in %s the versions, aliases, tags and settings that it has in %s", r.other, r.self)
	}
	return nil
}

// keepsKeys reports whether this region's feature level lets a rejoin cancel a deletion.
func (r *review) keepsKeys() bool {
	region, _ := r.view.Region()
	return region.FeatureLevel >= store.KeptKeysLevel
}

// checkDeletedKey reviews a key that the returning region has, and this one has deleted.
func (r *review) checkDeletedKey(c *storepb.PairChange, isUnseen bool) error {
	id := crypto.KeyID(c.Item.Name)
	deleted, err := r.view.DeletedKeys(id, 1)
	switch {
	case err != nil:
	case len(deleted) > 0 && deleted[0].ID == id:
		r.checkDeletion(c, deleted[0], isUnseen)
	case pair.MayHaveKept(c.Key, r.shares[id], isUnseen):
		r.add(c, protocol.FindingConflict, "is lost: %s has destroyed it, but %s may have cancelled the deletion, and has "+
			"the only copy; to move its data to another key, run meridian region takeover and key enable there",
			r.self, r.other)
	default:
		r.addChange(c, "is deleted in %s, as it is in %s", r.other, r.self)
	}
	return err
}

// checkDeletion reviews a key's deletion and its deletion protection. It returns whether this region
// has scheduled or made a deletion.
func (r *review) checkDeletion(c *storepb.PairChange, k *store.Key, isUnseen bool) (isDeleting bool) {
	var m pair.KeyMerge
	if c.Key != nil {
		m = pair.MergeKey(c.Key, r.shares[k.ID], k.Replication.GetOrder(), isUnseen)
	}
	last := k.Replication.GetOrder()
	// A takeover turns the deletion of this region's copy alone into a disable.
	isOfCopy := k.Replication.GetPrimaryRegion() == r.other && k.Replication.StateBeforeOrder == 0
	isDeleting = k.State == store.Deleted || k.State == store.PendingDeletion && !isOfCopy
	switch {
	case m.CancelsDeletion && !r.keepsKeys() && (isDeleting || last.GetKind() == storepb.Order_DELETE):
		r.add(c, protocol.FindingConflict, "would be deleted, although %s has cancelled that: first raise the feature level "+
			"of %s to %d", r.other, r.self, store.KeptKeysLevel)
	case !isDeleting:
		if m.Protects && !k.DeletionProtection && r.keepsKeys() {
			r.addChange(c, "gets the deletion protection that it has in %s", r.other)
		}
	case m.CancelsDeletion:
		r.addChange(c, "is disabled instead of deleted, because %s has cancelled or prevented its deletion", r.other)
		if k.State == store.Deleted {
			r.addChange(c, "has no aliases, and the key policy and tags of %s: correct them before you enable it; %s has %s",
				r.self, r.other, cmp.Or(c.Key.Policy.GetPolicy(), "no key policy"))
		}
	case k.State == store.Deleted:
		r.addChange(c, "is deleted in %s, as it is in %s", r.other, r.self)
	default:
		r.addChange(c, "is pending deletion in %s, and is going to be deleted in both regions", r.self)
	}
	return isDeleting
}

func haveSameProperties(a, b *storepb.KeyShare) bool {
	a.Initial.Disabled = b.Initial.Disabled
	return bytes.Equal(a.PrimaryVersion, b.PrimaryVersion) && a.RotationIntervalMs == b.RotationIntervalMs &&
		slices.Equal(aliasNames(a), aliasNames(b)) && proto.Equal(a.Initial, b.Initial)
}

func (r *review) checkReturningUser(c *storepb.PairChange, isInOutbox, isUnseen bool, verdict verdictFunc) error {
	ours := r.users[string(c.Item.Name)]
	switch {
	case c.Deleted && ours != nil && !ours.Disabled:
		r.addChange(c, "is disabled, because %s has deleted it", r.other)
		return nil
	case c.User == nil:
		return nil
	case ours == nil && isInOutbox:
		r.addChange(c, "is deleted in %s, as it is in %s", r.other, r.self)
		return nil
	case ours == nil || ours.Pairing.GetLocal():
		r.count(c)
		r.addChange(c, "only %s has it, so it is kept, but disabled", r.other)
		holder, err := r.view.User(c.User.Name)
		if holder != nil {
			r.addChange(c, "is renamed to %s, because %s has another user of its name", c.Item.Name, r.self)
		}
		return err
	}
	r.checkRevocations(c, "", c.Revocations, ours.Pairing.GetRevocations())
	for _, theirs := range c.AccessKeys {
		if k := ours.Counterpart(theirs); k != nil {
			r.checkRevocations(c, "its "+k.Describe()+" ", theirs.Revocations, k.Revocations)
			if trust.AddsRestriction(k.Trust, theirs.Trust) {
				r.addChange(c, "its %s loses the sessions and subjects that %s has revoked", k.Describe(), r.other)
			}
		} else if !theirs.Expired(r.now) {
			r.addChange(c, "its %s is deleted in %s, because %s does not have it", theirs.Describe(), r.other, r.self)
		}
	}
	if isUnseen && ours.HasGrantBeyond(c.User.Grants) {
		r.addChange(c, "loses the grants that it lacks in %s: root can give them again", r.other)
	}
	decision, differ, err := verdict(nil, ours)
	if differ {
		var names []string
		for _, a := range c.Attachments {
			names = append(names, a.Attachment.Name)
		}
		r.addVerdict(c, decision, "is", "the policies ["+strings.Join(names, ", ")+"]")
	}
	return err
}

func (r *review) checkReturningPolicy(c *storepb.PairChange, isInOutbox bool, verdict verdictFunc) error {
	ours, err := r.view.NamedPolicy(string(c.Item.Name))
	switch {
	case err != nil, c.Policy == nil:
		return err
	case ours == nil && isInOutbox, ours.GetPairing().GetLocal():
		r.addChange(c, "is deleted in %s, because %s has deleted it or has a local policy of its name", r.other, r.self)
		return nil
	case ours == nil:
		r.count(c)
		r.addChange(c, "only %s has it, so it is kept and copied", r.other)
		return nil
	}
	decision, differ, err := verdict(nil, nil)
	if differ {
		r.addVerdict(c, decision, "its users ["+strings.Join(r.usersWith(ours.Name), ", ")+"] are", c.Policy.Default().Document)
	}
	return err
}

// usersWith returns the sorted names of this region's users that have a custom policy.
func (r *review) usersWith(policy string) (names []string) {
	for _, u := range r.users {
		if u.Attachment(policy, false) != nil {
			names = append(names, u.Name)
		}
	}
	slices.Sort(names)
	return names
}
