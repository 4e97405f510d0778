package api

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store"
)

// ReplicationStatus returns this node's report on multi-region keys, or nil if the region has neither links nor
// anything to report. It contacts no other node.
func (s *Server) ReplicationStatus() *protocol.ReplicationStatus {
	status := s.replicationReport()
	if len(status.Linked) == 0 && len(status.Problems) == 0 && status.Pending == 0 && !status.HasReplicas {
		return nil
	}
	status.ExportKeys = s.service.Peers().ExportKeys
	return &status
}

// replicationReport returns the region's links and, on the leader, the findings of the Syncer.
func (s *Server) replicationReport() protocol.ReplicationStatus {
	status := protocol.ReplicationStatus{Linked: s.linkedRegions()}
	syncer := s.replication.syncer.Load()
	if syncer == nil {
		return status
	}
	found := syncer.Status()
	now := s.cfg.Now()
	status.HasReplicas = found.HasReplicas
	status.Pending = found.PendingKeys
	if found.PendingKeys > 0 {
		status.PendingAge = max(0, now.Sub(found.OldestPending))
	}
	for _, p := range found.Problems {
		status.Problems = append(status.Problems, protocol.ReplicationProblem{
			Region: p.Region,
			Kind:   p.Kind,
			Keys:   p.Keys,
			Key:    p.Key.String(),
			Text:   p.Text,
			Age:    max(0, now.Sub(p.Since)),
		})
	}
	return status
}

// linkedRegions returns the linked regions according to this node's state. It returns nil if the node is starting,
// stopping or has a storage fault, each of which the node's status and metrics already show.
func (s *Server) linkedRegions() []string {
	var linked []string
	err := s.cfg.Backend.ReadWith(context.Background(), node.ReadOptions{Stale: true}, func(v *store.View) error {
		trusted, err := v.TrustedRegions()
		linked = nil
		for _, region := range trusted {
			if region.Link != nil {
				linked = append(linked, region.Id)
			}
		}
		return err
	})
	if err != nil {
		return nil
	}
	return linked
}

// The regions of a key come from its primary region, so their number is not under this region's control. Beyond
// maxPeerLabels regions, the rest share the label otherPeers.
const (
	maxPeerLabels = 32
	otherPeers    = "other"
)

// problemLabels are the values of the label problem.
var problemLabels = []protocol.ReplicaProblem{
	protocol.ReplicaUnreachable,
	protocol.ReplicaRefused,
	protocol.ReplicaOtherPrimary,
	protocol.ReplicaLacksKey,
	protocol.ReplicaLacksVersion,
	protocol.ReplicaExtraVersion,
	protocol.ReplicaAliasConflict,
	protocol.ReplicaUnusable,
	protocol.ReplicaLocalFault,
}

var (
	problemKeysDesc = prometheus.NewDesc("meridian_replica_problem_keys",
		"Multi-region keys that have a problem in another region. Zero unless this node is the leader.",
		[]string{"peer", "problem"}, nil)
	pendingVersionsDesc = prometheus.NewDesc("meridian_replica_pending_versions",
		"Key versions that wait for other regions before they are used. Zero unless this node is the leader.", nil, nil)
	pendingAgeDesc = prometheus.NewDesc("meridian_replica_pending_age_seconds",
		"Age of the oldest key version that waits for other regions. Zero unless this node is the leader.", nil, nil)
)

// replicationCollector exports a node's report on multi-region keys as metrics.
type replicationCollector struct {
	report func() protocol.ReplicationStatus
}

// Describe implements prometheus.Collector.
func (replicationCollector) Describe(out chan<- *prometheus.Desc) {
	out <- problemKeysDesc
	out <- pendingVersionsDesc
	out <- pendingAgeDesc
}

// Collect implements prometheus.Collector. A linked region has a series for each kind of problem, even if it is zero.
func (c replicationCollector) Collect(out chan<- prometheus.Metric) {
	status := c.report()
	gauge := func(desc *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
	}
	gauge(pendingVersionsDesc, float64(status.Pending))
	gauge(pendingAgeDesc, status.PendingAge.Seconds())
	for peer, keys := range countProblemKeys(&status) {
		for _, kind := range problemLabels {
			gauge(problemKeysDesc, float64(keys[kind]), peer, string(kind))
		}
	}
}

// countProblemKeys returns the number of keys by the labels peer and problem. Linked regions get their labels first.
func countProblemKeys(status *protocol.ReplicationStatus) map[string]map[protocol.ReplicaProblem]int {
	byPeer := map[string]map[protocol.ReplicaProblem]int{}
	countsOf := func(peer string) map[protocol.ReplicaProblem]int {
		if byPeer[peer] == nil && len(byPeer) >= maxPeerLabels {
			peer = otherPeers
		}
		if byPeer[peer] == nil {
			byPeer[peer] = map[protocol.ReplicaProblem]int{}
		}
		return byPeer[peer]
	}
	for _, peer := range status.Linked {
		countsOf(peer)
	}
	for _, p := range status.Problems {
		countsOf(p.Region)[p.Kind] += p.Keys
	}
	return byPeer
}
