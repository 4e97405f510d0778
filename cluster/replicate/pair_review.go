package replicate

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/pair"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// This file predicts what pairing would do with another region's contents.

// review collects the findings about a page of contents.
type review struct {
	protocol.PairReview
	view        *store.View
	self, other string
	now         time.Time
	users       map[string]*storepb.User // this region's, by original id
	shares      map[crypto.KeyID]*storepb.KeyShare
}

// findKey returns a key, or nil if it does not exist.
func findKey(v *store.View, id crypto.KeyID) (*store.Key, error) {
	k, err := v.Key(id)
	if errors.Is(err, store.ErrKeyNotFound) {
		return nil, nil
	}
	return k, err
}

func pairingOf(k *store.Key) *storepb.Pairing {
	if k == nil {
		return nil
	}
	return k.Pairing
}

func (r *review) add(c *storepb.PairChange, kind protocol.FindingKind, format string, args ...any) {
	name := c.User.GetName()
	if c.Item.Kind == storepb.PairItem_USER {
		name = cmp.Or(name, r.users[string(c.Item.Name)].GetName())
	}
	finding := protocol.PairFinding{PairObject: objectOf(c.Item, name), Finding: kind, Text: fmt.Sprintf(format, args...)}
	r.Findings = append(r.Findings, finding)
}

// addProblem adds a conflict for a problem that the object would have in a region.
func (r *review) addProblem(c *storepb.PairChange, kind storepb.PairProblem_Kind, detail, in string) {
	text := explainProblem(&storepb.PairProblem{Kind: kind, Detail: detail}, objectOf(c.Item, ""), in, r.other)
	r.add(c, protocol.FindingConflict, "%s", text)
}

func (r *review) count(c *storepb.PairChange) {
	switch {
	case c.Key != nil:
		r.Objects.Keys++
	case c.User != nil:
		r.Objects.Users++
	case c.Policy != nil:
		r.Objects.Policies++
	case c.Issuer != nil && !c.Issuer.Removed:
		r.Objects.Issuers++
	case storepb.IsRevoked(c.LockOut.GetRevocations()):
		r.Objects.LockOuts++
	}
}

// ReviewContents predicts what this region would do with a page that has passed DecodeContents. It returns a
// *RejectedError if the region has no room for the other region's objects, or its feature level is too low for a key.
func (s *Service) ReviewContents(v *store.View, page *storepb.PairContents) (protocol.PairReview, error) {
	users, errUsers := v.Users("", math.MaxInt)
	p, errPair := v.Pair()
	region, _ := v.Region()
	errLevel := CheckLevel(s.cfg.RegionID, region.FeatureLevel, page.Keys...)
	err := cmp.Or(errUsers, errPair, errLevel, s.checkRoom(v, page, len(users)))
	r := &review{
		view: v, self: s.cfg.RegionID, other: page.From, now: s.cfg.Now(),
		users: map[string]*storepb.User{}, shares: store.SharesByKey(page.Keys),
	}
	for _, u := range users {
		r.users[u.OriginalID()] = u
	}
	for _, c := range page.Changes {
		switch {
		case err != nil:
		case c.Issuer != nil:
			err = r.checkIssuer(c, page.Rejoin)
		case c.LockOut != nil:
			err = r.checkLockOut(c)
		case page.Rejoin:
			err = r.checkReturning(c, p)
		case c.Key != nil:
			err = r.checkKey(c)
		case c.User != nil:
			err = r.checkUser(c)
		case c.Policy != nil:
			err = r.checkPolicy(c)
		}
	}
	return r.PairReview, err
}

func (s *Service) checkRoom(v *store.View, page *storepb.PairContents, users int) error {
	theirs := page.Totals
	if theirs == nil {
		return nil
	}
	policies, err := v.NamedPolicies("", math.MaxInt)
	ours := v.Totals()
	for _, resource := range []struct {
		name, advice string
		held, added  uint64
		limit        int
	}{
		{"keys", "raise limits.keys", ours.Keys, theirs.Keys, s.cfg.MaxKeys},
		{"key versions", "raise limits.key_versions", ours.Versions, theirs.Versions, s.cfg.MaxVersions},
		{"aliases", "raise limits.aliases", ours.Aliases, theirs.Aliases, s.cfg.MaxAliases},
		{"users", "raise limits.users", uint64(users), theirs.Users, s.cfg.MaxUsers},
		{"policies", "raise limits.policies", uint64(len(policies)), theirs.Policies, s.cfg.MaxPolicies},
	} {
		if resource.limit > 0 && resource.added > 0 && count(resource.held)+count(resource.added) > resource.limit {
			return reject("%s has %d %s and room for %d, but %s would add %d: %s", s.cfg.RegionID, resource.held,
				resource.name, resource.limit, page.From, resource.added, resource.advice)
		}
	}
	return err
}

