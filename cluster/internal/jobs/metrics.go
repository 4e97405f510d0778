package jobs

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Metrics are the figures of new key versions, which the leader looks after.
type Metrics struct {
	rotationsHeld, versionsWaiting prometheus.Gauge
	badVersions                    prometheus.Counter
}

// NewMetrics makes and registers them.
func NewMetrics(to prometheus.Registerer) *Metrics {
	with := promauto.With(to)
	return &Metrics{
		rotationsHeld: with.NewGauge(prometheus.GaugeOpts{Name: "meridian_cluster_rotations_held",
			Help: "1 on a leader that does not rotate keys that are due, because the versions that limits.key_versions has left are kept for new keys."}),
		versionsWaiting: with.NewGauge(prometheus.GaugeOpts{Name: "meridian_cluster_versions_waiting",
			Help: "Key versions that wait to become primary, as the leader last saw them; 0 elsewhere."}),
		badVersions: with.NewCounter(prometheus.CounterOpts{Name: "meridian_cluster_bad_versions_total",
			Help: "Key versions that this node, as the leader, found not to work before they came into use."}),
	}
}

func (m *Metrics) hold(on bool) {
	m.rotationsHeld.Set(0)
	if on {
		m.rotationsHeld.Set(1)
	}
}

// NotLeading takes back what only a leader says: the next one's looks count.
func (m *Metrics) NotLeading() {
	m.rotationsHeld.Set(0)
	m.versionsWaiting.Set(0)
}
