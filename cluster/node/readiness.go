package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/membership/roster"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/metrics"
	"meridian/cluster/protocol"
	"meridian/store"
)

// statusReporter collects the parts of the node's status, and exports its readiness as Prometheus metrics.
type statusReporter struct{ node *Node }

// errLeaving rejects work on a node that is being removed from the region.
var errLeaving = fmt.Errorf("%w: %w", ErrStopped, ErrRemoved)

// errAwaitsPromotion keeps an orchestrator from replacing the next voter while the region is still one vote short.
var errAwaitsPromotion = errors.New("cluster: joining: the node replaces a voter, and does not vote yet")

// Ready returns nil if the node can decrypt now: a read succeeds and the keyring decrypts the region's canary. It waits
// for a lease for at most Timing.LeaseWait at any distance, so that a load balancer soon leaves a site that is cut off.
// It also fails while the node is being removed, while its first certificate check is pending, while Config.API returns
// an error, and until the replacement of a voter has been promoted.
func (n *Node) Ready(ctx context.Context) error {
	if n.isLeaving() {
		return ErrRemoved
	}
	return n.ReadWith(ctx, ReadOptions{isProbe: true}, func(v *store.View) error {
		region, ok := v.Region()
		if !ok {
			return n.status.noRegionError()
		}
		if err := n.keys.Check(region); err != nil {
			return err
		}
		pending, err := n.awaitingPromotion(v)
		if err != nil {
			return err
		}
		if slices.Contains(pending, n.cfg.NodeID) {
			return errAwaitsPromotion
		}
		return cmp.Or(n.certificates.Ready(), n.cfg.API())
	})
}

// IsServing reports whether the node knows of no reason for Ready to fail. Unlike Ready, it never waits for a lease.
func (n *Node) IsServing() bool {
	return len(n.status.notReadyReasons()) == 0 && !slices.Contains(n.status.awaitingPromotion(), n.cfg.NodeID)
}

// ClockOffset asks the voters for their clocks, and returns how far the time on which a majority agrees is ahead of
// this node's. The offset is zero if it is within five minutes. ok is false if no majority responds and agrees.
func (n *Node) ClockOffset(ctx context.Context) (offset time.Duration, ok bool) {
	return n.clockGuard.MajorityOffset(ctx)
}

// awaitingPromotion returns the ids of the voters' replacements whose promotion this node has not applied. That is not
// among notReadyReasons: such a node rejects no request, and a leader does not promote a node that reports a reason.
func (n *Node) awaitingPromotion(v *store.View) ([]string, error) {
	desired, err := v.DesiredMembership()
	if err != nil {
		return nil, err
	}
	region := roster.Region{Roster: desired}
	for _, peer := range n.members.All() {
		region.Members = append(region.Members, roster.Node{ID: peer.ID, Voter: peer.Voter})
	}
	return region.AwaitingPromotion(), nil
}

// awaitingPromotion reads the local state of a running node, without a lease.
func (r statusReporter) awaitingPromotion() []string {
	ids, _ := store.FromView(r.node.store, r.node.awaitingPromotion) // reads and writes report an unreadable state
	return ids
}

// isLeaving reports whether this node is being removed and has already lost its vote. Such a node accepts no more
// writes, because it might never learn their outcome. It serves reads until its lease expires, which gives a load
// balancer time to stop using it.
func (n *Node) isLeaving() bool {
	id := n.cfg.NodeID
	if n.members.IsVoter(id) {
		return false
	}
	// if the state is unreadable, reads fail anyway
	desired, err := store.FromView(n.store, (*store.View).DesiredMembership)
	return n.members.IsRemoved(id) || err == nil && (&roster.Region{Roster: desired}).Role(id) == roster.Leaving
}

// isCatchingUp reports whether the node lags behind its leader, or is new and waits for its first writes.
func (n *Node) isCatchingUp() bool {
	expectsWrites := n.FirstStart() || n.raft.CurrentLeader().ID != ""
	return n.leases.isBehind() || !n.leases.layer.Live() && expectsWrites
}

// admissionBlocker returns why the other members do not admit this node, or nil if no reason is known.
func (r statusReporter) admissionBlocker() *admission.NotReady {
	n := r.node
	if gate := n.gate.Load(); gate != nil {
		return gate.NotReady()
	}
	return nil
}

// notReadyReasons returns the reasons for which the node currently rejects requests. It does not wait for anything.
func (r statusReporter) notReadyReasons() []string {
	n := r.node
	blocker := r.admissionBlocker()
	switch {
	case n.life.Failed():
		return []string{protocol.NotReadyFatalError}
	case n.life.Stopping.Load():
		return []string{protocol.NotReadyStopping}
	case !n.life.Running.Load() && blocker != nil:
		return []string{blocker.Reason, protocol.NotReadyStarting}
	case !n.life.Running.Load():
		return []string{protocol.NotReadyStarting}
	case n.isLeaving():
		return []string{protocol.NotReadyRemoved}
	}
	why := []string{}
	note := func(reason string, applies bool) {
		if applies {
			why = append(why, reason)
		}
	}
	live := n.leases.layer.Live()
	if blocker != nil {
		note(blocker.Reason, !live)
	}
	note(protocol.NotReadyBehind, n.leases.isBehind()) // first, because it may be why there is no lease
	note(protocol.NotReadyNoLease, !live)
	_, formed, err := n.store.Region()
	note(protocol.NotReadyNoRegion, !formed && err == nil)
	note(protocol.NotReadySealed, n.Sealed())
	note(protocol.NotReadyAPI, n.cfg.API() != nil)
	return why
}

var (
	readyDesc = prometheus.NewDesc(
		"meridian_node_ready", "1 while the node serves reads and can decrypt, as reported by /readyz.", nil, nil,
	)
	notReadyDesc = prometheus.NewDesc(
		"meridian_node_refuses", "1 for each reason for which the node is rejecting requests.", []string{"reason"}, nil,
	)
)

// Describe implements prometheus.Collector.
func (r statusReporter) Describe(to chan<- *prometheus.Desc) { prometheus.DescribeByCollect(r, to) }

// Collect implements prometheus.Collector.
func (r statusReporter) Collect(to chan<- prometheus.Metric) {
	why := r.notReadyReasons()
	to <- prometheus.MustNewConstMetric(readyDesc, prometheus.GaugeValue, metrics.Bool(r.node.IsServing()))
	for _, reason := range []string{
		protocol.NotReadyStarting,
		protocol.NotReadyStopping,
		protocol.NotReadyFatalError,
		protocol.NotReadyRemoved,
		protocol.NotReadyNoLease,
		protocol.NotReadyBehind,
		protocol.NotReadyNoRegion,
		protocol.NotReadySealed,
		protocol.NotReadyAPI,
		protocol.NotReadyWaiting,
		protocol.NotReadyOldDisk,
		protocol.NotReadyUnreachable,
	} {
		to <- prometheus.MustNewConstMetric(
			notReadyDesc, prometheus.GaugeValue, metrics.Bool(slices.Contains(why, reason)), reason,
		)
	}
}

// noRegionError returns an error that explains why the region does not exist yet.
func (r statusReporter) noRegionError() error {
	if phase := r.node.life.Phase(); phase != "" {
		return errors.New("cluster: " + phase)
	}
	return errors.New("cluster: the region has not been created yet")
}
