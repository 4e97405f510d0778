package store

import (
	"slices"

	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// setMembership replaces the desired membership with its next revision; any other revision is a conflict. From
// GuardLevel on, a removed member must stay removed. The proposing node validates all other transitions, because they
// depend on which members are reachable at the time.
func (a *applier) setMembership(c *storepb.SetRoster) (*storepb.Result, error) {
	old := new(storepb.Roster)
	a.load(record.Region, record.Membership, old)
	if c.Roster.GetRevision() != old.Revision+1 {
		return nil, reject(storepb.Code_OVERTAKEN)
	}
	if a.featureLevel() >= GuardLevel {
		for _, member := range old.Seats {
			if isMemberRemoved(old, member.Id) && !isMemberRemoved(c.Roster, member.Id) {
				return nil, rejectInvalid("node %q was removed", member.Id)
			}
		}
	}
	a.caches.membership.invalidate(struct{}{}, a.index)
	a.put(record.Region, record.Membership, c.Roster)
	return &storepb.Result{Code: storepb.Code_OK}, nil
}

func isMemberRemoved(r *storepb.Roster, id string) bool {
	return findMemberSpec(r, id).GetRole() == storepb.Seat_REMOVED
}

// findMemberSpec returns a node's entry in the desired membership, or nil.
func findMemberSpec(r *storepb.Roster, id string) *storepb.Seat {
	if i := slices.IndexFunc(r.GetSeats(), func(s *storepb.Seat) bool { return s.Id == id }); i >= 0 {
		return r.Seats[i]
	}
	return nil
}

// revokeNode marks a node as removed, even one that was never a member, and invalidates all join tokens and
// the join secret, which the node may know. Unlike
// SetRoster it takes no expected revision, because the holder of a stolen certificate could otherwise cause conflicts
// forever. The entry keeps the hash of the node's public key, so that the key cannot be used to join again.
func (a *applier) revokeNode(c *storepb.RevokeNode) (*storepb.Result, error) {
	if c.Id == "" || len(c.Id) > maxNameBytes {
		return nil, rejectInvalid("node id of %d bytes", len(c.Id))
	}
	r := new(storepb.Roster)
	a.load(record.Region, record.Membership, r)
	revoked := &storepb.Seat{Id: c.Id, Role: storepb.Seat_REMOVED, Key: findMemberSpec(r, c.Id).GetKey()}
	r.Seats = append(slices.DeleteFunc(r.Seats, func(s *storepb.Seat) bool { return s.Id == c.Id }), revoked)
	r.Revision++
	r.Tokens = nil
	r.JoinSecret = nil
	return a.setMembership(&storepb.SetRoster{Roster: r})
}

// DesiredMembership returns the region's desired membership, which is empty until it is first set. The result is shared
// between readers and must not be modified.
func (v *View) DesiredMembership() (*storepb.Roster, error) {
	return readCached(v, v.caches.membership, struct{}{}, func() (*storepb.Roster, error) {
		r := new(storepb.Roster)
		_, err := v.loadRecord(record.Region, record.Membership, r)
		return r, err
	})
}

// MembershipChangeIndex returns the index of the last entry that changed the desired membership since the state file
// was opened or restored, or 0 if none has. It blocks while a write or a restore is in progress.
func (s *Store) MembershipChangeIndex() uint64 {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	return s.caches.membership.lastInvalidation(struct{}{})
}
