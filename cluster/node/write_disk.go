package node

import (
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"meridian/cluster/node/internal/lease"
	"meridian/cluster/node/nodeerr"
	"meridian/store"
	"meridian/store/storepb"
)

// diskSpace says which writes a node has space for.
type diskSpace uint8

const (
	spaceForAll         diskSpace = iota
	spaceForRevocations           // the commands of allowedWhenLow
	spaceForNone
)

func spaceOf(isLow, isFull bool) diskSpace {
	switch {
	case isFull:
		return spaceForNone
	case isLow:
		return spaceForRevocations
	}
	return spaceForAll
}

func spaceNeeded(c *storepb.Command) diskSpace {
	if allowedWhenLow(c) {
		return spaceForRevocations
	}
	return spaceForAll
}

func (s diskSpace) isLessThan(needed diskSpace) bool { return s > needed }

// diskReports holds the leader's knowledge of the other nodes' disks. Each node reports with its lease renewals whether
// its disk is nearly full. The zero value is ready to use.
type diskReports struct {
	mu   sync.Mutex
	last map[string]diskReport
}

type diskReport struct {
	space diskSpace
	at    lease.Instant
}

// record stores a node's report, received at the given boot time.
func (r *diskReports) record(id string, space diskSpace, at lease.Instant) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil {
		r.last = make(map[string]diskReport)
	}
	r.last[id] = diskReport{space, at}
}

// lastAt returns the boot time of a node's last report, or 0 if there is none.
func (r *diskReports) lastAt(id string) lease.Instant {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last[id].at
}

// withSpace returns the nodes that have the needed space, and the id of one that lacks it, if any. A node that
// has reported a full disk counts as full until it reports otherwise. Any other node counts as free, even without a
// report, until maxAge has passed after both its last report and since.
func (r *diskReports) withSpace(
	nodes []raft.Server, needed diskSpace, since, now, maxAge lease.Instant,
) (free []raft.Server, full string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, node := range nodes {
		report := r.last[string(node.ID)]
		switch {
		case report.space.isLessThan(needed):
			full = string(node.ID)
		case now-max(report.at, since) <= maxAge:
			free = append(free, node)
		}
	}
	return free, full
}

// votersWithSpace returns the other voters that are reachable and have the needed space, and the id of one that
// lacks it, if any.
func (w *writer) votersWithSpace(t *openTerm, needed diskSpace) (free []raft.Server, full string) {
	n := w.node
	return w.disks.withSpace(n.raft.OtherVoters(), needed, t.opened, n.cfg.BootTime(), n.cfg.Timing.Lease)
}

// blockingDisk returns the id of a node whose full disk keeps this leader from accepting the writes that need the
// given space, or "" if they are accepted.
func (w *writer) blockingDisk(t *openTerm, needed diskSpace) string {
	n := w.node
	if spaceOf(n.disk.Low(), n.headroom.IsUsedUp()).isLessThan(needed) {
		return n.cfg.NodeID
	}
	free, full := w.votersWithSpace(t, needed)
	if full == "" || MajorityHasSpace(len(n.raft.OtherVoters())+1, len(free)+1) {
		return ""
	}
	return full
}

// CheckSpace returns a *DiskFullError if this node's disk is too full even to audit an attempt at a command. On the
// leader that is below the low-water mark. On a follower it is below half of the mark, because the region may still
// accept the write. Commands that must work on a full disk, such as DisableKey, pass until the space that is kept
// for them is used up. low reports that the disk is below the mark, even if err is nil.
func (n *Node) CheckSpace(c *storepb.Command) (low bool, err error) {
	low = n.disk.Low()
	free, lowWater := n.disk.FreeSpace()
	switch id := n.cfg.NodeID; {
	case n.headroom.IsUsedUp() && allowedWhenLow(c):
		return low, fmt.Errorf("%w: %w", &DiskFullError{Node: id}, nodeerr.ErrNoSpaceToRevoke)
	case !low || allowedWhenLow(c):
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
	free, _ := w.votersWithSpace(t, spaceForAll)
	if !n.disk.StaysLow() || len(free) <= (len(n.raft.OtherVoters())+1)/2 {
		return
	}
	successors := slices.DeleteFunc(n.raft.Successors(), func(s raft.Server) bool { return !slices.Contains(free, s) })
	n.raft.StepDown(t.ctx, successors, "this leader's disk is still nearly full")
}

// MajorityHasSpace reports whether withSpace voters are a majority of all voters. While some disk is nearly full, a
// leader accepts writes only if a majority of the voters, itself included, is reachable and has free space. Beyond
// that the region would lose its quorum, and with it the commands that must still work, such as DisableKey.
func MajorityHasSpace(voters, withSpace int) bool { return withSpace > voters/2 }

// allowedWhenLow reports whether a command must be accepted on a nearly full disk. Those are the commands that withdraw
// access, take key material out of use or save it from destruction, and also SetRoster and UseNonce. Destroying keys is
// not allowed: it is irreversible and can wait for space. Imported material may be deleted or expire, because it can be
// imported again.
func allowedWhenLow(c *storepb.Command) bool {
	switch b := c.Body.(type) {
	case *storepb.Command_DisableKey, *storepb.Command_ScheduleKeyDeletion, *storepb.Command_CancelKeyDeletion,
		*storepb.Command_UndeleteKey, *storepb.Command_RevokeNode, *storepb.Command_UntrustRegion,
		*storepb.Command_DeleteAlias, *storepb.Command_DeleteKeyMaterial, *storepb.Command_ExpireKeyMaterial:
		return true
	case *storepb.Command_SetDeletionProtection:
		return b.SetDeletionProtection.GetEnabled()
	case *storepb.Command_GiveOrder:
		return b.GiveOrder.GetKind() != storepb.Order_ENABLE || b.GiveOrder.GetCancelDeletion()
	case *storepb.Command_RemoveReplica, *storepb.Command_SetKeyring, *storepb.Command_SetIssuer:
		return true
	case *storepb.Command_SyncReplicas: // it may carry a global change
		return len(b.SyncReplicas.GetVersions()) == 0
	case *storepb.Command_SyncPair: // it may carry a revocation
		return len(b.SyncPair.GetReplicas().GetVersions()) == 0
	case *storepb.Command_ChangePair, *storepb.Command_ConvertPair, *storepb.Command_RecordPairContact:
		return true // a takeover must work, so that access can be revoked
	case *storepb.Command_ChangeHandover: // until it ends, no region can cancel a deletion
		return true
	case *storepb.Command_RecordPartner: // revocations need the partner's endpoints
		return true
	case *storepb.Command_SetLockOuts:
		return !b.SetLockOuts.GetLift()
	case *storepb.Command_SetUser:
		return b.SetUser.GetWithdraws()
	case *storepb.Command_RaiseFeatureLevel: // below the floor, revocations wait for it
		return b.RaiseFeatureLevel.GetLevel() <= store.FloorLevel
	// adding a node with a larger disk may be the remedy
	case *storepb.Command_SetRoster, *storepb.Command_UseNonce:
		return true
	}
	return false
}
