package api

import (
	"context"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/node"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/store"
	"meridian/store/storepb"
)

// PairStatus returns this node's report on the region's pair. It contacts no other node. It returns nil if the region has
// no partner, or if the node is starting, stopping or has a storage fault, each of which its status already shows.
func (s *Server) PairStatus() (status *protocol.PairStatus) {
	err := s.cfg.Backend.ReadWith(context.Background(), node.ReadOptions{Stale: true}, func(v *store.View) (err error) {
		status, err = s.replication.service.PairStatus(v)
		return err
	})
	if status != nil && nodeerr.IsCorrupt(err) { // the counts may be too low, but the pair is this region's way out
		err = nil
	}
	if err != nil || status.State == protocol.PairNone || status.State == protocol.PairEnded {
		return nil
	}
	if status.State == protocol.PairActive {
		status.Waiting, _ = s.describeStartupWait()
	}
	return status
}

// CheckServesPair returns an error unless a load balancer in front of a pair may send requests to this region. That
// needs an active pair whose wait for the partner is over, or a survivor.
func (s *Server) CheckServesPair(ctx context.Context) error {
	return s.cfg.Backend.ReadWith(ctx, node.ReadOptions{}, func(v *store.View) error {
		if s.awaitsPartner() {
			return errAwaitsPartner
		}
		p, err := v.Pair()
		if err != nil || p.GetState() == storepb.Pair_ACTIVE || p.KeepsPartnerName() {
			return err
		}
		return fmt.Errorf("the region does not serve a pair, because its state is %s", replicate.StateName(p.GetState()))
	})
}

// CheckFailback returns an error unless a load balancer may return to this region from its partner. Call it on the
// leader.
func (s *Server) CheckFailback(ctx context.Context) error {
	if s.awaitsPartner() {
		return errAwaitsPartner
	}
	return s.cfg.Backend.ReadWith(ctx, node.ReadOptions{}, s.replication.service.CheckFailback)
}

var (
	pairMisdirectedDesc = prometheus.NewDesc("meridian_pair_misdirected_changes_total",
		"Changes that this node has rejected because they name the reachable partner, or have their home there.", nil, nil)
	pairReadyDesc = prometheus.NewDesc("meridian_pair_ready",
		"1 if either region of the pair could be lost now, and the other would lack nothing. Only on the leader.", nil, nil)
	pairReachableDesc = prometheus.NewDesc("meridian_pair_partner_reachable",
		"0 once the partner has not responded for 15 seconds. Only on the leader.", nil, nil)
	pairStateDesc = prometheus.NewDesc("meridian_pair_state",
		"1 for the region's state in its pair, and 0 for the other states. Only on the leader.", []string{"state"}, nil)
	pairMissingDesc = prometheus.NewDesc("meridian_pair_missing",
		"Keys, users and policies that this region or its partner would lack if the other were lost. Only on the leader.",
		[]string{"in", "reason"}, nil)
	pairPendingAgeDesc = prometheus.NewDesc("meridian_pair_pending_age_seconds",
		"Age of the oldest change that has not reached the other region of the pair. Only on the leader.", nil, nil)
	pairHandoverIdleDesc = prometheus.NewDesc("meridian_pair_handover_idle_seconds",
		"Time since a running handover last made progress, or 0 without one. Only on the leader.", nil, nil)
)

// pairStates are the values of the label state.
var pairStates = []protocol.PairState{
	protocol.PairActive, protocol.PairSurvivor, protocol.PairMerging, protocol.PairLost, protocol.PairRestored,
	protocol.PairReturning,
}

// pairCollector exports the report of a paired region's leader as metrics.
type pairCollector struct{ server *Server }

// Describe implements prometheus.Collector.
func (pairCollector) Describe(out chan<- *prometheus.Desc) {
	out <- pairMisdirectedDesc
	out <- pairReadyDesc
	out <- pairReachableDesc
	out <- pairStateDesc
	out <- pairMissingDesc
	out <- pairPendingAgeDesc
	out <- pairHandoverIdleDesc
}

// Collect implements prometheus.Collector.
func (c pairCollector) Collect(out chan<- prometheus.Metric) {
	misdirected := float64(c.server.misdirected.total.Load())
	out <- prometheus.MustNewConstMetric(pairMisdirectedDesc, prometheus.CounterValue, misdirected)
	if c.server.cfg.Backend.LeaderTerm() == nil {
		return
	}
	status := c.server.PairStatus()
	if status == nil {
		return
	}
	gauge := func(desc *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
	}
	flag := func(desc *prometheus.Desc, isSet bool, labels ...string) {
		value := 0.0
		if isSet {
			value = 1
		}
		gauge(desc, value, labels...)
	}
	flag(pairReadyDesc, status.IsReady())
	flag(pairReachableDesc, !status.Unreachable)
	for _, state := range pairStates {
		flag(pairStateDesc, status.State == state, string(state))
	}
	for in, missing := range map[string]protocol.PairBacklog{"here": status.MissingHere, "partner": status.MissingThere} {
		gauge(pairMissingDesc, float64(missing.Pending.Total()), in, "pending")
		gauge(pairMissingDesc, float64(missing.Problems), in, "problem")
	}
	gauge(pairPendingAgeDesc, max(status.MissingHere.PendingAge, status.MissingThere.PendingAge).Seconds())
	idle := 0.0
	if status.Handover.IsRunning() {
		idle = status.Handover.Idle.Seconds()
	}
	gauge(pairHandoverIdleDesc, idle)
}
