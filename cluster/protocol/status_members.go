package protocol

import "fmt"

// Peer is a server in the Raft configuration.
type Peer struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
}

// LinkState says whether one member can connect to another.
type LinkState string

// The states of a link.
const (
	LinkUp   LinkState = "up"
	LinkLost LinkState = "lost" // the last ping failed, perhaps because the other member is down
	// LinkUnstable means that the link is up, but has failed recently and has cost the node its leadership.
	LinkUnstable LinkState = "unstable"
)

// DuplicateNode is a process that claimed a member's id in the start-up handshake, but is not the process at that
// member's address.
type DuplicateNode struct {
	ID      string `json:"id"`
	Address string `json:"address"`           // the address that the process announced
	Known   string `json:"known_address"`     // the address that the region has for the member
	Copy    bool   `json:"copy"`              // another process responds at Known
	Foreign bool   `json:"foreign,omitempty"` // the process has the data of another region
}

// String describes the problem and its remedy for an operator.
func (s DuplicateNode) String() string {
	if s.Copy {
		return fmt.Sprintf("%s was already running when a copy of it started as %s, and the copy was rejected. Stop "+
			"one of the two permanently", s.ID, s.Address)
	}
	if s.Foreign {
		return fmt.Sprintf("%s at %s belongs to another region with the same name but different data, which can happen "+
			"after a restore or recovery. Stop the nodes of the region that should not serve requests", s.ID, s.Address)
	}
	return fmt.Sprintf("%s advertises %s, but is unreachable both there and at its previous address %s. Check its "+
		"listen.cluster.advertise and the firewall for that port", s.ID, s.Address, s.Known)
}

// LogPosition identifies an entry of the Raft log.
type LogPosition struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

// Before reports whether a log that ends at p is less up to date than a log that ends at q, by Raft's election rule.
func (p LogPosition) Before(q LogPosition) bool {
	return p.Term < q.Term || p.Term == q.Term && p.Index < q.Index
}

// Contradicts reports whether p and q cannot be entries of the same log, given that terms never decrease along a log.
func (p LogPosition) Contradicts(q LogPosition) bool {
	return p.Index <= q.Index && p.Term > q.Term || p.Index >= q.Index && p.Term < q.Term
}
