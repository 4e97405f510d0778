package jobs

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Metrics are the leader's metrics about scheduled key operations.
type Metrics struct {
	rotationsHeld, versionsWaiting prometheus.Gauge
	badVersions                    prometheus.Counter
	overdueKeys                    atomic.Int64
}

// NewMetrics creates and registers the metrics.
func NewMetrics(registerer prometheus.Registerer) *Metrics {
	factory := promauto.With(registerer)
	m := &Metrics{
		rotationsHeld: factory.NewGauge(prometheus.GaugeOpts{
			Name: "meridian_cluster_rotations_held",
			Help: "1 on a leader that has paused scheduled rotations because the versions remaining under " +
				"limits.key_versions are reserved for new keys.",
		}),
		versionsWaiting: factory.NewGauge(prometheus.GaugeOpts{
			Name: "meridian_cluster_versions_waiting",
			Help: "Key versions waiting to become primary, as last seen by the leader; 0 on other nodes.",
		}),
		badVersions: factory.NewCounter(prometheus.CounterOpts{
			Name: "meridian_cluster_bad_versions_total",
			Help: "Key versions that failed the self-check on this node, as leader, before they were used.",
		}),
	}
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "meridian_cluster_overdue_keys",
		Help: "Keys whose scheduled rotation, expiry or deletion is over 10 minutes late, up to 100,000; 0 except on " +
			"the leader.",
	}, func() float64 { return float64(m.OverdueKeys()) })
	return m
}

// OverdueKeys returns the last result of [Jobs.CountOverdue].
func (m *Metrics) OverdueKeys() int { return int(m.overdueKeys.Load()) }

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
	m.overdueKeys.Store(0)
}
