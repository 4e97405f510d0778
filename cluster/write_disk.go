package cluster

import (
	"github.com/hashicorp/raft"

	"meridian/cluster/internal/diskspace"
	"meridian/store/storepb"
)

// votersWithSpace returns the other voters that are reachable and have free space, and the id of one whose disk is
// nearly full, if any.
func (w *writer) votersWithSpace(t *openTerm) (free []raft.Server, full string) {
	n := w.node
	return w.disks.WithSpace(n.raft.OtherVoters(), t.opened, n.cfg.BootTime(), n.cfg.Timing.Lease)
}

// blockingDisk returns the id of a node whose full disk keeps this leader from accepting writes, or "" if writes are
// accepted.
func (w *writer) blockingDisk(t *openTerm) string {
	n := w.node
	if n.disk.Low() {
		return n.cfg.NodeID
	}
	free, full := w.votersWithSpace(t)
	if full == "" || diskspace.MajorityHasSpace(len(n.raft.OtherVoters())+1, len(free)+1) {
		return ""
	}
	return full
}

// CheckSpace returns a *DiskFullError if this node's disk is too full even to audit an attempt at a command. On the
// leader that is below the low-water mark. On a follower it is below half of the mark, because the region may still
// accept the write. Commands that must work on a full disk, such as DisableKey, always pass. low reports that the disk
// is below the mark, even if err is nil.
func (n *Node) CheckSpace(c *storepb.Command) (low bool, err error) {
	low = n.disk.Low()
	free, lowWater := n.disk.FreeSpace()
	switch id := n.cfg.NodeID; {
	case !low || diskspace.AllowedWhenLow(c):
		return low, nil
	case n.leadership.current() != nil:
		return low, &DiskFullError{Leader: id, Node: id}
	case free < lowWater/2:
		return low, &DiskFullError{Node: id}
	}
	return low, nil
}

// stepDownIfDiskLow transfers leadership to a voter with free space if this node's disk stays nearly full and the
// others form a majority with space.
func (w *writer) stepDownIfDiskLow(t *openTerm) {
	n := w.node
	free, _ := w.votersWithSpace(t)
	if !n.disk.StaysLow() || len(free) <= (len(n.raft.OtherVoters())+1)/2 {
		return
	}
	n.raft.StepDown(t.ctx, free[0], "this leader's disk is still nearly full")
}

// MajorityHasSpace reports whether withSpace voters are a majority of all voters. While some disk is nearly full, a
// leader accepts writes only if a majority of the voters, itself included, is reachable and has free space.
func MajorityHasSpace(voters, withSpace int) bool {
	return diskspace.MajorityHasSpace(voters, withSpace)
}
