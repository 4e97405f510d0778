package datadir

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/internal/metrics"
)

// rebuilt notes that the state was rebuilt.
func (m *RebuildMetrics) rebuilt(source string, at time.Time) {
	m.rebuilds.WithLabelValues(source).Inc()
	m.rebuiltAt.Set(float64(at.Unix()))
}

type RebuildMetrics struct {
	seeding   prometheus.Gauge
	rebuilds  *prometheus.CounterVec
	rebuiltAt prometheus.Gauge
}

func NewRebuildMetrics(r metrics.Registry) *RebuildMetrics {
	rebuildSources := []string{"log", restoreSnapshot.String(), labelState.String(), fetchState.String()}
	return &RebuildMetrics{
		seeding:   r.Gauge("meridian_state_seeding", "1 while the node waits for another node to give it the region's state."),
		rebuilds:  r.Counters("meridian_state_rebuilds_total", "Starts of this process at which the state was rebuilt, by what from: log, snapshot (of this node), state (which got a new snapshot), peer.", "source", rebuildSources),
		rebuiltAt: r.Gauge("meridian_state_rebuilt_timestamp_seconds", "When the state was rebuilt at the start of this process; 0: it was not."),
	}
}
