package node

import (
	"errors"
	"math"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/datadir"
	"meridian/cluster/node/internal/statecheck"
	"meridian/cluster/node/jobs"
	"meridian/cluster/node/metrics"
	"meridian/cluster/protocol"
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
	stalls          prometheus.Counter
	memberDown      *prometheus.GaugeVec

	jobs *jobs.Metrics

	renewals *prometheus.CounterVec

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
	m.stalls = m.registry.Counter(
		"meridian_cluster_stalled_step_downs_total",
		"Times this node stepped down as leader because its own disk or network path kept writes from committing.",
	)
	m.stepDowns = m.registry.CounterVec(
		"meridian_cluster_unheard_total",
		"Times this node stepped down as leader because a quorum could not reach it at its address.",
		"address",
		nil,
	).WithLabelValues(n.cfg.address())
	m.memberDown = promauto.With(m.registry).NewGaugeVec(
		prometheus.GaugeOpts{
			Name: "meridian_cluster_member_down",
			Help: "1 on the leader for each member that does not respond to it.",
		},
		[]string{"member"},
	)
	m.memberDown.WithLabelValues(n.cfg.NodeID) // so that the metric is always exported
	m.jobs = jobs.NewMetrics(m.registry)
	m.rebuild = datadir.NewMetrics(m.registry)
	m.stateCheck = statecheck.NewMetrics(m.registry)
	m.addNodeGauges(n)
	m.addBackupGauges(n)
	m.addExpiryGauges(n)
	m.registry.MustRegister(n.status)
	return m
}

