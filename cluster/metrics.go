package cluster

import (
	"errors"
	"fmt"
	"math"
	"time"

	gometrics "github.com/hashicorp/go-metrics/compat"
	gometricsprom "github.com/hashicorp/go-metrics/compat/prometheus"
	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/jobs"
	"meridian/cluster/members"
	"meridian/store"
)

// metrics are a node's own figures, beside Raft's.
type metrics struct {
	all registry

	writes     *prometheus.CounterVec
	writeTime  prometheus.Histogram
	readRounds *prometheus.CounterVec
	roundTime  prometheus.Histogram
	storageOps *prometheus.HistogramVec
	clocks     prometheus.Gauge
	unheard    prometheus.Counter
	down       *prometheus.GaugeVec

	jobs *jobs.Metrics

	leaseRefusals prometheus.Counter
	renewals      *prometheus.CounterVec

	rebuild    *rebuildMetrics
	stateCheck *comparerMetrics
}

const (
	renewalGranted = "granted"
	renewalDenied  = "denied"
	renewalFailed  = "failed"
)

// latencies are the buckets of all durations here, in seconds.
var latencies = prometheus.ExponentialBuckets(0.0001, 2.5, 14)

// outcomes has, for every counter by outcome, the values that are shown from the
// start: an alert on the rise of one has to see it at 0.
var outcomes = struct{ writes, readRounds, renewals []string }{
	writes:     []string{"decided", "unknown", "throttled", "disk_full", "unavailable", "refused"},
	readRounds: []string{"answered", "failed"},
	renewals:   []string{renewalGranted, renewalDenied, renewalFailed},
}

func newMetrics(n *Node) *metrics {
	m := &metrics{all: newRegistry()}
	m.makeCalls()
	m.unheard = m.all.counters("meridian_cluster_unheard_total", "Times that this node gave leadership up because no majority of the others reached it at its address.", "address", nil).WithLabelValues(n.cfg.address())
	m.down = promauto.With(m.all).NewGaugeVec(prometheus.GaugeOpts{Name: "meridian_cluster_member_down", Help: "1 on the leader for each member that does not answer it."}, []string{"member"})
	m.down.WithLabelValues(n.cfg.NodeID) // so that the family is always there
	m.jobs = jobs.NewMetrics(m.all)
	m.rebuild = newRebuildMetrics(m.all)
	m.stateCheck = newComparerMetrics(m.all)
	m.makeNode(n)
	m.makeBackups(n)
	m.all.MustRegister(n.status)
	return m
}

// makeCalls makes the figures of writes, reads and the disk under them.
func (m *metrics) makeCalls() {
	m.writes = m.all.counters("meridian_cluster_writes_total", "Writes taken by this node, by how they ended.", "outcome", outcomes.writes)
	m.writeTime = m.all.histogram("meridian_cluster_write_seconds", "Time from taking a write to its outcome.")
	m.readRounds = m.all.counters("meridian_cluster_read_index_rounds_total", "Questions for a read index, each for many reads, by outcome.", "outcome", outcomes.readRounds)
	m.roundTime = m.all.histogram("meridian_cluster_read_index_seconds", "Time of one question for a read index.")
	m.storageOps = promauto.With(m.all).NewHistogramVec(prometheus.HistogramOpts{
		Name: "meridian_cluster_storage_seconds", Help: "Time of calls to the Raft log on disk.", Buckets: latencies,
	}, []string{"operation"})
	m.clocks = m.all.gauge("meridian_cluster_clock_alarm", "1 on a leader that rotates and destroys no keys, and has no material expire, because no quorum of the voters has a clock close to its own.")
	m.leaseRefusals = m.all.counter("meridian_lease_refused_reads_total", "Reads refused because this node had no lease.")
	m.renewals = m.all.counters("meridian_lease_renewals_total", "Lease renewals sent to the leader, by what became of them: granted, denied (it does not lead, or not yet), failed (no answer).", "outcome", outcomes.renewals)
}

