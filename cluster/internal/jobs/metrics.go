package jobs

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Metrics are the leader's metrics about key rotation.
type Metrics struct {
	rotationsHeld, versionsWaiting prometheus.Gauge
	badVersions                    prometheus.Counter
}

// NewMetrics creates and registers the metrics.
func NewMetrics(registerer prometheus.Registerer) *Metrics {
	factory := promauto.With(registerer)
	return &Metrics{
		rotationsHeld: factory.NewGauge(prometheus.GaugeOpts{
			Name: "meridian_cluster_rotations_held",
			Help: "1 on a leader that does not rotate keys that are due, " +
				"because the versions that limits.key_versions has left are kept for new keys.",
		}),
		versionsWaiting: factory.NewGauge(prometheus.GaugeOpts{
			Name: "meridian_cluster_versions_waiting",
			Help: "Key versions that wait to become primary, as the leader last saw them; 0 elsewhere.",
		}),
		badVersions: factory.NewCounter(prometheus.CounterOpts{
			Name: "meridian_cluster_bad_versions_total",
			Help: "Key versions that this node, as the leader, found not to work before they came into use.",
		}),
	}
}

func (m *Metrics) setRotationsBlocked(blocked bool) {
	m.rotationsHeld.Set(0)
	if blocked {
		m.rotationsHeld.Set(1)
	}
}

// ResetLeaderGauges zeroes the gauges when this node stops leading, because the next leader reports them.
func (m *Metrics) ResetLeaderGauges() {
	m.rotationsHeld.Set(0)
	m.versionsWaiting.Set(0)
}
