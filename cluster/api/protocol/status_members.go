package protocol

import "fmt"

// Peer is a node of a configuration.
type Peer struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
}

// DuplicateNode is a process that has greeted as a member, but is not the one at the member's address.
type DuplicateNode struct {
	ID      string `json:"id"`
	Address string `json:"address"`           // that it has named
	Known   string `json:"known_address"`     // that the region has
	Copy    bool   `json:"copy"`              // another process answers there; else none does
	Foreign bool   `json:"foreign,omitempty"` // it has the data of another region
}

// String says what is wrong, and what to do.
func (s DuplicateNode) String() string {
	if s.Copy {
		return fmt.Sprintf("%s was running when a copy of it was started as %s, which was turned away. Keep one of the two stopped for good", s.ID, s.Address)
	}
	if s.Foreign {
		return fmt.Sprintf("%s at %s belongs to another region of the same name, with other data, as after a restore or a recover. Stop the nodes of the one that is not to serve", s.ID, s.Address)
	}
	return fmt.Sprintf("%s announces %s, but is reached neither there nor at %s, where it was. Check its listen.cluster.advertise, and the firewall before that port",
		s.ID, s.Address, s.Known)
}

// LogPosition names an entry of the log.
type LogPosition struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

// Before is the order of logs in an election, by their last entries.
func (p LogPosition) Before(q LogPosition) bool {
	return p.Term < q.Term || p.Term == q.Term && p.Index < q.Index
}

// Contradicts reports whether no log can have both entries: terms never fall along a log.
func (p LogPosition) Contradicts(q LogPosition) bool {
	return p.Index <= q.Index && p.Term > q.Term || p.Index >= q.Index && p.Term < q.Term
}
