package cluster

import (
	"errors"
	"math"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/datadir"
	"meridian/cluster/internal/jobs"
	"meridian/cluster/internal/metrics"
	"meridian/cluster/internal/statecheck"
	"meridian/cluster/members"
	"meridian/store"
)

// nodeMetrics holds the node's Prometheus metrics, apart from those of Raft.
type nodeMetrics struct {
	registry metrics.Registry

	writes          *prometheus.CounterVec
	writeTime       prometheus.Histogram
	readRounds      *prometheus.CounterVec
	roundTime       prometheus.Histogram
	storageOps      *prometheus.HistogramVec
	clockAlarmGauge prometheus.Gauge
	stepDowns       prometheus.Counter
	memberDown      *prometheus.GaugeVec

	jobs *jobs.Metrics

	readsWithoutLease prometheus.Counter
	renewals          *prometheus.CounterVec

	rebuild    *datadir.Metrics
	stateCheck *statecheck.Metrics
}

const (
	renewalGranted = "granted"
	renewalDenied  = "denied"
	renewalFailed  = "failed"
)

// outcomeLabels lists the label values of each counter by outcome. They are exported from the start, because an alert
// on an increase must first see the counter at 0.
var outcomeLabels = struct{ writes, readRounds, renewals []string }{
	writes:     []string{"decided", "unknown", "throttled", "disk_full", "unavailable", "refused"},
	readRounds: []string{"answered", "failed"},
	renewals:   []string{renewalGranted, renewalDenied, renewalFailed},
}

func newMetrics(n *Node) *nodeMetrics {
	m := &nodeMetrics{registry: metrics.NewRegistry()}
	m.addRequestMetrics()
	m.stepDowns = m.registry.CounterVec(
		"meridian_cluster_unheard_total",
		"Times that this node gave leadership up because no majority of the others reached it at its address.",
		"address",
		nil,
	).WithLabelValues(n.cfg.address())
	m.memberDown = promauto.With(m.registry).NewGaugeVec(
		prometheus.GaugeOpts{
			Name: "meridian_cluster_member_down",
			Help: "1 on the leader for each member that does not answer it.",
		},
		[]string{"member"},
	)
	m.memberDown.WithLabelValues(n.cfg.NodeID) // so that the metric is always exported
	m.jobs = jobs.NewMetrics(m.registry)
	m.rebuild = datadir.NewMetrics(m.registry)
	m.stateCheck = statecheck.NewMetrics(m.registry)
	m.addNodeGauges(n)
	m.addBackupGauges(n)
	m.registry.MustRegister(n.status)
	return m
}

// addRequestMetrics creates the metrics of writes, reads, leases and the Raft log.
func (m *nodeMetrics) addRequestMetrics() {
	m.writes = m.registry.CounterVec(
		"meridian_cluster_writes_total",
		"Writes taken by this node, by how they ended.", "outcome", outcomeLabels.writes,
	)
	m.writeTime = m.registry.Histogram("meridian_cluster_write_seconds", "Time from taking a write to its outcome.")
	m.readRounds = m.registry.CounterVec(
		"meridian_cluster_read_index_rounds_total",
		"Questions for a read index, each for many reads, by outcome.", "outcome", outcomeLabels.readRounds,
	)
	m.roundTime = m.registry.Histogram("meridian_cluster_read_index_seconds", "Time of one question for a read index.")
	m.storageOps = promauto.With(m.registry).NewHistogramVec(prometheus.HistogramOpts{
		Name:    "meridian_cluster_storage_seconds",
		Help:    "Time of calls to the Raft log on disk.",
		Buckets: metrics.LatencyBuckets,
	}, []string{"operation"})
	m.clockAlarmGauge = m.registry.Gauge(
		"meridian_cluster_clock_alarm",
		"1 on a leader that rotates and destroys no keys, and has no material expire, "+
			"because no quorum of the voters has a clock close to its own.",
	)
	m.readsWithoutLease = m.registry.Counter(
		"meridian_lease_refused_reads_total", "Reads refused because this node had no lease.",
	)
	m.renewals = m.registry.CounterVec(
		"meridian_lease_renewals_total",
		"Lease renewals sent to the leader, by what became of them: "+
			"granted, denied (it does not lead, or not yet), failed (no answer).",
		"outcome",
		outcomeLabels.renewals,
	)
}

