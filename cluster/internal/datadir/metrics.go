package datadir

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/internal/metrics"
)

// Metrics reports rebuilds of the state.
type Metrics struct {
	fetching  prometheus.Gauge
	rebuilds  *prometheus.CounterVec
	rebuiltAt prometheus.Gauge
}

// NewMetrics creates the metrics and adds them to r.
func NewMetrics(r metrics.Registry) *Metrics {
	rebuildSources := []string{"log", restoreSnapshot.String(), snapshotState.String(), fetchState.String()}
	return &Metrics{
		fetching: r.Gauge(
			"meridian_state_seeding", "1 while the node waits for another node to give it the region's state.",
		),
		rebuilds: r.CounterVec(
			"meridian_state_rebuilds_total",
			"Starts of this process at which the state was rebuilt, by what from: "+
				"log, snapshot (of this node), state (which got a new snapshot), peer.",
			"source",
			rebuildSources,
		),
		rebuiltAt: r.Gauge(
			"meridian_state_rebuilt_timestamp_seconds",
			"When the state was rebuilt at the start of this process; 0: it was not.",
		),
	}
}

// recordRebuild counts a rebuild of the state from the named source.
func (m *Metrics) recordRebuild(source string, at time.Time) {
	m.rebuilds.WithLabelValues(source).Inc()
	m.rebuiltAt.Set(float64(at.Unix()))
}