func (r *review) checkKey(c *storepb.PairChange) error {
	id := crypto.KeyID(c.Item.Name)
	k, errKey := findKey(r.view, id)
	isDeleted, errDeleted := r.view.IsKeyDeleted(id)
	switch err := cmp.Or(errKey, errDeleted, r.checkAliases(c)); {
	case err != nil:
		return err
	case isDeleted:
		r.add(c, protocol.FindingConflict, "its replica was deleted in %s: undelete that, or leave the key out", r.self)
	case k == nil:
		r.count(c)
	case k.Replication.GetPrimaryRegion() != r.other:
		r.add(c, protocol.FindingConflict, "%s has the key too, but does not follow %s: run meridian key replica add "+
			"--take-over in %[2]s, or meridian region rejoin if the regions were paired before", r.self, r.other)
	case !k.Pairing.IsPaired():
		return r.checkReplica(c)
	}
	return nil
}

func (r *review) checkAliases(c *storepb.PairChange) error {
	id := crypto.KeyID(c.Item.Name)
	for _, alias := range r.shares[id].Aliases {
		target, err := r.view.Alias(alias.Name)
		if errors.Is(err, store.ErrAliasNotFound) || err == nil && target == id {
			continue
		}
		k, errKey := r.view.Key(target)
		if err := cmp.Or(err, errKey); err != nil {
			return err
		}
		if k.Replication.GetPrimaryRegion() != r.other {
			r.addProblem(c, storepb.PairProblem_ALIAS_TAKEN, alias.Name, r.self)
		}
	}
	return nil
}

// checkReplica finds what a single replica would lose by becoming paired.
func (r *review) checkReplica(c *storepb.PairChange) error {
	id := crypto.KeyID(c.Item.Name)
	theirs := r.shares[id]
	ours, errShare := r.view.KeyShare(id)
	ownPolicy, errPolicy := r.view.Policy(id)
	compared := c
	if ownPolicy == nil { // the replica loses no key policy, but a Deny may test its tags
		compared = &storepb.PairChange{Key: new(storepb.PairedKey)}
	}
	comparison, errCompare := r.view.ComparePermissions(compared, theirs, nil)
	if err := cmp.Or(errShare, errPolicy, errCompare); err != nil {
		return err
	}
	r.add(c, protocol.FindingChange, "its replica in %s takes the description, tags and policy that it has in %s",
		r.self, r.other)
	if comparison != storepb.PairChange_SAME {
		r.add(c, protocol.FindingConflict, "its replica in %s has another key policy or other tags: make them the same in "+
			"%s, or leave the key out", r.self, r.other)
	}
	if ours.Initial.DeletionProtection && !theirs.Initial.DeletionProtection {
		r.add(c, protocol.FindingConflict, "only its replica in %s has deletion protection: run meridian key protect in %s, "+
			"or remove the protection", r.self, r.other)
	}
	for _, alias := range aliasNames(ours) {
		if !slices.Contains(aliasNames(theirs), alias) {
			r.add(c, protocol.FindingConflict, "only its replica in %s has %s: create the alias in %s too, or delete it",
				r.self, alias, r.other)
		}
	}
	return nil
}

// aliasNames returns the aliases of a key that follow to a partner.
func aliasNames(share *storepb.KeyShare) (names []string) {
	for _, alias := range share.Aliases {
		if alias.Name != pair.RegionalAlias {
			names = append(names, alias.Name)
		}
	}
	return names
}

func (r *review) checkUser(c *storepb.PairChange) error {
	ours := r.users[string(c.Item.Name)]
	if ours.GetPairing().GetLocal() {
		ours = nil
	}
	switch {
	case ours == nil:
		r.count(c)
	case ours.Pairing.GetHome() == r.other:
		return nil
	default:
		switch pair.ClaimUser(ours, c.User, r.self, r.other) {
		case pair.Ours: // the review in the other direction covers it
			return nil
		case pair.Conflict:
			r.add(c, protocol.FindingConflict, "both regions own this user, because they were paired before: run meridian "+
				"region rejoin in the region whose state should win")
			return nil
		case pair.Theirs:
			if err := r.checkAdoption(c, ours); err != nil {
				return err
			}
		}
	}
	holder, err := r.view.User(c.User.Name)
	if holder != nil && holder.Id != ours.GetId() {
		r.addProblem(c, storepb.PairProblem_NAME_TAKEN, "", r.self)
	}
	for _, k := range c.AccessKeys {
		owner, _, errOwner := r.view.Owner(k.Id)
		err = cmp.Or(err, errOwner)
		if owner != nil && owner.Id != ours.GetId() && owner.Id != holder.GetId() {
			r.addProblem(c, storepb.PairProblem_ACCESS_KEY_TAKEN, k.Id, r.self)
		}
	}
	return err
}

