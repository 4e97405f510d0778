package lease

import "errors"

// Leave is the last step of a clean stop, after leadership has been transferred. From now on this server serves no
// reads, and writes that still wait on it fail with ErrUnknown. The owner may send the result to the leader once, so
// that no write waits for this server (rule 13).
func (n *Node) Leave() Left {
	n.mu.Lock()
	n.stopped = true
	n.dropGrants()
	l := Left{Term: n.cfg.Raft.Term(), Name: Name{n.cfg.Start, n.seq}}
	t := n.leader
	n.leader = nil
	n.mu.Unlock()
	t.failWaiters()
	return l
}

// OnLeft handles the message of a server that has stopped and dropped its grants, so that writes no longer wait for
// those grants (rule 13). It may complete waiting writes.
func (n *Node) OnLeft(from NodeID, l Left) {
	n.mu.Lock()
	if from != n.cfg.Self {
		t := n.leader
		if t != nil {
			t.recordLeft(from, l)
		}
		// A leader that stops transfers leadership first, so the message can arrive while the new leader is still
		// opening its term. Keep it for OpenTerm.
		if t == nil || t.term < l.Term {
			n.earlyLeft[from] = l
		}
	}
	n.mu.Unlock()
	n.Release()
}

// recordLeft records that a server holds no grant of this term, unless the server has renewed since it sent l. It
// forgets the server's grants from earlier leaders only if l was sent in this term.
func (t *termState) recordLeft(from NodeID, l Left) {
	if l.Term == t.term {
		delete(t.inherited, from)
	}
	if r := t.record(from); !l.Name.before(r.newest) {
		r.newest = l.Name
		r.end = Never
	}
}

// ErrOwnRemoval means that a leader must transfer leadership before it is removed or demoted.
var ErrOwnRemoval = errors.New("lease: a leader cannot remove itself")

// MarkLeaving is the first step of removing a server: it gets no more grants for the rest of the term, whatever becomes
// of the removal (rule 15). The grants that it already holds stay valid; see Removable. MarkLeaving returns
// ErrOwnRemoval or ErrNotLeader if it marks nothing.
func (n *Node) MarkLeaving(id NodeID) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if id == n.cfg.Self {
		return ErrOwnRemoval
	}
	if n.leader == nil || n.cfg.Raft.Leading() != n.leader.term {
		return ErrNotLeader
	}
	n.leader.leaving[id] = true
	return nil
}

// Removable reports whether the removal of a server may be proposed: it is marked as leaving and can hold no grant from
// this leader or an earlier one (rule 15).
func (n *Node) Removable(id NodeID) (bool, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	t := n.leader
	if t == nil || n.cfg.Raft.Leading() != t.term {
		return false, ErrNotLeader
	}
	if id == n.cfg.Self || !t.leaving[id] {
		return false, nil
	}
	now := n.cfg.Clock.Boot()
	return now >= n.grantsEnd(t, id, now), nil
}
