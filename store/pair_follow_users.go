package store

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"meridian/store/internal/record"
	"meridian/store/pair"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// This file applies the users and named policies in a request of the partner.

// changeUser writes the changes that f makes to a copy of a user. The flags of a paired user then follow from its
// revocations.
func (s *pairSync) changeUser(old *storepb.User, f func(*storepb.User)) {
	u := proto.CloneOf(old)
	f(u)
	s.storeUser(old, u)
}

func (s *pairSync) storeUser(old, u *storepb.User) {
	if u.Pairing.IsPaired() {
		u.Disabled = storepb.IsRevoked(u.Pairing.Revocations)
		for _, k := range u.AccessKeys {
			k.Inactive = storepb.IsRevoked(k.Revocations)
			s.holdAccessKey(old.AccessKey(k.Id), k)
		}
		isRevoked := old != nil && addsUserRevocation(old.Pairing.GetRevocations(), old.AccessKeys, u)
		s.result.Revoked = s.result.Revoked || isRevoked || old.HasGrantBeyond(u.Grants)
	}
	if !proto.Equal(old, u) {
		s.putUser(old, u)
	}
}

// holdAccessKey makes an access key that is new or enabled wait for the end of the transfer. old may be nil.
func (s *pairSync) holdAccessKey(old, k *storepb.AccessKey) {
	startsToServe := !k.Inactive && (old == nil || old.Inactive)
	if startsToServe && s.featureLevel() >= heldAccessKeyLevel {
		k.CatchUp = s.catchUp()
	}
}

// disableUser disables a user as if this region's root had done it. The caller must write u.
func (s *pairSync) disableUser(u *storepb.User) {
	u.Disabled = true
	if u.Pairing.IsPaired() {
		u.Pairing.Revocations = pair.Revoke(u.Pairing.Revocations, s.replicaEnv())
		s.enqueue(userItem(u), outboxChange{revocation: true, userName: u.Name})
	}
}

func (s *pairSync) mergeUserRevocations(c *storepb.PairChange) {
	old := s.findPairedUser(string(c.Item.Name))
	if old == nil {
		return
	}
	s.changeUser(old, func(u *storepb.User) {
		u.Pairing.Revocations = s.mergeFromPartner(u.Pairing.Home, u.Pairing.Revocations, c.Revocations)
		for _, theirs := range c.AccessKeys {
			if k := u.Counterpart(theirs); k != nil {
				k.Revocations = s.mergeFromPartner(u.Pairing.Home, k.Revocations, theirs.Revocations)
				k.Trust = workload.Restrict(k.Trust, theirs.Trust)
			}
		}
		if s.mode == pair.ModeFollow && addsUserRevocation(c.Revocations, c.AccessKeys, u) && !c.Deleted {
			s.enqueue(c.Item, outboxChange{revocation: true, userName: u.Name})
		}
		// An enable must not take effect before the changes of keys that preceded it.
		if old.Disabled && !storepb.IsRevoked(u.Pairing.Revocations) {
			u.Pairing.CatchUp = cmp.Or(s.catchUp(), u.Pairing.CatchUp)
		}
	})
}

// followUser creates or updates a user whose home is the partner. An existing user that cannot be updated exactly is not
// served.
func (s *pairSync) followUser(c *storepb.PairChange) *storepb.PairProblem {
	old := s.findPairedUser(string(c.Item.Name))
	if old != nil && old.Pairing.Home != s.partner() {
		switch pair.ClaimUser(old, c.User, s.regionID(), s.partner()) {
		case pair.Ours:
			return nil
		case pair.Conflict:
			return newProblem(storepb.PairProblem_OTHER_HOME, "")
		case pair.Theirs:
		}
	}
	if old == nil && s.countRegionRecords(record.UserKey("")) >= s.command.UserLimit {
		return newProblem(storepb.PairProblem_NO_ROOM, "users")
	}
	u := s.newUser(c, old)
	var problem *storepb.PairProblem
	if !s.freeName(u) {
		problem = newProblem(storepb.PairProblem_NAME_TAKEN, "")
		if old == nil {
			return problem
		}
		u.Name = old.Name
	}
	problem = cmp.Or(problem, s.takeAttachments(c, u))
	u.Pairing.Unusable = problem != nil || c.Problem != storepb.PairProblem_NONE
	if old == nil || old.Pairing.Unusable || !haveSamePolicies(old, u) {
		u.Pairing.CatchUp = cmp.Or(s.catchUp(), u.Pairing.CatchUp)
	}
	problem = cmp.Or(s.takeAccessKeys(c, old, u), problem)
	s.storeUser(old, u)
	return problem
}

