package roster

import (
	"bytes"
	"slices"

	"meridian/store/storepb"
)

// Assign sets a node's desired role to Voter, NonVoter or Leaving on behalf of an operator. It is idempotent. It
// rejects an unknown node, any role but Leaving for a node that is leaving or removed, the promotion of an unhealthy
// node or beyond MaxVoters, and a demotion or removal that would leave no healthy quorum. Assigning Leaving to a
// removed node drops its address from FormerAddresses.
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
		return Reject("%s was removed, and its id cannot be reused; on its host, run: meridian join TOKEN --rejoin", id)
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
		return Reject("%s is still being added: promote it once it is serving (see meridian cluster status)", id)
	case n.Unfit != "":
		return Reject("%s %s, and as a voter it would count against the quorum: promote it once it is serving (see "+
			"meridian cluster status)", id, n.Unfit)
	case len(r.filterMembers(func(n Node) bool { return r.staysVoter(n) || r.Role(n.ID) == Voter })) >= MaxVoters:
		return Reject("the region already has the maximum of %d voters: demote one first (meridian cluster demote NODE)", MaxVoters)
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

// PickNextLeader returns the target of a leadership transfer: wanted if it is a healthy voter, even if it is already
// the leader. If wanted is empty, it picks a healthy voter other than the leader, with the fewest lost links. A voter
// that is about to be demoted or removed never qualifies.
func (r *Region) PickNextLeader(wanted string) (string, error) {
	if wanted == "" {
		healthy := r.filterMembers(func(n Node) bool { return r.staysVoter(n) && n.Unfit == "" && n.ID != r.Leader })
		if len(healthy) > 0 {
			return slices.MinFunc(healthy, func(a, b Node) int { return len(a.Lost) - len(b.Lost) }).ID, nil
		}
		return "", Reject("%s is the only voter that is up: start or promote another first (see meridian cluster status)", r.Leader)
	}
	if err := r.CheckKnown(wanted); err != nil {
		return "", err
	}
	switch n := r.Member(wanted); {
	case r.isLeaving(wanted):
		return "", Reject("%s was removed: name a member, or omit the name", wanted)
	case !r.staysVoter(n):
		return "", Reject("%s is not a voter: first run meridian cluster promote %[1]s", wanted)
	case n.Unfit != "":
		return "", Reject("%s %s: name another voter, or omit the name", wanted, n.Unfit)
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
	voters := len(r.voters())
	if len(up) <= voters/2 {
		return Reject("without %s, only %d of %d voters would respond, which is not a quorum: first start the other "+
			"voters, join more nodes, or run meridian cluster demote %[1]s", id, len(up), voters)
	}
	return checkLinks(up, voters/2+1, id)
}

// isRevokedKey reports whether key belongs to a revoked node. Nodes removed by ResetToSingleNode also keep their key,
// but are told apart by still having an address.
func (r *Region) isRevokedKey(key []byte) bool {
	return slices.ContainsFunc(r.Seats, func(s *storepb.Seat) bool {
		return s.Role == Removed && s.Address == "" && bytes.Equal(s.Key, key)
	})
}
