package lease

import (
	"cmp"
	"slices"
)

// quorumTime returns x, the latest time at which this server is known to have still been the leader of its open term
// (rule 5), or Never if no quorum has confirmed that. ok is false if it no longer leads. quorumTime also sets lastLed
// to now. The caller holds mu, and a term is open.
func (n *Node) quorumTime(now Instant) (x Instant, ok bool) {
	t := n.leader
	n.lastLed = now
	if n.cfg.Raft.Leading() != t.term {
		return Never, false
	}
	return quorumNewest(n.cfg.Raft.Latest().Voters, func(v NodeID) Instant {
		if v == n.cfg.Self {
			return now
		}
		if at, ok := t.echoes[v]; ok {
			return at
		}
		return Never
	}), true
}

// quorumNewest returns the latest time that a majority of the voters has reached.
func quorumNewest(voters []NodeID, at func(NodeID) Instant) Instant {
	return medianTime(voters, at, func(a, b Instant) int { return cmp.Compare(b, a) })
}

// quorumOldest returns the earliest time such that a majority of the voters is at or before it. Every majority includes
// a voter that is at or after this time.
func quorumOldest(voters []NodeID, at func(NodeID) Instant) Instant {
	return medianTime(voters, at, cmp.Compare[Instant])
}

// medianTime sorts the times of all voters in the given order and returns the one at index len/2.
func medianTime(voters []NodeID, at func(NodeID) Instant, order func(a, b Instant) int) Instant {
	if len(voters) == 0 {
		return Never
	}
	var few [8]Instant
	times := few[:0]
	for _, v := range voters {
		times = append(times, at(v))
	}
	slices.SortFunc(times, order)
	return times[len(times)/2]
}
