package replicate

import (
	"slices"
	"strings"

	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/pair"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// This file predicts what a rejoin would do with the contents of the returning region. store/pair_merge.go does it.

func (r *review) addChange(c *storepb.PairChange, format string, args ...any) {
	r.add(c, protocol.FindingChange, format, args...)
}

// addKept adds a change that keeps the state of the returning region.
func (r *review) addKept(c *storepb.PairChange, format string, args ...any) {
	r.addChange(c, format, args...)
	r.Findings[len(r.Findings)-1].Kept = true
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
		return r.checkReturningKey(c, split, verdict)
	case storepb.PairItem_USER:
		return r.checkReturningUser(c, entry != nil, store.IsUnseen(c, split), verdict)
	case storepb.PairItem_POLICY:
		return r.checkReturningPolicy(c, entry != nil, verdict)
	}
	owner, _, err := r.view.Owner(string(c.Item.Name))
	if owner.GetPairing().IsPaired() && !owner.AccessKey(string(c.Item.Name)).Inactive {
		r.addKept(c, "is disabled, because %s has deleted it%s", r.other, trustAdvice(owner, string(c.Item.Name)))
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
		r.addKept(c, "%sis disabled, because %s has revoked it", subject, r.other)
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
		r.addKept(c, "gets the stricter permissions that it has in %s: %s", r.other, theirs)
	case pair.Disable:
		r.addChange(c, "%s disabled, because the permissions conflict: those of %s stay, so correct them before you "+
			"enable again; %s has %s", affected, r.self, r.other, theirs)
	}
}

func (r *review) checkReturningUser(c *storepb.PairChange, isInOutbox, isUnseen bool, verdict verdictFunc) error {
	ours := r.users[string(c.Item.Name)]
	switch {
	case c.Deleted && ours != nil && !ours.Disabled:
		r.addKept(c, "is disabled, because %s has deleted it", r.other)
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
			if workload.AddsRestriction(k.Trust, theirs.Trust) {
				r.addKept(c, "its %s loses the sessions and subjects that %s has revoked", k.Describe(), r.other)
			}
		} else if !theirs.Expired(r.now) {
			r.addChange(c, "its %s is deleted in %s, because %s does not have it", theirs.Describe(), r.other, r.self)
		}
	}
	if isUnseen && ours.HasGrantBeyond(c.User.Grants) {
		r.addKept(c, "loses the grants that it lacks in %s: root can give them again", r.other)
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
		r.addKept(c, "only %s has it, so it is kept and copied", r.other)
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
