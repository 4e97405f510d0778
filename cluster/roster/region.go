package roster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"meridian/store/storepb"
)

// Limits of a region.
const (
	MaxVoters  = 9
	MaxMembers = 32
)

// Role is what a node is to be.
type Role = storepb.Seat_Role

// The roles.
const (
	Voter    = storepb.Seat_VOTER
	Joiner   = storepb.Seat_JOINER
	NonVoter = storepb.Seat_NON_VOTER
	Leaving  = storepb.Seat_LEAVING
	Removed  = storepb.Seat_REMOVED
)

// Node is a member of the applied configuration, as it answers.
type Node struct {
	ID, Address string
	Voter       bool
	Silent      bool   // it does not answer
	Unfit       string // why nobody can count on it now, such as "is sealed"; empty: it keeps up
	Steady      bool   // it has for long enough to vote
}

// Region is what the rules go by.
type Region struct {
	*storepb.Roster
	Members []Node
	Leader  string
	Now     time.Time
}

// Refusal says in one line why something is not done, and what to do.
type Refusal struct {
	Text    string
	Unknown bool // it names a node that there is not
}

func (r *Refusal) Error() string { return r.Text }

// Refuse makes a Refusal.
func Refuse(format string, args ...any) error { return &Refusal{Text: fmt.Sprintf(format, args...)} }

// Member returns a member, the zero one for another node.
func (r *Region) Member(id string) Node {
	if i := slices.IndexFunc(r.Members, func(n Node) bool { return n.ID == id }); i >= 0 {
		return r.Members[i]
	}
	return Node{}
}

func (r *Region) findSeat(id string) *storepb.Seat {
	if i := slices.IndexFunc(r.Seats, func(s *storepb.Seat) bool { return s.Id == id }); i >= 0 {
		return r.Seats[i]
	}
	return nil
}

// Seat returns the seat of a node, to be changed. A voter that formed the region gets one now.
func (r *Region) Seat(id string) *storepb.Seat {
	if r.findSeat(id) == nil {
		r.Seats = append(r.Seats, &storepb.Seat{Id: id})
	}
	return r.findSeat(id)
}

// Role returns what a member is to be.
func (r *Region) Role(id string) Role { return r.findSeat(id).GetRole() }

// leaves reports whether a node is on its way out, or out.
func (r *Region) leaves(id string) bool { return r.Role(id) == Leaving || r.Role(id) == Removed }

// votes reports whether a member is a voter, and to stay one.
func (r *Region) votes(n Node) bool {
	return n.Voter && (r.Role(n.ID) == Voter || r.Role(n.ID) == Joiner)
}

// taken reports whether an id is or was a node's.
func (r *Region) taken(id string) bool { return r.Member(id).ID != "" || r.findSeat(id) != nil }

// Known refuses an id that never was a node's.
func (r *Region) Known(id string) error {
	if r.taken(id) {
		return nil
	}
	var ids []string
	for _, n := range r.Members {
		ids = append(ids, n.ID)
	}
	return &Refusal{Unknown: true, Text: fmt.Sprintf("the region has no node %q; its members are %s", id, strings.Join(ids, ", "))}
}

// those returns the members of a kind.
func (r *Region) those(are func(Node) bool) []Node {
	return slices.DeleteFunc(slices.Clone(r.Members), func(n Node) bool { return !are(n) })
}

// sound refuses unless a majority keeps up of the voters that are left without a node.
func sound(voters []Node, without string) error {
	voters = slices.DeleteFunc(voters, func(n Node) bool { return n.ID == without })
	if len(voters) == 0 {
		return Refuse("%s is the last voter, and a region needs one: first join another node and promote it (meridian cluster token)", without)
	}
	var troubles, ids []string
	for _, n := range voters {
		if n.Unfit != "" {
			troubles = append(troubles, n.ID+" "+n.Unfit)
			ids = append(ids, n.ID)
		}
	}
	if up, need := len(voters)-len(ids), len(voters)/2+1; up < need {
		return Refuse("without %s, %d of %d voters would be up, and a majority is %d: %s. First bring %s back, or remove it: meridian cluster remove %[6]s",
			without, up, len(voters), need, strings.Join(troubles, ", "), ids[0])
	}
	return nil
}
