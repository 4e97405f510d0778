package roster

import (
	"cmp"
	"slices"

	"meridian/store/storepb"
)

// Step is a change of Raft's configuration, or of who leads.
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

// Settled reports whether there is nothing to do, whoever answers.
func (r *Region) Settled() bool {
	return !slices.ContainsFunc(r.Seats, func(s *storepb.Seat) bool { return !r.Reached(s.Id) || s.ArriveByMs != 0 || s.Replaces != "" })
}

// Update notes in the roster what has come about.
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
		// A dead node goes first, or it would count against a larger majority. One that answers serves until it is replaced.
		if old := s.Replaces; old != "" && (r.leaves(old) || r.Member(old).Silent || r.Reached(s.Id) && s.ArriveByMs == 0) {
			s.Replaces = ""
			if !r.leaves(old) {
				r.Seat(old).Role = Leaving
			}
		}
	}
}

// Next returns the next step and its node, for a roster that is up to date.
//
// A voter is demoted before it is removed. It still answers then, for a member that restarts and has applied neither change; and who
// has the second in its log knows that the first is committed.
func (r *Region) Next() (Step, string) {
	for _, n := range r.Members {
		switch {
		case !n.Voter && r.leaves(n.ID):
			return Remove, n.ID
		case !n.Voter || r.votes(n) || sound(r.voters(), n.ID) != nil:
		case n.ID != r.Leader:
			return Demote, n.ID
		default:
			if next, err := r.Successor(""); err == nil {
				return HandOver, next
			}
		}
	}
	for _, s := range r.Seats {
		if !r.leaves(s.Id) && r.Member(s.Id).ID == "" {
			return Add, s.Id
		}
	}
	return r.nextPromotion()
}

func (r *Region) voters() []Node { return r.those(func(n Node) bool { return n.Voter }) }

func (r *Region) nextPromotion() (Step, string) {
	ready := r.those(func(n Node) bool {
		s := r.findSeat(n.ID)
		return !n.Voter && n.Unfit == "" && s != nil && s.ArriveByMs == 0 && (s.Role == Voter || s.Role == Joiner && n.Steady)
	})
	for _, n := range ready {
		if r.whyNotPromoted(n.ID, len(ready)) == "" {
			return Promote, n.ID
		}
	}
	return Wait, ""
}

// whyNotPromoted is what a node waits for that is one of so many which are ready to vote.
func (r *Region) whyNotPromoted(id string, ready int) string {
	switch voters := len(r.those(r.votes)); {
	case r.Role(id) == Voter, r.Member(r.findSeat(id).GetReplaces()).Voter:
	case voters >= MaxVoters:
		return "becomes a voter when another is demoted: the region has the most there can be"
	case voters == 1 && ready < 2:
		return "becomes a voter together with the next node that joins: two voters are worse than one"
	}
	return ""
}

// Pending says what a member waits for, if anything.
func (r *Region) Pending(id string) string {
	switch n := r.Member(id); {
	case r.Reached(id), r.votes(n):
		return ""
	case n.Voter:
		if err := sound(r.voters(), id); err != nil {
			return "keeps its vote for now: " + err.Error()
		}
		return "gives up its vote"
	case r.leaves(id):
		return "is removed once its lease has ended"
	}
	joiners := r.those(func(n Node) bool { return r.Role(n.ID) == Joiner && (n.ID == id || n.Unfit == "") })
	return cmp.Or(r.whyNotPromoted(id, len(joiners)), "becomes a voter once it has kept up for 10 s")
}
