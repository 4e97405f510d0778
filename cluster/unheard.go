package cluster

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/wait"
)

// Times of unheard, in heartbeat timeouts: 5 s, a minute and ten minutes with the default.
const (
	unheardLimit = 10
	lateLeast    = 120
	lateMost     = 1200
	lateTimeouts = 10 // how many times longer the timeouts are of a node that campaigns late
)

// unheard gives leadership up when the others can't reach this node, as after a change of firewall rules. Raft does not notice: it
// goes by what a leader sends. But a lease is asked for by whoever holds it, so that no node of the region would answer anything
// for as long as this one leads. Afterwards it campaigns late, but not never: it may be the only one that a majority votes for.
type unheard struct {
	node *Node

	mu    sync.Mutex
	times int         // it gave leadership up since it was last heard
	late  *time.Timer // until it campaigns as usual; nil: it does
}

// watch looks for as long as a term is open, and gives leadership to each of the others in turn, for one may be no better.
func (u *unheard) watch(t *openTerm) {
	n := u.node
	// Followers that renew their leases rarely get the time for three renewals, or leadership would never settle.
	limit := max(unheardLimit, int(3*n.cfg.Timing.LeaseRenewal/n.cfg.Timing.Heartbeat))
	// Looks are counted, and no clock is read: a host that slept has heard nobody for long, and that means nothing.
	for next, silent := 0, 0; wait.Sleep(t.ctx, n.cfg.Timing.Heartbeat, nil) == nil; {
		others := n.otherVoters()
		if len(others) == 0 || n.leases.layer.Live() {
			silent = 0
			u.wasHeard()
			continue
		}
		silent++
		if silent < limit {
			continue
		}
		silent = 0
		to := others[next%len(others)]
		next++
		why := "no majority reaches this leader, and nobody gets a lease: check whether the others can connect to its address"
		if n.giveLeadership(t, to, why, "address", n.members.AddressOf(n.cfg.NodeID)) {
			n.metrics.unheard.Inc()
			u.campaignLate()
		}
	}
}

func (u *unheard) wasHeard() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.times = 0
}

// campaignLate gives Raft longer timeouts for a while, the longer the more often it was needed.
func (u *unheard) campaignLate() {
	u.mu.Lock()
	defer u.mu.Unlock()
	heartbeat := u.node.cfg.Timing.Heartbeat
	u.reload(lateTimeouts * heartbeat)
	late := min(lateLeast*heartbeat<<u.times, lateMost*heartbeat)
	u.late = time.AfterFunc(late, u.campaignAsUsual)
	u.times = min(u.times+1, 4) // later ones are as long
}

// campaignAsUsual takes that back. A leader needs it at once, for it sends its heartbeats by the same timeouts.
func (u *unheard) campaignAsUsual() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.late != nil {
		u.late.Stop()
		u.late = nil
		u.reload(u.node.cfg.Timing.Heartbeat)
	}
}

func (u *unheard) reload(timeout time.Duration) {
	c := u.node.raft.ReloadableConfig()
	c.HeartbeatTimeout = timeout
	c.ElectionTimeout = timeout
	if err := u.node.raft.ReloadConfig(c); err != nil {
		u.node.log.Error("Raft's timeouts stay as they are", "error", err)
	}
}

// giveLeadership gives leadership to another voter, and reports whether it did.
func (n *Node) giveLeadership(t *openTerm, to raft.Server, why string, more ...any) bool {
	n.log.Warn("leadership is handed over", append([]any{"why", why, "to", string(to.ID)}, more...)...)
	err := n.futures.give(t.ctx, func() raft.Future { return n.raft.LeadershipTransferToServer(to.ID, to.Address) })
	if err != nil && t.ctx.Err() == nil {
		n.log.Warn("leadership was not handed over", "error", err)
		return false
	}
	return n.ctx.Err() == nil // the term has ended, by this or because the node stops
}
