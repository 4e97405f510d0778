package roster

import (
	"cmp"
	"slices"

	"meridian/store/storepb"
)

// Step is one change of Raft's configuration, or a leadership transfer.
type Step string

// The steps.
const (
	Wait     Step = ""
	Add      Step = "add" // as a non-voter
	Promote  Step = "promote"
	Demote   Step = "demote"
	Remove   Step = "remove"
	HandOver Step = "hand over" // a leader never demotes or removes itself
)

// Settled reports whether reconciliation is complete, whatever the members' health: every node has reached its role,
// no join or replacement is in progress, and the region has been formed.
func (r *Region) Settled() bool {
	return !r.Forming() && !slices.ContainsFunc(r.Seats, func(s *storepb.Seat) bool {
		return !r.Reached(s.Id) || s.ArriveByMs != 0 || s.Replaces != ""
	})
}

// Update advances the desired membership to reflect progress. It completes removals and promotions, and clears the
// deadline of a joining node that has caught up. It starts the removal of replaced nodes, and of a joining node that is
// unresponsive past its deadline.
func (r *Region) Update() {
	for _, s := range r.Seats {
		n := r.Member(s.Id)
		switch {
		case s.Role == Leaving && n.ID == "":
			*s = storepb.Seat{Id: s.Id, Role: Removed}
		case s.Role == Joiner && n.Voter:
			s.Role = Voter
		case s.ArriveByMs != 0 && n.ID != "" && n.Unfit == "":
			s.ArriveByMs = 0
		case s.ArriveByMs != 0 && n.Silent && r.Now.UnixMilli() > s.ArriveByMs:
			s.Role = Leaving
			s.Replaces = ""
		}
		// An unresponsive node is removed first, or it would count against the larger quorum. A responsive one serves
		// until its replacement is ready.
		old := s.Replaces
		replacementReady := r.Reached(s.Id) && s.ArriveByMs == 0
		if old != "" && !r.isLeaving(old) && (r.Member(old).Silent || replacementReady) {
			r.EnsureSpec(old).Role = Leaving
		}
		if replacementReady {
			s.Replaces = ""
		}
	}
}

// AwaitingPromotion returns the ids of the nodes that replace a voter and do not vote yet. It leaves out a node whose
// promotion needs an operator. It does not use the members' health.
func (r *Region) AwaitingPromotion() (ids []string) {
	for _, s := range r.Seats {
		if s.Replaces == "" || s.Role != Joiner && s.Role != Voter {
			continue
		}
		if !r.Member(s.Id).Voter && r.whyNotPromoted(s.Id, 1) == "" {
			ids = append(ids, s.Id)
		}
	}
	return ids
}

// Next returns the next reconciliation step and the node that it applies to, or Wait if no step is possible now. For
// HandOver, the node is the next leader. Call Update first. Removals and demotions come before additions, and
// promotions come last.
//
// A voter is demoted before it is removed. A demoted node still responds, and a member that restarts without having
// applied either change needs that response. Also, a node that has the removal in its log knows that the demotion is
// committed.
func (r *Region) Next() (Step, string) {
	for _, n := range r.Members {
		switch {
		case !n.Voter && r.isLeaving(n.ID):
			return Remove, n.ID
		case !n.Voter || r.staysVoter(n) || checkQuorumWithout(r.voters(), n.ID) != nil:
			// The node needs no demotion, or demoting it now would be unsafe.
		case n.ID != r.Leader:
			return Demote, n.ID
		default:
			if next, err := r.PickNextLeader(""); err == nil {
				return HandOver, next
			}
		}
	}
	for _, s := range r.Seats {
		if !r.isLeaving(s.Id) && r.Member(s.Id).ID == "" {
			return Add, s.Id
		}
	}
	return r.nextPromotion()
}

func (r *Region) voters() []Node { return r.filterMembers(func(n Node) bool { return n.Voter }) }

// isReadyToVote reports whether a node is a non-voter that should vote, is healthy, and has caught up. A joining node
// must also have been healthy for a while, so that an unreliable node does not raise the quorum.
func (r *Region) isReadyToVote(n Node) bool {
	s := r.findSpec(n.ID)
	if s == nil || n.Voter {
		return false
	}
	isCatchingUp := s.ArriveByMs != 0
	if isCatchingUp || n.Unfit != "" {
		return false
	}
	switch s.Role {
	case Voter:
		return true
	case Joiner:
		// Two voters and three have the same quorum, so a replacement that makes the count odd adds no risk.
		keepsQuorum := s.Replaces != "" && len(r.voters())%2 == 0
		return n.Steady || r.Forming() || keepsQuorum
	}
	return false
}

// nextPromotion picks a node that is ready to vote and may be promoted now, or returns Wait if there is none.
func (r *Region) nextPromotion() (Step, string) {
	ready := r.filterMembers(r.isReadyToVote)
	for _, n := range ready {
		if r.whyNotPromoted(n.ID, len(ready)) == "" {
			return Promote, n.ID
		}
	}
	return Wait, ""
}

// whyNotPromoted returns why a node must not be promoted yet, or "" if it may be. ready is the number of nodes that are
// ready for promotion. A promotion requested by an operator, or one that replaces a voter, is never delayed.
func (r *Region) whyNotPromoted(id string, ready int) string {
	switch voters := len(r.filterMembers(r.staysVoter)); {
	case r.Role(id) == Voter, r.Member(r.findSpec(id).GetReplaces()).Voter:
	case voters >= MaxVoters:
		return "becomes a voter when another is demoted: the region has the maximum number of voters"
	case voters == 1 && ready < 2:
		return "becomes a voter together with the next node that joins: two voters are less available than one"
	}
	return ""
}

// Pending describes, for the operator, the change that a member is waiting for. It returns "" if there is none.
func (r *Region) Pending(id string) string {
	switch n := r.Member(id); {
	case r.Reached(id), r.staysVoter(n):
		return ""
	case n.Voter:
		if err := checkQuorumWithout(r.voters(), id); err != nil {
			return "remains a voter for now: " + err.Error()
		}
		return "is being demoted to non-voter"
	case r.isLeaving(id):
		return "will be removed once its lease expires"
	}
	joiners := r.filterMembers(func(n Node) bool { return r.Role(n.ID) == Joiner && (n.ID == id || n.Unfit == "") })
	return cmp.Or(r.whyNotPromoted(id, len(joiners)), "becomes a voter once it has kept up for 10 s")
}

// StepActions maps each step of a membership change to its audit action.
var StepActions = map[Step]string{
	Add:      "AddMember",
	Promote:  "PromoteMember",
	Demote:   "DemoteMember",
	Remove:   "RemoveMember",
	HandOver: "HandOver",
}
