// Package diskspace decides which writes a region accepts while disks are nearly full.
//
// A region accepts writes as long as a majority of its voters has space for them. Beyond that it would lose its quorum,
// and with it the commands that must still work, such as DisableKey.
package diskspace

import (
	"sync"

	"github.com/hashicorp/raft"

	"meridian/cluster/internal/lease"
	"meridian/store/storepb"
)

// Reports holds the leader's knowledge of the other nodes' disks. Each node reports with its lease renewals whether its
// disk is nearly full. The zero value is ready to use.
type Reports struct {
	mu   sync.Mutex
	last map[string]nodeReport
}

type nodeReport struct {
	low bool
	at  lease.Instant
}

// Record stores a node's report, received at the given boot time.
func (r *Reports) Record(id string, low bool, at lease.Instant) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil {
		r.last = make(map[string]nodeReport)
	}
	r.last[id] = nodeReport{low, at}
}

// WithSpace returns the nodes that have free space, and the id of one whose disk is nearly full, if any. A node that
// has reported a full disk counts as full until it reports otherwise. Any other node counts as free, even without a
// report, until maxAge has passed after both its last report and since.
func (r *Reports) WithSpace(nodes []raft.Server, since, now, maxAge lease.Instant) (free []raft.Server, full string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, node := range nodes {
		report := r.last[string(node.ID)]
		switch {
		case report.low:
			full = string(node.ID)
		case now-max(report.at, since) <= maxAge:
			free = append(free, node)
		}
	}
	return free, full
}

// MajorityHasSpace reports whether withSpace voters, those that are reachable and have free space, are a majority of
// all voters. Both numbers include the leader.
func MajorityHasSpace(voters, withSpace int) bool { return withSpace > voters/2 }

// AllowedWhenLow reports whether a command must be accepted on a nearly full disk. Those are the commands that withdraw
// access, take key material out of use or save it from destruction, and also SetRoster and UseNonce. Destroying keys is
// not allowed: it is irreversible and can wait for space. Imported material may be deleted or expire, because it can be
// imported again.
func AllowedWhenLow(c *storepb.Command) bool {
	switch b := c.Body.(type) {
	case *storepb.Command_DisableKey, *storepb.Command_ScheduleKeyDeletion, *storepb.Command_CancelKeyDeletion,
		*storepb.Command_UndeleteKey, *storepb.Command_RevokeNode, *storepb.Command_UntrustRegion,
		*storepb.Command_DeleteAlias, *storepb.Command_DeleteKeyMaterial, *storepb.Command_ExpireKeyMaterial:
		return true
	case *storepb.Command_SetDeletionProtection:
		return b.SetDeletionProtection.GetEnabled()
	case *storepb.Command_GiveOrder:
		return b.GiveOrder.GetKind() != storepb.Order_ENABLE || b.GiveOrder.GetCancelDeletion()
	case *storepb.Command_RemoveReplica, *storepb.Command_SetKeyring:
		return true
	case *storepb.Command_SyncReplicas: // it may carry an order
		return len(b.SyncReplicas.GetVersions()) == 0
	case *storepb.Command_SetUser:
		return b.SetUser.GetWithdraws()
	// adding a node with a larger disk may be the remedy
	case *storepb.Command_SetRoster, *storepb.Command_UseNonce:
		return true
	}
	return false
}
