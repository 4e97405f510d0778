package cluster

import (
	"sync"

	"github.com/hashicorp/raft"

	"meridian/cluster/internal/lease"
	"meridian/store/storepb"
)

// diskReports is what a leader knows about the other nodes' disks: each says with
// its renewals whether its own is nearly full. A region takes writes as long as a
// majority has space for them; beyond that it would lose the majority itself, and
// with it what must still go through, DisableKey for one.
type diskReports struct {
	mu   sync.Mutex
	last map[string]diskReport
}

type diskReport struct {
	low bool
	at  lease.Instant
}

func (r *diskReports) record(id string, low bool, at lease.Instant) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil {
		r.last = make(map[string]diskReport)
	}
	r.last[id] = diskReport{low, at}
}

// withSpace tells which of some nodes have space, and one that has none, if any. A
// node that was not heard for as long as a lease, counted from a moment since which
// it had reason to speak, is neither. One that had no space has none until it says
// otherwise.
func (r *diskReports) withSpace(nodes []raft.Server, since, now, silence lease.Instant) (free []raft.Server, full string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, node := range nodes {
		report := r.last[string(node.ID)]
		switch {
		case report.low:
			full = string(node.ID)
		case now-max(report.at, since) <= silence:
			free = append(free, node)
		}
	}
	return free, full
}

// votersWithSpace is withSpace for the other voters of an open term.
func (w *writer) votersWithSpace(t *openTerm) (free []raft.Server, full string) {
	n := w.node
	return w.disks.withSpace(n.raft.otherVoters(), t.opened, n.cfg.BootTime(), n.cfg.Timing.Lease)
}

// blockingDisk returns the node whose disk is why this leader takes no writes,
// empty while it does.
func (w *writer) blockingDisk(t *openTerm) string {
	n := w.node
	if n.disk.Low() {
		return n.cfg.NodeID
	}
	free, full := w.votersWithSpace(t)
	if full == "" || MajorityHasSpace(len(n.raft.otherVoters())+1, len(free)+1) {
		return ""
	}
	return full
}

// CheckSpace returns a *DiskFullError if this node should not even record an attempt at a command. low says that the
// node's disk is below its low-water mark. A leader then rejects most writes. A follower passes them on while it has
// half of that space, because the region may still take them.
func (n *Node) CheckSpace(c *storepb.Command) (low bool, err error) {
	low = n.disk.Low()
	left, least := n.disk.Room()
	switch id := n.cfg.NodeID; {
	case !low || allowedOnLowDisk(c):
		return low, nil
	case n.leadership.term() != nil:
		return low, &DiskFullError{Leader: id, Node: id}
	case left < least/2:
		return low, &DiskFullError{Node: id}
	}
	return low, nil
}

// MajorityHasSpace is the rule by which a leader that has space itself takes writes
// while some disk is nearly full: so many of the voters, itself included, have
// space and are heard.
func MajorityHasSpace(voters, withSpace int) bool { return withSpace > voters/2 }

// leaveFullDisk hands leadership to a node whose disk has space, when this one's
// stays low and a majority has space without it.
func (w *writer) leaveFullDisk(t *openTerm) {
	n := w.node
	free, _ := w.votersWithSpace(t)
	if !n.disk.StaysLow() || len(free) <= (len(n.raft.otherVoters())+1)/2 {
		return
	}
	n.raft.giveLeadership(t.ctx, free[0], "the disk of this leader stays nearly full")
}