// makeNode makes the figures that are read off the node when they are asked for.
func (m *metrics) makeNode(n *Node) {
	gauge := m.all.gaugeFunc
	gauge("meridian_raft_is_leader", "1 on the leader, 0 elsewhere.", func() float64 { return flag(n.life.Running.Load() && n.raft.State() == raft.Leader) })
	gauge("meridian_raft_term", "Raft's current term.", func() float64 {
		if !n.life.Running.Load() {
			return 0
		}
		return float64(n.raft.CurrentTerm())
	})
	gauge("meridian_cluster_applied_index", "Index of the last applied command.", func() float64 { return float64(n.Applied()) })
	gauge("meridian_lease_remaining_seconds", "Time for which this node may still answer without hearing from the leader.", func() float64 {
		if !n.life.Running.Load() {
			return 0
		}
		return max(0, (n.leases.layer.Until() - n.cfg.BootTime()).Seconds())
	})
	ofGate := func(value func(*members.Gate) int64) func() float64 {
		return func() float64 {
			if gate := n.gate.Load(); gate != nil {
				return float64(value(gate))
			}
			return 0
		}
	}
	gauge("meridian_cluster_rolled_back_timestamp_seconds", "When this process was let in with a disk that had gone back to an earlier state; 0: it was not.", ofGate((*members.Gate).RolledBack))
	gauge("meridian_cluster_copies", "Members of which this node has turned a second process away in the last ten minutes.", ofGate((*members.Gate).Copies))
	gauge("meridian_cluster_foreign_nodes", "Nodes that have lately greeted or answered with the data of another region of the same name.", ofGate((*members.Gate).Foreigners))
	gauge("meridian_cluster_key_versions", "Key versions of the region.", func() float64 {
		if !n.life.Running.Load() {
			return 0
		}
		totals, _ := store.FromView(n.store, func(v *store.View) (store.Totals, error) { return v.Totals(), nil }) // 0 while the state is replaced
		return float64(totals.Versions)
	})
	gauge("meridian_cluster_key_versions_limit", "limits.key_versions of this node; 0: none.", func() float64 { return float64(n.cfg.KeyVersions) })
	gauge("meridian_cluster_sealed", "1 while the keyring is not open.", func() float64 { return flag(n.Sealed()) })
	gauge("meridian_cluster_healthy", "0 after a fault of storage.", func() float64 { return flag(!n.life.Failed()) })
	gauge("meridian_cluster_writes_waiting", "Writes under way at this leader.", func() float64 { return float64(n.writer.waiting.Load()) })
	gauge("meridian_cluster_disk_free_bytes", "Free bytes on the volume of the data folder.", func() float64 { left, _ := n.disk.Room(); return float64(left) })
	promauto.With(m.all).NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "meridian_certificate_not_after_seconds",
		Help:        "When the listener's certificate expires, in seconds since 1970.",
		ConstLabels: prometheus.Labels{"listener": "cluster"},
	}, func() float64 {
		if !n.life.Running.Load() {
			return 0
		}
		return float64(n.transport.CertificateEnd().Unix())
	})
	gauge("meridian_cluster_disk_low", "1 while the disk is nearly full: as a leader the node then refuses writes, and so does the region if no majority has room.", func() float64 { return flag(n.disk.Low()) })
}

func (m *metrics) makeBackups(n *Node) {
	status := func() protocol.BackupStatus { return n.backups.service.scheduler.Status() }
	m.all.gaugeFunc("meridian_backup_age_seconds", "Age of the region's newest scheduled backup that was checked, as far as this node knows; +Inf: there is none.", func() float64 {
		if newest := status().Newest.Time; !newest.IsZero() {
			return max(0, n.cfg.Now().Sub(newest).Seconds())
		}
		return math.Inf(1)
	})
	m.all.gaugeFunc("meridian_backup_interval_seconds", "backups.every of this node; 0: it makes no backups.", func() float64 { return status().Every.Seconds() })
	m.all.gaugeFunc("meridian_backup_missing_versions", "Key versions that the newest scheduled backup does not have.", func() float64 { return float64(status().Unbacked) })
	m.all.gaugeFunc("meridian_backup_failing", "1 while this node's last backup, or its last list of destroyed keys, has failed.", func() float64 { return flag(status().Error != "") })
}

func (r registry) gaugeFunc(name, help string, value func() float64) {
	promauto.With(r.Registry).NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value)
}

func (r registry) counters(name, help, label string, values []string) *prometheus.CounterVec {
	c := promauto.With(r.Registry).NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label})
	for _, value := range values {
		c.WithLabelValues(value)
	}
	return c
}

func (r registry) counter(name, help string) prometheus.Counter {
	return promauto.With(r.Registry).NewCounter(prometheus.CounterOpts{Name: name, Help: help})
}