// newUser returns the partner's user without access keys and policies, with the regional fields of old, which may be nil.
func (s *pairSync) newUser(c *storepb.PairChange, old *storepb.User) *storepb.User {
	u := sharedProfile(c.User)
	u.Id = cmp.Or(old.GetId(), string(c.Item.Name))
	u.FirstId = old.GetFirstId()
	u.Transfers = old.GetTransfers()
	u.Detached = old.GetDetached()
	u.Revision = old.GetRevision()
	u.RightsChanged = old.GetRightsChanged()
	u.Pairing = &storepb.Pairing{
		Follows:     true,
		Home:        s.partner(),
		Origin:      c.User.Pairing.Origin,
		Revocations: pair.Merge(old.GetPairing().GetRevocations(), c.Revocations),
		CatchUp:     old.GetPairing().GetCatchUp(),
	}
	return u
}

// freeName reports whether a user of the partner may have its name. Another user of the partner gives the name up,
// because it must have been renamed or deleted, and that change is still to come.
func (s *pairSync) freeName(u *storepb.User) bool {
	holder := s.findUser(u.Name)
	switch {
	case holder == nil || holder.Id == u.Id && holder.Pairing.IsPaired():
		return true
	case holder.Pairing.GetHome() != s.partner() || s.mode != pair.ModeFollow:
		return false
	}
	s.changeUser(holder, func(holder *storepb.User) {
		holder.Name = s.unusedName(holder)
		holder.Pairing.Unusable = true
	})
	s.setProblem(userItem(holder), newProblem(storepb.PairProblem_NAME_TAKEN, ""))
	return true
}

// unusedName returns a name for a user that no other has: normally its id.
func (s *pairSync) unusedName(u *storepb.User) string {
	name := u.Id
	for s.findUser(name) != nil {
		name += "-"
	}
	return name
}

// takeAttachments gives u those of the partner's attachments for which this region has the same policy.
func (s *pairSync) takeAttachments(c *storepb.PairChange, u *storepb.User) (problem *storepb.PairProblem) {
	u.Policies = nil
	for _, theirs := range c.Attachments {
		attached := theirs.Attachment
		if !attached.System {
			pairing := s.findNamedPolicy(attached.Name).GetPairing()
			// During a handover, each region attributes the policy to the other. A returning region does not know the homes.
			isMoving := s.next.Handover != nil && pairing.GetHome() == s.partner() && theirs.Home == s.regionID()
			if !pairing.IsPaired() || pairing.Home != theirs.Home && !isMoving && s.mode != pair.ModeMerge {
				problem = cmp.Or(problem, newProblem(storepb.PairProblem_POLICY_MISSING, attached.Name))
				continue
			}
		}
		u.Policies = append(u.Policies, attached)
	}
	return problem
}

