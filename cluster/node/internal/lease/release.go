package lease

import (
	"cmp"
	"errors"
	"slices"
	"time"
)

// ErrUnknown means that the term of a write ended before the write was released, so this server cannot acknowledge it.
var ErrUnknown = errors.New("lease: the term of this write has ended")

// waiter is a write that is applied here and not yet released.
type waiter struct {
	index uint64
	done  func(error)
}

// Await calls done(nil) once every other server has applied the write at index or holds no unexpired grant (rule 10).
// From then on, every read that begins under a lease, on any server, shows the write. This is where a write such as
// DisableKey becomes final, and only then may it be acknowledged. A server that does not respond delays that until its
// grants have expired.
//
// term is the term of the write's log entry, and this server must have applied the write. If that term is not the open
// one, or closes first, done gets ErrUnknown and the guarantee does not hold. done is called exactly once, perhaps
// before Await returns, and must not block. Await itself does not wait, and sets no timer: the owner must call Release
// at NextRelease.
func (n *Node) Await(term, index uint64, done func(error)) {
	n.mu.Lock()
	t := n.leader
	if t == nil || t.term != term || n.stopped {
		n.mu.Unlock()
		done(ErrUnknown)
		return
	}
	at, _ := slices.BinarySearchFunc(t.waiting, index, func(w waiter, index uint64) int {
		return cmp.Compare(w.index, index)
	})
	t.waiting = slices.Insert(t.waiting, at, waiter{index, done})
	n.mu.Unlock()
	n.Release()
}

// OnAck records a server's applied index and completes the writes that waited only for it (rule 9). Acks need no term,
// because an applied index is committed and durable. OnAck does nothing unless a term is open.
func (n *Node) OnAck(from NodeID, a Ack) {
	n.mu.Lock()
	if n.leader != nil && from != n.cfg.Self {
		r := n.leader.record(from)
		r.acked = max(r.acked, a.Applied)
	}
	n.mu.Unlock()
	n.Release()
}

// Release completes the waiting writes that may be acknowledged now. The owner calls it when the FSM has advanced, and
// at the time that NextRelease returns.
func (n *Node) Release() {
	n.mu.Lock()
	t := n.leader
	if t == nil || len(t.waiting) == 0 {
		n.mu.Unlock()
		return
	}
	upTo := n.watermark(t, n.cfg.Clock.Boot())
	t.released = max(t.released, upTo)
	ready := 0
	for ready < len(t.waiting) && t.waiting[ready].index <= upTo {
		ready++
	}
	out := t.waiting[:ready]
	t.waiting = t.waiting[ready:]
	n.mu.Unlock()
	for _, w := range out {
		w.done(nil)
	}
}

// watermark returns the highest index that this server and every server that may hold a grant have applied. The caller
// holds mu.
func (n *Node) watermark(t *termState, now Instant) uint64 {
	upTo := n.cfg.Machine.Index()
	n.eachHolder(t, now, func(acked uint64, _ Instant) {
		upTo = min(upTo, acked)
	})
	return upTo
}

// eachHolder calls f for every other server that may hold a grant, whether or not it is in the configuration, with its
// acked index and the latest expiry of its grants.
func (n *Node) eachHolder(t *termState, now Instant, f func(acked uint64, end Instant)) {
	if now >= t.won+n.inheritedLength() {
		clear(t.inherited) // rule 11's assumption has run out
	}
	for id, r := range t.records {
		if end := n.grantsEnd(t, id, now); now < end {
			f(r.acked, end)
		}
	}
}

// grantsEnd returns the time by which all grants of a server have expired, as far as the leader knows.
func (n *Node) grantsEnd(t *termState, id NodeID, now Instant) Instant {
	end := t.record(id).end
	if t.inherited[id] {
		end = max(end, n.inheritedEnd(t, now))
	}
	return end
}

// inheritedLength returns how long after its quorum time a grant of any earlier leader may last (rule 18).
func (n *Node) inheritedLength() time.Duration { return n.cfg.MaxLength + n.cfg.MaxMargin }

// inheritedEnd returns the time by which the grants of all earlier leaders have expired, which is inheritedLength
// after this server won its term (rule 11). It returns an earlier time if the configuration has been stable for that
// long and a quorum has reported that it stopped accepting such grants earlier (rule 12).
func (n *Node) inheritedEnd(t *termState, now Instant) Instant {
	base := t.won
	members, since := n.cfg.Machine.Configuration()
	latest := n.cfg.Raft.Latest()
	if members.Index == latest.Index && now-since >= n.inheritedLength() {
		base = min(base, quorumOldest(latest.Voters, func(v NodeID) Instant {
			if v == n.cfg.Self {
				return t.lastActive
			}
			if r := t.records[v]; r != nil && r.bounded {
				return r.bound
			}
			return t.won
		}))
	}
	return base + n.inheritedLength()
}

// NextRelease returns the next expiry among the grants that block the first waiting write. ok is false if no write
// waits or no grant blocks the first.
func (n *Node) NextRelease() (at Instant, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	t := n.leader
	if t == nil || len(t.waiting) == 0 {
		return 0, false
	}
	first := t.waiting[0].index
	n.eachHolder(t, n.cfg.Clock.Boot(), func(acked uint64, end Instant) {
		if acked < first && (!ok || end < at) {
			at = end
			ok = true
		}
	})
	return at, ok
}
