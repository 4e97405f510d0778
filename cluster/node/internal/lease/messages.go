package lease

import "time"

// NodeID names a server of the region, as Raft does.
type NodeID string

// Name identifies and orders the renewals of one server (rule 2). Start counts the server's process starts on its
// current data, and Seq the renewals of that process.
type Name struct{ Start, Seq uint64 }

// before reports whether n is older than m.
func (n Name) before(m Name) bool {
	return n.Start < m.Start || n.Start == m.Start && n.Seq < m.Seq
}

// Echo hands the leader's own clock back to it: the newest Sent that the
// server took in Term.
type Echo struct {
	Term uint64
	Sent Instant
}

// Renew asks the leader for a grant.
type Renew struct {
	Term    uint64 // Raft term of the sender, read before the other fields
	Name    Name
	Applied uint64 // FSM index of the sender, durable
	Echo    Echo   // zero: none
	// Age is the time since the sender last accepted a grant of a term below Term, acted as leader, or started.
	Age time.Duration
}

// Grant is the leader's response to a renewal.
type Grant struct {
	Term    uint64
	Sent    Instant       // the leader's clock when it handled the renewal; echoed by the holder
	Name    Name          // of the renewal
	MinView uint64        // c: the lowest index of a view that may be served
	Length  time.Duration // L, counted from the sending of the renewal; 0: only to be echoed
}

// Ack reports to the leader that everything up to Applied is durable and visible.
type Ack struct{ Applied uint64 }

// Left reports to the leader that the sender has permanently dropped its grants.
type Left struct {
	Term uint64
	Name Name
}
