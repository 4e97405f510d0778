package statecheck

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/internal/metrics"
)

// Metrics reports the results of comparisons.
type Metrics struct {
	comparedAt  prometheus.Gauge
	comparisons *prometheus.CounterVec
	differs     prometheus.Gauge
}

// NewMetrics creates the metrics and adds them to r.
func NewMetrics(r metrics.Registry) *Metrics {
	outcomes := []string{agreed.String(), unsettled.String(), outvoted.String()}
	return &Metrics{
		comparedAt: r.Gauge(
			"meridian_state_compared_timestamp_seconds",
			"When the state was last found equal to that of a majority of the region.",
		),
		comparisons: r.CounterVec(
			"meridian_state_comparisons_total",
			"Comparisons of the state with the other nodes', by what they came to: "+
				"agreed, unsettled (no majority known), outvoted.",
			"outcome",
			outcomes,
		),
		differs: r.Gauge(
			"meridian_state_differs", "1 when the last comparison found another state at the same index on some node.",
		),
	}
}

// record counts the result of a comparison.
func (m *Metrics) record(v verdict, differs bool, at time.Time) {
	m.comparisons.WithLabelValues(v.String()).Inc()
	m.differs.Set(metrics.Bool(differs))
	if v == agreed {
		m.comparedAt.Set(float64(at.Unix()))
	}
}
