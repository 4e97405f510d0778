package statecheck

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/node/metrics"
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
			"Unix time at which the state last matched that of a quorum of the region.",
		),
		comparisons: r.CounterVec(
			"meridian_state_comparisons_total",
			"Comparisons of the state with the other nodes', by outcome: agreed, unsettled (no known majority), outvoted.",
			"outcome",
			outcomes,
		),
		differs: r.Gauge(
			"meridian_state_differs", "1 if the last comparison found a node with a different state at the same index.",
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
