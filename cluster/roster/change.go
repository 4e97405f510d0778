package roster

import (
	"bytes"
	"slices"

	"meridian/store/storepb"
)

// Assign sets a node's desired role to Voter, NonVoter or Leaving on behalf of an operator. It is idempotent. It
// rejects the promotion of an unhealthy node, and a demotion or removal that would leave no healthy quorum.
func (r *Region) Assign(id string, role Role) error {
	if err := r.CheckKnown(id); err != nil {
		return err
	}
	switch n := r.Member(id); {
	case r.Role(id) == Removed && role == Leaving:
		r.EnsureSpec(id).Address = "" // drops it from FormerAddresses
		return nil
	case r.Role(id) == role, r.isLeaving(id) && role == Leaving:
		return nil
	case r.isLeaving(id):
		return Reject("%s was removed, and its id is never used again; on its host: meridian join TOKEN --rejoin", id)
	case role == Voter && !r.staysVoter(n):
		if err := r.checkPromotable(id); err != nil {
			return err
		}
	case role != Voter && r.staysVoter(n):
		if err := checkQuorumWithout(r.filterMembers(r.staysVoter), id); err != nil {
			return err
		}
	}
	spec := r.EnsureSpec(id)
	spec.Role = role
	if role != Voter {
		spec.Replaces = "" // a voter must not be replaced by a node that will not vote
	}
	return nil
}

// checkPromotable returns an error unless the node is a healthy member and the region has fewer than MaxVoters.
func (r *Region) checkPromotable(id string) error {
	switch n := r.Member(id); {
	case n.ID == "":
		return Reject("%s is only being added: promote it once it serves (meridian cluster status)", id)
	case n.Unfit != "":
		return Reject("%s %s, and as a voter would count against the majority: "+
			"promote it once it serves (meridian cluster status)", id, n.Unfit)
	case len(r.filterMembers(func(n Node) bool { return r.staysVoter(n) || r.Role(n.ID) == Voter })) >= MaxVoters:
		return Reject("the region has %d voters, the most there can be: "+
			"first demote one (meridian cluster demote NODE)", MaxVoters)
	}
	return nil
}

// Reached reports whether Raft's configuration matches a node's desired role. It is false for the transitional roles
// Joiner and Leaving.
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

// PickNextLeader returns the target of a leadership transfer: wanted if it is a healthy voter or, if wanted is empty,
// any healthy voter other than the leader.
func (r *Region) PickNextLeader(wanted string) (string, error) {
	if wanted == "" {
		healthy := r.filterMembers(func(n Node) bool { return r.staysVoter(n) && n.Unfit == "" && n.ID != r.Leader })
		if len(healthy) > 0 {
			return healthy[0].ID, nil
		}
		return "", Reject("no voter but %s is up: first start or promote another (meridian cluster status)", r.Leader)
	}
	if err := r.CheckKnown(wanted); err != nil {
		return "", err
	}
	switch n := r.Member(wanted); {
	case r.isLeaving(wanted):
		return "", Reject("%s was removed: name a member, or none", wanted)
	case !r.staysVoter(n):
		return "", Reject("%s is no voter: first meridian cluster promote %[1]s", wanted)
	case n.Unfit != "":
		return "", Reject("%s %s: name another voter, or none", wanted, n.Unfit)
	}
	return wanted, nil
}

// CheckRevocable returns an error if revoking a voter would leave too few responsive voters to commit its removal. A
// revoked node is disconnected immediately, but counts towards the quorum size until it is removed.
func (r *Region) CheckRevocable(id string) error {
	if !r.Member(id).Voter || r.Role(id) == Removed {
		return nil
	}
	up := r.filterMembers(func(n Node) bool { return n.Voter && n.ID != id && !n.Silent })
	if voters := len(r.voters()); len(up) <= voters/2 {
		return Reject("without %s, %d of %d voters would answer, which is no majority: "+
			"first start the others, join more, or meridian cluster demote %[1]s", id, len(up), voters)
	}
	return nil
}

// isRevokedKey reports whether key belongs to a revoked node. Nodes removed by ResetToSingleNode also keep their key,
// but are told apart by still having an address.
func (r *Region) isRevokedKey(key []byte) bool {
	return slices.ContainsFunc(r.Seats, func(s *storepb.Seat) bool {
		return s.Role == Removed && s.Address == "" && bytes.Equal(s.Key, key)
	})
}
