package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/members"
	"meridian/cluster/roster"
	"meridian/store"
)

var errLeaving = fmt.Errorf("%w: %w", ErrStopped, ErrRemoved)

// Ready returns nil if the node can decrypt now: a read is answered and the
// keyring opens the region's canary. So it fails exactly while the node refuses.
func (n *Node) Ready(ctx context.Context) error {
	if n.removed() {
		return ErrRemoved
	}
	return n.Read(ctx, func(v *store.View) error {
		region, ok := v.Region()
		if !ok {
			return n.whyNoRegion()
		}
		if err := n.keys.Check(region); err != nil {
			return err
		}
		return cmp.Or(n.certificates.ready(), n.cfg.API())
	})
}

// removed is true from when a node that leaves has given up its vote. It then takes no more writes, whose answers it might not
// hear, and answers reads while its lease lasts, in which a balancer can turn away from it.
func (n *Node) removed() bool {
	id := n.cfg.NodeID
	if n.members.Votes(id) {
		return false
	}
	seats, err := store.FromView(n.store, (*store.View).Roster) // a state that can't be read refuses by itself
	return n.members.Removed(id) || err == nil && (&roster.Region{Roster: seats}).Role(id) == roster.Leaving
}

// Reasons for which a node refuses, as metrics and Status.Refuses name them.
const (
	RefusesStarting = "starting" // the state is opened or rebuilt, or the other voters are waited for
	RefusesStopping = "stopping"
	RefusesFault    = "fault"     // of storage, or of the state; the process ends
	RefusesRemoved  = "removed"   // from the region
	RefusesNoLease  = "no_lease"  // no leader has been heard for as long as a lease lasts
	RefusesBehind   = "behind"    // the lease is for a newer state than the node has
	RefusesNoRegion = "no_region" // it has not been made yet
	RefusesSealed   = "sealed"    // the root key has not opened the keyring
	RefusesAPI      = "api"       // for a reason of its own: Status.APIError

	// It may not take part: Status.Obstacle.
	RefusesWaiting     = members.Waiting
	RefusesOldDisk     = members.OldDisk
	RefusesUnreachable = members.Unreachable
)

// obstacle returns why the node may not take part, nil if nothing is known.
func (n *Node) obstacle() *members.Obstacle {
	if gate := n.gate.Load(); gate != nil {
		return gate.Obstacle()
	}
	return nil
}

// refusals returns why the node refuses now, without waiting for anything.
func (n *Node) refusals() []string {
	obstacle := n.obstacle()
	switch {
	case n.fault.Load() != nil:
		return []string{RefusesFault}
	case n.stopping.Load():
		return []string{RefusesStopping}
	case !n.running.Load() && obstacle != nil:
		return []string{obstacle.Reason, RefusesStarting}
	case !n.running.Load():
		return []string{RefusesStarting}
	case n.removed():
		return []string{RefusesRemoved}
	}
	why := []string{}
	note := func(reason string, refuses bool) {
		if refuses {
			why = append(why, reason)
		}
	}
	floor, live := n.leases.layer.Floor()
	if obstacle != nil {
		note(obstacle.Reason, !live)
	}
	note(RefusesNoLease, !live)
	note(RefusesBehind, live && floor > n.Applied())
	_, formed, err := n.store.Region()
	note(RefusesNoRegion, !formed && err == nil)
	note(RefusesSealed, n.Sealed())
	note(RefusesAPI, n.cfg.API() != nil)
	return why
}

// readiness exports whether the node refuses, and why.
type readiness struct{ node *Node }

var (
	readyDesc   = prometheus.NewDesc("meridian_node_ready", "1 while the node answers reads and can decrypt, as /readyz says.", nil, nil)
	refusesDesc = prometheus.NewDesc("meridian_node_refuses", "1 for each reason for which the node refuses.", []string{"reason"}, nil)
)

// Describe implements prometheus.Collector.
func (r readiness) Describe(to chan<- *prometheus.Desc) { prometheus.DescribeByCollect(r, to) }

// Collect implements prometheus.Collector.
func (r readiness) Collect(to chan<- prometheus.Metric) {
	why := r.node.refusals()
	to <- prometheus.MustNewConstMetric(readyDesc, prometheus.GaugeValue, flag(len(why) == 0))
	for _, reason := range []string{
		RefusesStarting, RefusesStopping, RefusesFault, RefusesRemoved, RefusesNoLease, RefusesBehind, RefusesNoRegion, RefusesSealed, RefusesAPI,
		RefusesWaiting, RefusesOldDisk, RefusesUnreachable,
	} {
		to <- prometheus.MustNewConstMetric(refusesDesc, prometheus.GaugeValue, flag(slices.Contains(why, reason)), reason)
	}
}
