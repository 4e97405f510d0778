package lease

import "time"

const (
	// lateWeight is how many times more a server's late time counts than its time on schedule.
	lateWeight = 3
	// trialLeases is the length of a trial, in leases. It exceeds lateWeight, so that one stall suspends no server.
	trialLeases = 4
)

// pace tracks whether a distant server keeps up with the leader (rule 16).
//
// Callers that wait for a slow server write no more, so it catches up after each write, and could keep its lease while
// it delays them all. It therefore builds up a debt while it is late, and repays it while it is on schedule. A server
// whose debt reaches the limit is suspended until it has repaid all of it: a trial, during which no write waits for it.
type pace struct {
	marks     []mark // oldest first; only the first can be due
	debt      time.Duration
	suspended bool
}

// mark is the leader's applied index at one of the server's renewals.
type mark struct {
	at    Instant
	index uint64
}

// advance adds a mark. It returns the newest mark that is at least maxLag old, or else the oldest, and the time since
// the previous mark.
func (p *pace) advance(latest mark, maxLag time.Duration) (due mark, elapsed time.Duration) {
	if len(p.marks) > 0 {
		elapsed = latest.at - p.marks[len(p.marks)-1].at
	}
	p.marks = append(p.marks, latest)
	for len(p.marks) > 1 && latest.at-p.marks[1].at >= maxLag {
		p.marks = p.marks[1:]
	}
	return p.marks[0], elapsed
}

// isTooSlow reports whether rule 16 denies a grant to a server that has applied this index. It must be called once for
// each renewal, before r.fsmAtPrevious is updated. The caller holds mu.
func (n *Node) isTooSlow(id NodeID, r *followerRecord, applied uint64, now Instant) bool {
	index := n.cfg.Machine.Index()
	mayHoldGrant := now < r.end
	isBehind := applied < r.fsmAtPrevious
	if !isBehind || mayHoldGrant && applied >= r.graceIndex {
		r.graceEnd = now + n.cfg.Grace
		r.graceIndex = index
	}
	isExcused := !isBehind || now < r.graceEnd && n.cfg.CommitsAreSlow()
	travelTime := n.cfg.TravelTime(id)
	if travelTime == 0 {
		r.pace = pace{} // An overloaded near server can look distant for a while.
		return !isExcused
	}

	p := &r.pace
	maxLag := n.cfg.Renewal + travelTime
	due, elapsed := p.advance(mark{now, index}, maxLag)
	elapsed = min(elapsed, n.cfg.Renewal) // Nothing is known of the time in which no renewal arrived.
	isOnSchedule := applied >= due.index
	limit := trialLeases * n.cfg.Length
	switch {
	case isOnSchedule:
		p.debt = max(p.debt-elapsed, 0)
	case (mayHoldGrant || p.suspended) && !n.cfg.CommitsAreSlow():
		p.debt = min(p.debt+lateWeight*elapsed, limit)
	}
	p.suspended = p.debt == limit || p.suspended && p.debt > 0
	return p.suspended || !isOnSchedule && !isExcused
}
