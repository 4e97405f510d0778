package store

import (
	"bytes"
	"cmp"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/pair"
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
	case storepb.PairProblem_LACKS_MATERIAL, storepb.PairProblem_WOULD_BE_ERASED:
		return true
	case storepb.PairProblem_TOO_LARGE, storepb.PairProblem_OTHER_KEY, storepb.PairProblem_CLOCK_AHEAD:
		if item.Kind != storepb.PairItem_KEY {
			return false
		}
		id := crypto.KeyID(item.Name)
		return s.findLiveKey(id) == nil && !s.isKeyDeleted(id)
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
