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

// Role is a node's desired role.
type Role = storepb.Seat_Role

// The roles. A Joiner is promoted automatically once it has kept up, and a Leaving node becomes Removed once it is out
// of Raft's configuration.
const (
	Voter    = storepb.Seat_VOTER
	Joiner   = storepb.Seat_JOINER
	NonVoter = storepb.Seat_NON_VOTER
	Leaving  = storepb.Seat_LEAVING
	Removed  = storepb.Seat_REMOVED
)

// Node is a member of the applied Raft configuration, with its current health.
type Node struct {
	ID, Address string
	Voter       bool
	Silent      bool   // the node is unresponsive
	Unfit       string // why the node is unhealthy, such as "is sealed"; empty if it is healthy
	Steady      bool   // the node has been healthy for long enough to be promoted
	// Lost lists the running members to which the node has lost its link. Both ends of a link list each other.
	Lost []string
}

// Region is the input of the membership rules: the desired membership, the actual members, the leader and the time.
type Region struct {
	*storepb.Roster
	Members []Node
	Leader  string
	Now     time.Time
}

// RejectedError is a rejected membership change. Its text is one line that gives the reason and the remedy.
type RejectedError struct {
	Text    string
	Unknown bool // the request names a node that does not exist
}

func (r *RejectedError) Error() string { return r.Text }

// Reject returns a RejectedError with a formatted text.
func Reject(format string, args ...any) error {
	return &RejectedError{Text: fmt.Sprintf(format, args...)}
}

// Member returns the member with the given id, or the zero Node if there is none.
func (r *Region) Member(id string) Node {
	if i := slices.IndexFunc(r.Members, func(n Node) bool { return n.ID == id }); i >= 0 {
		return r.Members[i]
	}
	return Node{}
}

func (r *Region) findSpec(id string) *storepb.Seat {
	if i := slices.IndexFunc(r.Seats, func(s *storepb.Seat) bool { return s.Id == id }); i >= 0 {
		return r.Seats[i]
	}
	return nil
}

// EnsureSpec returns a node's spec for modification, and adds one with the role Voter if there is none. A bootstrap
// voter has no spec until something about it changes.
func (r *Region) EnsureSpec(id string) *storepb.Seat {
	if r.findSpec(id) == nil {
		r.Seats = append(r.Seats, &storepb.Seat{Id: id})
	}
	return r.findSpec(id)
}

// Role returns a node's desired role. It returns Voter for any id without a spec, even if no such node exists.
func (r *Region) Role(id string) Role { return r.findSpec(id).GetRole() }

// isLeaving reports whether a node is being removed or has been removed.
func (r *Region) isLeaving(id string) bool { return r.Role(id) == Leaving || r.Role(id) == Removed }

// staysVoter reports whether a member is a voter and is meant to remain one.
func (r *Region) staysVoter(n Node) bool {
	return n.Voter && (r.Role(n.ID) == Voter || r.Role(n.ID) == Joiner)
}

// isIDTaken reports whether a current or former node has the id.
func (r *Region) isIDTaken(id string) bool { return r.Member(id).ID != "" || r.findSpec(id) != nil }

// CheckKnown returns an error unless a current or former node has the id.
func (r *Region) CheckKnown(id string) error {
	if r.isIDTaken(id) {
		return nil
	}
	var ids []string
	for _, n := range r.Members {
		ids = append(ids, n.ID)
	}
	text := fmt.Sprintf("the region has no node %q; its members are %s", id, strings.Join(ids, ", "))
	return &RejectedError{Unknown: true, Text: text}
}

// filterMembers returns the members that match, in a new slice.
func (r *Region) filterMembers(matches func(Node) bool) []Node {
	return slices.DeleteFunc(slices.Clone(r.Members), func(n Node) bool { return !matches(n) })
}

// checkQuorumWithout returns an error unless a majority of the voters that remain without the given node is healthy and
// can elect a leader. It modifies voters.
func checkQuorumWithout(voters []Node, without string) error {
	voters = slices.DeleteFunc(voters, func(n Node) bool { return n.ID == without })
	if len(voters) == 0 {
		return Reject("%s is the last voter, and a region needs at least one: first join another node (meridian "+
			"cluster token) and promote it", without)
	}
	var problems, ids []string
	for _, n := range voters {
		if n.Unfit != "" {
			problems = append(problems, n.ID+" "+n.Unfit)
			ids = append(ids, n.ID)
		}
	}
	up := len(voters) - len(ids)
	need := len(voters)/2 + 1
	if up < need {
		return Reject("without %s, only %d of %d voters would be up, and a quorum is %d: %s. First bring %s back, or "+
			"remove it: meridian cluster remove %[6]s",
			without, up, len(voters), need, strings.Join(problems, ", "), ids[0])
	}
	return checkLinks(slices.DeleteFunc(voters, func(n Node) bool { return n.Unfit != "" }), need, without)
}

// checkLinks returns an error unless one of the voters reaches a quorum of them, itself included. There must be at least
// a quorum of voters.
func checkLinks(voters []Node, quorum int, without string) error {
	var from, to string
	for _, candidate := range voters {
		reached := 0
		for _, n := range voters {
			if slices.Contains(candidate.Lost, n.ID) {
				from = candidate.ID
				to = n.ID
			} else {
				reached++
			}
		}
		if reached >= quorum {
			return nil
		}
	}
	return Reject("without %s, no voter would reach a quorum, because %s has lost its link to %s: first repair that "+
		"link (see meridian status)", without, from, to)
}
