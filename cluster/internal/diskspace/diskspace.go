package diskspace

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
type Reports struct {
	mu   sync.Mutex
	last map[string]nodeReport
}

type nodeReport struct {
	low bool
	at  lease.Instant
}

func (r *Reports) Record(id string, low bool, at lease.Instant) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil {
		r.last = make(map[string]nodeReport)
	}
	r.last[id] = nodeReport{low, at}
}

// WithSpace tells which of some nodes have space, and one that has none, if any. A
// node that was not heard for as long as a lease, counted from a moment since which
// it had reason to speak, is neither. One that had no space has none until it says
// otherwise.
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

// MajorityHasSpace is the rule by which a leader that has space itself takes writes
// while some disk is nearly full: so many of the voters, itself included, have
// space and are heard.
func MajorityHasSpace(voters, withSpace int) bool { return withSpace > voters/2 }

// AllowedWhenLow tells commands that must go through on a nearly full disk, because
// they take material out of use or keep it from being destroyed. Destroying is
// not among them: it cannot be taken back, and waits until there is room. Imported
// material that is deleted, or expires, can come again.
func AllowedWhenLow(c *storepb.Command) bool {
	switch b := c.Body.(type) {
	case *storepb.Command_DisableKey, *storepb.Command_ScheduleKeyDeletion, *storepb.Command_CancelKeyDeletion, *storepb.Command_UndeleteKey, *storepb.Command_RevokeNode,
		*storepb.Command_UntrustRegion, *storepb.Command_DeleteAlias, *storepb.Command_DeleteKeyMaterial, *storepb.Command_ExpireKeyMaterial:
		return true
	case *storepb.Command_SetDeletionProtection:
		return b.SetDeletionProtection.GetEnabled()
	case *storepb.Command_SetUser:
		return b.SetUser.GetWithdraws()
	case *storepb.Command_SetRoster, *storepb.Command_UseNonce: // a node with a larger disk may be the way out
		return true
	}
	return false
}