// addNodeGauges creates the gauges that read their value from the node at each scrape.
func (m *nodeMetrics) addNodeGauges(n *Node) {
	gauge := m.registry.GaugeFunc
	gauge("meridian_raft_is_leader", "1 on the leader, 0 elsewhere.", func() float64 {
		return metrics.Bool(n.life.Running.Load() && n.raft.State() == raft.Leader)
	})
	gauge("meridian_raft_term", "Raft's current term.", func() float64 {
		if !n.life.Running.Load() {
			return 0
		}
		return float64(n.raft.CurrentTerm())
	})
	gauge("meridian_cluster_applied_index", "Index of the last applied command.", func() float64 {
		return float64(n.Applied())
	})
	gauge(
		"meridian_lease_remaining_seconds",
		"Time for which this node may still answer without hearing from the leader.",
		func() float64 {
			if !n.life.Running.Load() {
				return 0
			}
			return max(0, (n.leases.layer.Expiry() - n.cfg.BootTime()).Seconds())
		},
	)
	ofGate := func(value func(*members.Admitter) int64) func() float64 {
		return func() float64 {
			if gate := n.gate.Load(); gate != nil {
				return float64(value(gate))
			}
			return 0
		}
	}
	gauge(
		"meridian_cluster_rolled_back_timestamp_seconds",
		"When this process was let in with a disk that had gone back to an earlier state; 0: it was not.",
		ofGate((*members.Admitter).RolledBackAt),
	)
	gauge(
		"meridian_cluster_copies",
		"Members of which this node has turned a second process away in the last ten minutes.",
		ofGate((*members.Admitter).DuplicateCount),
	)
	gauge(
		"meridian_cluster_foreign_nodes",
		"Nodes that have lately greeted or answered with the data of another region of the same name.",
		ofGate((*members.Admitter).ForeignNodeCount),
	)
	gauge("meridian_cluster_key_versions", "Key versions of the region.", func() float64 {
		if !n.life.Running.Load() {
			return 0
		}
		// The count is 0 while a snapshot replaces the state.
		totals, _ := store.FromView(n.store, func(v *store.View) (store.Totals, error) { return v.Totals(), nil })
		return float64(totals.Versions)
	})
	gauge("meridian_cluster_key_versions_limit", "limits.key_versions of this node; 0: none.", func() float64 {
		return float64(n.cfg.KeyVersions)
	})
	gauge("meridian_cluster_sealed", "1 while the keyring is not open.", func() float64 {
		return metrics.Bool(n.Sealed())
	})
	gauge("meridian_cluster_healthy", "0 after a fault of storage.", func() float64 {
		return metrics.Bool(!n.life.Failed())
	})
	gauge("meridian_cluster_writes_waiting", "Writes under way at this leader.", func() float64 {
		return float64(n.writer.pending.Load())
	})
	gauge("meridian_cluster_disk_free_bytes", "Free bytes on the volume of the data folder.", func() float64 {
		left, _ := n.disk.FreeSpace()
		return float64(left)
	})
	promauto.With(m.registry).NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "meridian_certificate_not_after_seconds",
		Help:        "When the listener's certificate expires, in seconds since 1970.",
		ConstLabels: prometheus.Labels{"listener": "cluster"},
	}, func() float64 {
		if !n.life.Running.Load() {
			return 0
		}
		return float64(n.transport.CertificateExpiry().Unix())
	})
	gauge(
		"meridian_cluster_disk_low",
		"1 while the disk is nearly full: as a leader the node then refuses writes, "+
			"and so does the region if no majority has room.",
		func() float64 { return metrics.Bool(n.disk.Low()) },
	)
}

func (m *nodeMetrics) addBackupGauges(n *Node) {
	status := func() protocol.BackupStatus { return n.backups.service.Scheduler.Status() }
	m.registry.GaugeFunc(
		"meridian_backup_age_seconds",
		"Age of the region's newest scheduled backup that was checked, as far as this node knows; +Inf: there is none.",
		func() float64 {
			if newest := status().Newest.Time; !newest.IsZero() {
				return max(0, n.cfg.Now().Sub(newest).Seconds())
			}
			return math.Inf(1)
		},
	)
	m.registry.GaugeFunc(
		"meridian_backup_interval_seconds",
		"backups.every of this node; 0: it makes no backups.", func() float64 { return status().Every.Seconds() },
	)
	m.registry.GaugeFunc(
		"meridian_backup_missing_versions",
		"Key versions that the newest scheduled backup does not have.",
		func() float64 { return float64(status().Unbacked) },
	)
	m.registry.GaugeFunc(
		"meridian_backup_failing",
		"1 while this node's last backup, or its last list of destroyed keys, has failed.",
		func() float64 { return metrics.Bool(status().Error != "") },
	)
}

func (m *nodeMetrics) observeWrite(took time.Duration, err error) {
	outcome := "decided"
	switch {
	case err == nil:
	case errors.Is(err, ErrOutcomeUnknown):
		outcome = "unknown"
	case errors.Is(err, ErrThrottled):
		outcome = "throttled"
	case errors.Is(err, ErrDiskFull):
		outcome = "disk_full"
	case errors.Is(err, ErrUnavailable):
		outcome = "unavailable"
	default:
		outcome = "refused"
	}
	m.writes.WithLabelValues(outcome).Inc()
	m.writeTime.Observe(took.Seconds())
}

func (m *nodeMetrics) observeReadRound(took time.Duration, err error) {
	if err != nil {
		m.readRounds.WithLabelValues("failed").Inc()
		return
	}
	m.readRounds.WithLabelValues("answered").Inc()
	m.roundTime.Observe(took.Seconds())
}

func (m *nodeMetrics) observeStorage(operation string, took time.Duration) {
	m.storageOps.WithLabelValues(operation).Observe(took.Seconds())
}

func (m *nodeMetrics) setClockAlarm(on bool) { m.clockAlarmGauge.Set(metrics.Bool(on)) }

// resetLeaderMetrics clears the metrics that only a leader reports, so that alerts follow the next leader.
func (m *nodeMetrics) resetLeaderMetrics() {
	m.setClockAlarm(false)
	m.jobs.ResetLeaderGauges()
}
