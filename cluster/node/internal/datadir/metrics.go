package datadir

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/node/metrics"
)

// Metrics reports rebuilds of the state.
type Metrics struct {
	fetching   prometheus.Gauge
	rebuilds   *prometheus.CounterVec
	unrepaired prometheus.Gauge
	rebuiltAt  prometheus.Gauge
}

// NewMetrics creates the metrics and adds them to r.
func NewMetrics(r metrics.Registry) *Metrics {
	rebuildSources := []string{"log", restoreSnapshot.String(), snapshotState.String(), fetchState.String()}
	return &Metrics{
		fetching: r.Gauge(
			"meridian_state_seeding", "1 while the node is waiting to fetch the region's state from another node.",
		),
		rebuilds: r.CounterVec(
			"meridian_state_rebuilds_total",
			"State rebuilds at the start of this process, by source: log, snapshot (this node's own), state (a new "+
				"snapshot was taken of it), peer.",
			"source",
			rebuildSources,
		),
		unrepaired: r.Gauge(
			"meridian_state_corrupt", "1 while the state or the newest snapshot is corrupt, and the node cannot repair it.",
		),
		rebuiltAt: r.Gauge(
			"meridian_state_rebuilt_timestamp_seconds",
			"Unix time at which the state was rebuilt when this process started, or 0 if it was not.",
		),
	}
}

// recordRebuild counts a rebuild of the state from the named source.
func (m *Metrics) recordRebuild(source string, at time.Time) {
	m.rebuilds.WithLabelValues(source).Inc()
	m.rebuiltAt.Set(float64(at.Unix()))
}