// takeAccessKeys gives u the partner's access keys, as far as this region has their secrets.
func (s *pairSync) takeAccessKeys(c *storepb.PairChange, old, u *storepb.User) (problem *storepb.PairProblem) {
	for _, theirs := range c.AccessKeys {
		k := proto.CloneOf(old.AccessKey(theirs.Id))
		owner := new(storepb.AccessKeyOwner)
		isKnown := k == nil && s.load(record.Region, record.OwnerKey(theirs.Id), owner)
		switch {
		case k != nil:
		case owner.User != "":
			problem = cmp.Or(problem, newProblem(storepb.PairProblem_ACCESS_KEY_TAKEN, theirs.Id))
			continue
		case len(theirs.Wrapped) == 0 || c.User.Id != u.Id: // the secret is bound to the user's id
			problem = newProblem(storepb.PairProblem_LACKS_MATERIAL, theirs.Id)
			continue
		default:
			replaced := old.Counterpart(theirs) // a trust keeps its revocations when it gets another secret
			k = &storepb.AccessKey{
				Id:          theirs.Id,
				Wrapped:     theirs.Wrapped,
				Trust:       replaced.GetTrust(),
				Revocations: replaced.GetRevocations(),
			}
		}
		k.Trust = workload.Restrict(theirs.Trust, k.Trust)
		k.OnlyV3 = theirs.OnlyV3
		k.CreatedMs = theirs.CreatedMs
		k.ExpiresMs = theirs.ExpiresMs
		k.CreatedBy = theirs.CreatedBy
		k.Revocations = pair.Merge(k.Revocations, theirs.Revocations)
		if isKnown && !storepb.IsRevoked(k.Revocations) { // this region has deleted an earlier copy
			k.Revocations = pair.Revoke(k.Revocations, s.replicaEnv())
			s.enqueue(c.Item, outboxChange{revocation: true, userName: u.Name})
		}
		u.AccessKeys = append(u.AccessKeys, k)
	}
	return problem
}

// followPolicy creates or updates a named policy whose home is the partner.
func (s *pairSync) followPolicy(c *storepb.PairChange) *storepb.PairProblem {
	old := s.findNamedPolicy(c.Policy.Name)
	switch {
	case old == nil && s.countRegionRecords(record.NamedPolicyKey("")) >= s.command.PolicyLimit:
		return newProblem(storepb.PairProblem_NO_ROOM, "policies")
	case old == nil, old.Pairing.GetHome() == s.partner():
	case !old.Pairing.IsPaired():
		return newProblem(storepb.PairProblem_NAME_TAKEN, "")
	default:
		switch pair.ClaimPolicy(old, c.Policy, s.regionID(), s.partner()) {
		case pair.Ours:
			return nil
		case pair.Conflict:
			return newProblem(storepb.PairProblem_NAME_TAKEN, "")
		case pair.Theirs:
		}
	}
	s.takePolicy(c, old, s.partner())
	return nil
}

// takePolicy replaces old, which may be nil, by the partner's policy.
func (s *pairSync) takePolicy(c *storepb.PairChange, old *storepb.NamedPolicy, home string) {
	p := proto.CloneOf(c.Policy)
	p.Revision = old.GetRevision()
	p.ImportedRevision = old.GetImportedRevision()
	p.Pairing = &storepb.Pairing{Follows: true, Home: home, Unusable: c.Unusable, CatchUp: old.GetPairing().GetCatchUp()}
	if !haveSameDocument(old, p) {
		p.Pairing.CatchUp = cmp.Or(s.catchUp(), p.Pairing.CatchUp)
	}
	if !proto.Equal(old, p) {
		s.putNamedPolicy(p.Name, p)
	}
}

// detachFromAll detaches a policy that its home has deleted. A user of the partner then waits for its own change. One of
// this region's users is disabled if it may lose a Deny.
func (s *pairSync) detachFromAll(p *storepb.NamedPolicy) {
	for _, old := range s.usersWith(p.Name) {
		s.changeUser(old, func(u *storepb.User) {
			u.Policies = slices.DeleteFunc(u.Policies, func(a *storepb.Attachment) bool { return !a.System && a.Name == p.Name })
			switch {
			case u.Pairing.GetHome() == s.partner():
				u.Pairing.Unusable = true
				s.setProblem(userItem(u), newProblem(storepb.PairProblem_POLICY_MISSING, p.Name))
			case mayDeny(p):
				s.disableUser(u)
			case u.Pairing.IsPaired():
				s.enqueue(userItem(u), outboxChange{userName: u.Name})
			}
		})
	}
}
