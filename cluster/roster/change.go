package roster

import (
	"bytes"
	"slices"

	"meridian/store/storepb"
)

// Assign gives a member the role of Voter, NonVoter or Leaving, as an operator wants it. The same again changes nothing.
func (r *Region) Assign(id string, role Role) error {
	if err := r.Known(id); err != nil {
		return err
	}
	switch n := r.Member(id); {
	case r.Role(id) == Removed && role == Leaving:
		r.Seat(id).Address = "" // it is not Watched any more
		return nil
	case r.Role(id) == role, r.leaves(id) && role == Leaving:
		return nil
	case r.leaves(id):
		return Refuse("%s was removed, and its id is never used again; on its host: meridian join TOKEN --rejoin", id)
	case role == Voter && !r.votes(n):
		if err := r.promotable(id); err != nil {
			return err
		}
	case role != Voter && r.votes(n):
		if err := sound(r.those(r.votes), id); err != nil {
			return err
		}
	}
	seat := r.Seat(id)
	seat.Role = role
	if role != Voter {
		seat.Replaces = "" // a voter does not leave for one that will not vote
	}
	return nil
}

func (r *Region) promotable(id string) error {
	switch n := r.Member(id); {
	case n.ID == "":
		return Refuse("%s is only being added: promote it once it serves (meridian cluster status)", id)
	case n.Unfit != "":
		return Refuse("%s %s, and as a voter would count against the majority: promote it once it serves (meridian cluster status)", id, n.Unfit)
	case len(r.those(func(n Node) bool { return r.votes(n) || r.Role(n.ID) == Voter })) >= MaxVoters:
		return Refuse("the region has %d voters, the most there can be: first demote one (meridian cluster demote NODE)", MaxVoters)
	}
	return nil
}

// Reached reports whether a node is what it is to be.
func (r *Region) Reached(id string) bool {
	switch n := r.Member(id); r.Role(id) {
	case Voter:
		return n.Voter
	case NonVoter:
		return n.ID != "" && !n.Voter
	case Removed:
		return n.ID == ""
	}
	return false
}

// Successor returns the voter that is to lead: the one that is wanted, or if none is, any but the leader.
func (r *Region) Successor(wanted string) (string, error) {
	if wanted == "" {
		if fit := r.those(func(n Node) bool { return r.votes(n) && n.Unfit == "" && n.ID != r.Leader }); len(fit) > 0 {
			return fit[0].ID, nil
		}
		return "", Refuse("no voter but %s is up: first start or promote another (meridian cluster status)", r.Leader)
	}
	if err := r.Known(wanted); err != nil {
		return "", err
	}
	switch n := r.Member(wanted); {
	case r.leaves(wanted):
		return "", Refuse("%s was removed: name a member, or none", wanted)
	case !r.votes(n):
		return "", Refuse("%s is no voter: first meridian cluster promote %[1]s", wanted)
	case n.Unfit != "":
		return "", Refuse("%s %s: name another voter, or none", wanted, n.Unfit)
	}
	return wanted, nil
}

// Revocable refuses to cut a voter off without which the others could not even remove it.
func (r *Region) Revocable(id string) error {
	if !r.Member(id).Voter || r.Role(id) == Removed {
		return nil
	}
	up := r.those(func(n Node) bool { return n.Voter && n.ID != id && !n.Silent })
	if voters := len(r.voters()); len(up) <= voters/2 {
		return Refuse("without %s, %d of %d voters would answer, which is no majority: first start the others, join more, or meridian cluster demote %[1]s", id, len(up), voters)
	}
	return nil
}

// revoked reports whether a key is that of a node which was. Seats that a succession has removed keep an address besides.
func (r *Region) revoked(key []byte) bool {
	return slices.ContainsFunc(r.Seats, func(s *storepb.Seat) bool { return s.Role == Removed && s.Address == "" && bytes.Equal(s.Key, key) })
}
