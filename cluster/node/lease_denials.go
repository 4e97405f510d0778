package node

import (
	"fmt"
	"time"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/node/internal/lease"
	"meridian/cluster/node/nodeerr"
)

// leaseDenial is a response to a renewal that brought no lease. It serves only to explain why reads fail.
type leaseDenial struct {
	at     lease.Instant
	behind bool // the node had applied less than the leader
}

// recordDenial remembers whether the leader has denied the renewal m. g is nil if the leader did not respond.
func (l *leases) recordDenial(m lease.Renew, g *clusterpb.RenewResponse) {
	if g == nil || g.Length > 0 {
		l.denial.Store(nil)
		return
	}
	l.denial.Store(&leaseDenial{at: l.node.cfg.BootTime(), behind: m.Applied < g.MinView})
}

// recentDenial returns nil unless the last renewal was denied, and within the length of a lease. A node that knows no
// leader sends no renewals, so an older denial explains nothing.
func (l *leases) recentDenial() *leaseDenial {
	cfg := &l.node.cfg
	if d := l.denial.Load(); d != nil && cfg.BootTime()-d.at < cfg.Timing.Lease {
		return d
	}
	return nil
}

// isBehind reports whether the node's lag keeps it from serving: its lease requires a newer state, or the leader denies
// it a lease until it has caught up.
func (l *leases) isBehind() bool {
	if floor, live := l.layer.MinView(); live {
		return floor > l.node.Applied()
	}
	d := l.recentDenial()
	return d != nil && d.behind
}

// unavailableError returns an ErrUnavailable that says why no lease covers a read.
func (l *leases) unavailableError() error { return nodeerr.NoLeaseError{Err: l.diagnose()} }

func (l *leases) diagnose() error {
	n := l.node
	switch {
	case l.layer.Live() || l.isBehind():
		reason := "it is behind the leader"
		switch disk := n.status.diskStatus(); {
		case disk.Problem != "":
			reason += ", and its disk is stalled or failing"
		case n.raft.Net.IncomingSnapshot() != nil:
			reason += ", and is receiving a snapshot"
		case disk.IsSlow():
			took := max(disk.WriteTime, disk.SyncTime).Round(time.Millisecond)
			reason += fmt.Sprintf(", and its disk is slow (%v for a write)", took)
		}
		return &nodeerr.UnavailableError{Reason: reason}
	case l.recentDenial() != nil:
		return &nodeerr.UnavailableError{
			Reason: "its leader responds but grants no lease, probably because no quorum confirms that leader",
		}
	}
	return fmt.Errorf("%w: %s", ErrUnavailable, noLeaseReason(l.layer.Expiry(), n.cfg.BootTime()))
}

// noLeaseReason says for how long the node has had no lease. until is the expiry of its last grant.
func noLeaseReason(until, now lease.Instant) string {
	if until == lease.Never {
		return "this node has no lease from a leader"
	}
	return fmt.Sprintf(
		"this node has had no lease from a leader for %v", max(now-until, time.Millisecond).Round(time.Millisecond),
	)
}