func (r registry) gauge(name, help string) prometheus.Gauge {
	return promauto.With(r.Registry).NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
}

// histogram is one of durations, in seconds.
func (r registry) histogram(name, help string) prometheus.Histogram {
	return promauto.With(r.Registry).NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: latencies})
}

func flag(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// register makes the figures visible, Raft's among them. Raft knows only one
// sink in a process: with several nodes the last one to register has it.
func (r registry) register(to prometheus.Registerer) error {
	if to == nil {
		return nil
	}
	// Through the compat packages, because that is what Raft feeds; and without
	// expiry, so that a quiet region keeps its families.
	sink, err := gometricsprom.NewPrometheusSinkFrom(gometricsprom.PrometheusOpts{Registerer: r.Registry, Name: "meridian_raft_sink"})
	if err == nil {
		err = to.Register(r.Registry)
	}
	if err != nil {
		return fmt.Errorf("metrics: %w", err)
	}
	cfg := gometrics.DefaultConfig("")
	cfg.EnableHostname = false
	cfg.EnableRuntimeMetrics = false
	cfg.EnableHostnameLabel = false
	_, err = gometrics.NewGlobal(cfg, sink)
	return err
}

func (m *metrics) write(took time.Duration, err error) {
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

func (m *metrics) readRound(took time.Duration, err error) {
	if err != nil {
		m.readRounds.WithLabelValues("failed").Inc()
		return
	}
	m.readRounds.WithLabelValues("answered").Inc()
	m.roundTime.Observe(took.Seconds())
}

// rebuilt notes that the state was rebuilt.
func (m *rebuildMetrics) rebuilt(source string, at time.Time) {
	m.rebuilds.WithLabelValues(source).Inc()
	m.rebuiltAt.Set(float64(at.Unix()))
}

// compared notes what a comparison of states came to.
func (m *comparerMetrics) compared(v verdict, differs bool, at time.Time) {
	m.comparisons.WithLabelValues(v.String()).Inc()
	m.differs.Set(flag(differs))
	if v == agreed {
		m.comparedAt.Set(float64(at.Unix()))
	}
}

func (m *metrics) storage(operation string, took time.Duration) {
	m.storageOps.WithLabelValues(operation).Observe(took.Seconds())
}

func (m *metrics) clockAlarm(on bool) { m.clocks.Set(flag(on)) }

// notLeading takes back what only a leader says: the next one's clock and looks count.
func (m *metrics) notLeading() {
	m.clockAlarm(false)
	m.jobs.NotLeading()
}

type registry struct{ *prometheus.Registry }

func newRegistry() registry { return registry{prometheus.NewRegistry()} }

type rebuildMetrics struct {
	seeding   prometheus.Gauge
	rebuilds  *prometheus.CounterVec
	rebuiltAt prometheus.Gauge
}

func newRebuildMetrics(r registry) *rebuildMetrics {
	rebuildSources := []string{"log", restoreSnapshot.String(), labelState.String(), fetchState.String()}
	return &rebuildMetrics{
		seeding:   r.gauge("meridian_state_seeding", "1 while the node waits for another node to give it the region's state."),
		rebuilds:  r.counters("meridian_state_rebuilds_total", "Starts of this process at which the state was rebuilt, by what from: log, snapshot (of this node), state (which got a new snapshot), peer.", "source", rebuildSources),
		rebuiltAt: r.gauge("meridian_state_rebuilt_timestamp_seconds", "When the state was rebuilt at the start of this process; 0: it was not."),
	}
}

type comparerMetrics struct {
	comparedAt  prometheus.Gauge
	comparisons *prometheus.CounterVec
	differs     prometheus.Gauge
}

func newComparerMetrics(r registry) *comparerMetrics {
	outcomes := []string{agreed.String(), unsettled.String(), outvoted.String()}
	return &comparerMetrics{
		comparedAt:  r.gauge("meridian_state_compared_timestamp_seconds", "When the state was last found equal to that of a majority of the region."),
		comparisons: r.counters("meridian_state_comparisons_total", "Comparisons of the state with the other nodes', by what they came to: agreed, unsettled (no majority known), outvoted.", "outcome", outcomes),
		differs:     r.gauge("meridian_state_differs", "1 when the last comparison found another state at the same index on some node."),
	}
}