// addRequestMetrics creates the metrics of writes, reads, leases and the Raft log.
func (m *nodeMetrics) addRequestMetrics() {
	m.writes = m.registry.CounterVec(
		"meridian_cluster_writes_total",
		"Writes received by this node, by outcome.", "outcome", outcomeLabels.writes,
	)
	m.writeTime = m.registry.Histogram("meridian_cluster_write_seconds", "Time from receiving a write to its outcome.")
	m.readRounds = m.registry.CounterVec(
		"meridian_cluster_read_index_rounds_total",
		"Read index requests, by outcome. One request serves many reads.", "outcome", outcomeLabels.readRounds,
	)
	m.roundTime = m.registry.Histogram("meridian_cluster_read_index_seconds", "Duration of a read index request.")
	m.storageOps = promauto.With(m.registry).NewHistogramVec(prometheus.HistogramOpts{
		Name:    "meridian_cluster_storage_seconds",
		Help:    "Duration of calls to the on-disk Raft log.",
		Buckets: metrics.LatencyBuckets,
	}, []string{"operation"})
	m.clockAlarmGauge = m.registry.Gauge(
		"meridian_cluster_clock_alarm",
		"1 on a leader that has paused key rotation, key destruction and key material expiry because no quorum of "+
			"voters has a clock close to its own.",
	)
	m.renewals = m.registry.CounterVec(
		"meridian_lease_renewals_total",
		"Lease renewals sent to the leader, by outcome: granted, denied (the recipient is not, or not yet, the "+
			"leader), failed (no response).",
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
	gauge("meridian_cluster_members", "Members of the region, or 0 until this node runs Raft.", func() float64 {
		if !n.life.Running.Load() {
			return 0
		}
		return float64(len(n.raft.Servers()))
	})
	gauge("meridian_cluster_voters", "Voters of the region, or 0 until this node runs Raft.", func() float64 {
		if !n.life.Running.Load() {
			return 0
		}
		return float64(len(admission.SplitBySuffrage(n.raft.Servers(), 0).Voters))
	})
	gauge("meridian_cluster_applied_index", "Index of the last applied command.", func() float64 {
		return float64(n.Applied())
	})
	gauge(
		"meridian_lease_remaining_seconds",
		"Time for which this node may keep serving reads without hearing from the leader.",
		func() float64 {
			if !n.life.Running.Load() {
				return 0
			}
			return max(0, (n.leases.layer.Expiry() - n.cfg.BootTime()).Seconds())
		},
	)
	ofGate := func(value func(*admission.Admitter) int64) func() float64 {
		return func() float64 {
			if gate := n.gate.Load(); gate != nil {
				return float64(value(gate))
			}
			return 0
		}
	}
	gauge(
		"meridian_cluster_rolled_back_timestamp_seconds",
		"Unix time at which this process was admitted with a rolled-back disk, or 0 if it was not.",
		ofGate((*admission.Admitter).RolledBackAt),
	)
	gauge(
		"meridian_cluster_copies",
		"Members for which this node rejected a duplicate process in the last ten minutes.",
		ofGate((*admission.Admitter).DuplicateCount),
	)
	gauge(
		"meridian_cluster_foreign_nodes",
		"Nodes recently seen in a handshake with the data of another region of the same name.",
		ofGate((*admission.Admitter).ForeignNodeCount),
	)
	gauge("meridian_cluster_key_versions", "Key versions in the region.", func() float64 {
		if !n.life.Running.Load() {
			return 0
		}
		// The count is 0 while a snapshot replaces the state.
		totals, _ := store.FromView(n.store, func(v *store.View) (store.Totals, error) { return v.Totals(), nil })
		return float64(totals.Versions)
	})
	gauge("meridian_cluster_key_versions_limit", "This node's limits.key_versions, or 0 if there is no limit.", func() float64 {
		return float64(n.cfg.KeyVersions)
	})
	gauge("meridian_cluster_sealed", "1 while the node is sealed (its keyring is not unwrapped).", func() float64 {
		return metrics.Bool(n.Sealed())
	})
	gauge("meridian_cluster_healthy", "0 after a fatal storage error, otherwise 1.", func() float64 {
		return metrics.Bool(!n.life.Failed())
	})
	gauge("meridian_cluster_writes_waiting", "Writes in flight on this leader.", func() float64 {
		return float64(n.writer.pending.Load())
	})
	gauge(
		"meridian_cluster_commit_delay_seconds",
		"Time that this leader's proposals wait to be committed and applied: the oldest, or one that has just ended.",
		func() float64 {
			if !n.life.Running.Load() {
				return 0
			}
			return n.status.commitDelay().Seconds()
		},
	)
	gauge("meridian_cluster_disk_free_bytes", "Free bytes on the volume of the data directory.", func() float64 {
		left, _ := n.disk.FreeSpace()
		return float64(left)
	})
	promauto.With(m.registry).NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "meridian_certificate_not_after_seconds",
		Help:        "Unix time at which the listener's certificate expires.",
		ConstLabels: prometheus.Labels{"listener": "cluster"},
	}, func() float64 {
		if !n.life.Running.Load() {
			return 0
		}
		return float64(n.transport.CertificateExpiry().Unix())
	})
	gauge(
		"meridian_cluster_disk_failing",
		"1 while the disk is stalled or returns errors, so that the node can store neither a vote nor an entry.",
		func() float64 { return metrics.Bool(n.disk.Problem() != nil) },
	)
	gauge(
		"meridian_cluster_disk_low",
		"1 while the disk is nearly full. The region rejects writes if this node is the leader, or if no quorum has free space.",
		func() float64 { return metrics.Bool(n.disk.Low()) },
	)
}

func (m *nodeMetrics) addBackupGauges(n *Node) {
	status := func() protocol.BackupStatus { return n.backups.scheduler.Status() }
	m.registry.GaugeFunc(
		"meridian_backup_age_seconds",
		"Age of the region's newest verified scheduled backup known to this node, or +Inf if there is none.",
		func() float64 {
			if newest := status().Newest.Time; !newest.IsZero() {
				return max(0, n.cfg.Now().Sub(newest).Seconds())
			}
			return math.Inf(1)
		},
	)
	m.registry.GaugeFunc(
		"meridian_backup_interval_seconds",
		"This node's backups.every, or 0 if it takes no backups.", func() float64 { return status().Every.Seconds() },
	)
	m.registry.GaugeFunc(
		"meridian_backup_missing_versions",
		"Key versions that are not in the newest scheduled backup.",
		func() float64 { return float64(status().Unbacked) },
	)
	m.registry.GaugeFunc(
		"meridian_backup_failing",
		"1 if this node's last attempt to write a backup or the list of destroyed keys failed.",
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
