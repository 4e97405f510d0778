package raftnode

import (
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/node/internal/raftnet"
)

// abstainHeartbeats is how long a node that has stepped down leaves an election to the others, in heartbeat timeouts.
const abstainHeartbeats = 10

// candidacy holds the reasons for which a node should not lead. Such a node still votes as usual. It also campaigns,
// but late, because it may be the only node that can win a majority.
type candidacy struct {
	mu           sync.Mutex
	delayedUntil time.Time // see CheckQuorum
	problem      string    // see SetCannotLead
	lastGranted  raftnet.Vote
	yieldUntil   time.Time // see Granted
}

// MayCampaign reports whether this node may start an election now.
func (r *Replica) MayCampaign() bool {
	c := &r.candidacy
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Now().Before(c.yieldUntil) {
		return false
	}
	abstains := c.problem != "" || r.cfg.DiskProblem() != nil || time.Now().Before(c.delayedUntil)
	return !abstains || !r.hadContactRecently()
}

// hadContactRecently reports whether this node has heard from a leader, or voted, within the time of a few elections.
func (r *Replica) hadContactRecently() bool {
	return time.Since(r.LastContact()) < abstainHeartbeats*r.cfg.Heartbeat
}

// MayAskForEarlyVotes implements [raftnet.Elections]. A node that abstains campaigns only once it is false. A leader
// that has stepped down need not ask, because Raft lets its followers vote for it.
func (r *Replica) MayAskForEarlyVotes() bool {
	return r.hadContactRecently() && r.CurrentTerm() != r.lastLedTerm.Load()
}

// UnresponsiveLeader implements [raftnet.Elections]. Lease renewals count as contact, because a healthy leader with a
// longer heartbeat timeout can send its heartbeats less often than this node expects them.
func (r *Replica) UnresponsiveLeader() raft.ServerAddress {
	address, _ := r.LeaderWithID()
	sinceContact := min(time.Since(r.LastContact()), time.Since(*r.CurrentLeader().lastContact.Load()))
	if r.State() != raft.Follower || sinceContact < r.cfg.Heartbeat {
		return ""
	}
	return address
}

// delayCampaigns makes this node campaign late during the next period.
func (r *Replica) delayCampaigns(period time.Duration) {
	c := &r.candidacy
	c.mu.Lock()
	defer c.mu.Unlock()
	c.delayedUntil = time.Now().Add(period)
}

// SetCannotLead records the problem for which this node has stepped down, or with "" that it is over. Meanwhile the node
// campaigns late, and declines leadership transfers.
func (r *Replica) SetCannotLead(problem string) {
	c := &r.candidacy
	c.mu.Lock()
	defer c.mu.Unlock()
	c.problem = problem
}

// CannotLead returns the problem that SetCannotLead has recorded.
func (r *Replica) CannotLead() string {
	c := &r.candidacy
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.problem
}

// CheckTakeover returns an error if this node declines a leadership transfer. Raft itself obeys any TimeoutNow, even
// one that a deposed leader has sent or that has waited behind a slow disk.
func (r *Replica) CheckTakeover(from raft.ServerID) error {
	if _, leader := r.LeaderWithID(); leader != from {
		return fmt.Errorf("it does not follow %s", from)
	}
	if problem := r.CannotLead(); problem != "" {
		return fmt.Errorf("it cannot lead: %s", problem)
	}
	return r.cfg.DiskProblem()
}