// checkAdoption finds what an imported copy of a user would lose by following the original.
func (r *review) checkAdoption(c *storepb.PairChange, ours *storepb.User) error {
	r.add(c, protocol.FindingChange, "the copy that was imported into %s is adopted, and gets the policies that the user "+
		"has in %s", r.self, r.other)
	for _, k := range ours.AccessKeys {
		isShared := slices.ContainsFunc(c.AccessKeys, func(theirs *storepb.AccessKey) bool {
			return theirs.Id == k.Id || theirs.Trust.IsSame(k.Trust)
		})
		if !isShared && k.ImportedFrom != r.other && !k.Inactive && !k.Expired(r.now) {
			r.add(c, protocol.FindingConflict, "only its copy in %s has %s: export the user from there and "+
				"import it into %s, or revoke that", r.self, k.Describe(), r.other)
		}
	}
	if ours.Disabled && !storepb.IsRevoked(c.Revocations) {
		r.add(c, protocol.FindingChange, "is disabled in %s too, because its copy in %s is", r.other, r.self)
	}
	attachments, err := r.view.PairedAttachments(ours)
	for _, a := range pair.Without(attachments, c.Attachments) {
		switch name := a.Attachment.Name; {
		case !a.Denies:
		case ours.Attachment(name, false).ImportedFrom == r.other:
			r.addChange(c, "loses in %s the policy %s, which has a Deny, because %s has detached it", r.self, name, r.other)
		default:
			r.add(c, protocol.FindingConflict, "only its copy in %s has the policy %s, which has a Deny: detach the policy, "+
				"or leave the user out", r.self, name)
		}
	}
	return err
}

func (r *review) checkPolicy(c *storepb.PairChange) error {
	ours, err := r.view.NamedPolicy(c.Policy.Name)
	switch {
	case ours == nil:
		r.count(c)
	case ours.Pairing.GetHome() == r.other:
	case ours.Pairing.GetLocal(), pair.ClaimPolicy(ours, c.Policy, r.self, r.other) == pair.Conflict:
		r.addProblem(c, storepb.PairProblem_NAME_TAKEN, "", r.self)
	case pair.ClaimPolicy(ours, c.Policy, r.self, r.other) == pair.Theirs:
		r.add(c, protocol.FindingChange, "the copy that was imported into %s is replaced by the policy in %s", r.self, r.other)
	}
	return err
}

// checkIssuer finds what changes for an issuer, in a pairing or a rejoin. Issuers never conflict.
func (r *review) checkIssuer(c *storepb.PairChange, isRejoin bool) error {
	theirs := c.Issuer
	ours, errIssuer := r.view.Issuer(theirs.Id)
	all, errAll := r.view.Issuers()
	merge := workload.MergeIssuers
	if isRejoin {
		merge = workload.RestrictIssuer
	}
	switch merged := merge(ours, theirs); {
	case ours == nil:
		r.count(c)
		if isRejoin && !theirs.Removed {
			r.addChange(c, "(%s) only %s has it, so it is kept, with the keys %q", theirs.Name, r.other, theirs.KeySet.KeyIDs())
		}
		if !theirs.Removed && slices.ContainsFunc(all, func(i *storepb.Issuer) bool { return i.Name == theirs.Name }) {
			r.addChange(c, "has the name %s, like an issuer in %s: commands will need their ids", theirs.Name, r.self)
		}
	case ours.Removed != theirs.Removed:
		r.addChange(c, "(%s) is removed in both regions, because one has removed it", ours.Name)
	case workload.LosesKeys(ours, merged):
		r.addChange(c, "(%s) loses the keys that %s has removed", ours.Name, r.other)
	}
	return cmp.Or(errIssuer, errAll)
}

// checkLockOut counts a lock-out that this region lacks.
func (r *review) checkLockOut(c *storepb.PairChange) error {
	ours, err := r.view.LockOut(string(c.Item.Name))
	if !storepb.IsRevoked(ours.GetRevocations()) {
		r.count(c)
	}
	return err
}
