package api

import (
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/conns"
	nodemetrics "meridian/cluster/node/metrics"
	"meridian/cluster/protocol"
)

const (
	// codeOK is the code label of successful responses.
	codeOK = "OK"
	// actionUnknown is the action label of requests that name an unknown action, or were rejected before the action was
	// looked up.
	actionUnknown = "unknown"
)

// metrics holds the API's Prometheus metrics. Label values come from the tables of actions and error codes, never from
// requests.
type metrics struct {
	requests *prometheus.CounterVec
	items    *prometheus.CounterVec
	duration *prometheus.HistogramVec
	inFlight prometheus.Gauge
	panics   prometheus.Counter
	noLease  prometheus.Counter

	failedHandshakes *prometheus.CounterVec

	unknown *actionMetrics
	actions sync.Map // *Action to *actionMetrics
}

// actionMetrics caches the series of one action, to avoid label lookups for each request.
type actionMetrics struct {
	name     string
	ok       prometheus.Counter
	duration prometheus.Observer
}

// newMetrics creates the metrics, and registers them if s.cfg.Metrics is set.
func newMetrics(s *Server) (*metrics, error) {
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "meridian_api_requests_total", Help: "Completed requests, by action and error code (OK on success).",
		}, []string{"action", "code"}),
		items: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "meridian_api_batch_items_total",
			Help: "Items of batch actions, by action and error code (OK on success).",
		}, []string{"action", "code"}),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:                            "meridian_api_request_duration_seconds",
			Help:                            "Time from receiving a request's headers to completing its response.",
			Buckets:                         nodemetrics.LatencyBuckets, // Prometheus ignores native ones by default
			NativeHistogramBucketFactor:     1.2,
			NativeHistogramMaxBucketNumber:  100,
			NativeHistogramMinResetDuration: time.Hour,
		}, []string{"action"}),
		inFlight: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "meridian_api_requests_in_flight", Help: "Requests currently being served.",
		}),
		panics: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "meridian_api_panics_total", Help: "Requests whose handler panicked.",
		}),
		noLease: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "meridian_lease_refused_reads_total", Help: "Callers' requests rejected because this node had no lease.",
		}),
		failedHandshakes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "meridian_api_handshakes_failed_total", Help: "Failed TLS handshakes, by reason.",
		}, []string{"reason"}),
	}
	m.unknown = m.newAction(actionUnknown)
	// export the series at zero, for alerting
	m.requests.WithLabelValues(actionUnknown, protocol.CodeRejectedThrottling)
	for _, reason := range conns.FailureReasons {
		m.failedHandshakes.WithLabelValues(string(reason))
	}
	registry := s.cfg.Metrics
	if registry == nil {
		return m, nil
	}
	gauge := func(name, help string, value func() int) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 {
			return float64(value())
		})
	}
	var problems []error
	for _, c := range []prometheus.Collector{
		m.requests, m.items, m.duration, m.inFlight, m.panics, replicationCollector{s.replicationReport}, pairCollector{s},
		m.noLease, m.failedHandshakes, s.issuers.unknownKeys,
		gauge("meridian_issuers_failing", "Issuers whose keys this node cannot update.", s.issuers.countFailing),
		gauge(
			"meridian_api_deleted_keys_called",
			"Keys that are pending deletion or deleted, and for which this node has rejected a permitted caller's "+
				"cryptographic call in the last 24 hours.", func() int { return len(s.CalledKeys()) },
		),
		gauge("meridian_api_nonces", "Nonces that this node keeps for replay protection.", func() int {
			return s.nonces.Live(s.cfg.Now())
		}),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "meridian_api_nonces_used_ratio",
			Help: "Used share of the limit on nonces of the busiest user, or of all users if that share is higher.",
		}, func() float64 {
			usage := s.NonceUsage()
			return float64(usage.Used) / float64(usage.Max)
		}),
		gauge("meridian_api_connections", "Open connections, counted against limits.connections.", s.guard.Open),
		gauge(
			"meridian_api_request_memory_bytes",
			"Memory charged to in-flight requests and responses, counted against limits.request_memory.", s.memory.Used,
		),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "meridian_api_connections_refused_total",
			Help: "Connections rejected because their address exceeded its connection or memory limit, or a proxy did " +
				"not send the address.",
		}, func() float64 { return float64(s.guard.Rejected()) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "meridian_api_handshakes_abandoned_total",
			Help: "TLS handshakes that were skipped because the client had left before its turn.",
		}, func() float64 { return float64(s.guard.Abandoned()) }),
		gauge("meridian_api_handshakes_waiting", "Connections that wait for their TLS handshake.", func() int {
			return s.HandshakeQueue().Waiting
		}),
	} {
		problems = append(problems, registry.Register(c))
	}
	return m, errors.Join(problems...)
}

func (m *metrics) newAction(name string) *actionMetrics {
	return &actionMetrics{
		name: name, ok: m.requests.WithLabelValues(name, codeOK), duration: m.duration.WithLabelValues(name),
	}
}

// observeConn counts a connection that has closed after a failed TLS handshake.
func (m *metrics) observeConn(c net.Conn, state http.ConnState) {
	if state != http.StateClosed {
		return
	}
	if reason := conns.HandshakeFailure(c); reason != "" {
		m.failedHandshakes.WithLabelValues(string(reason)).Inc()
	}
}

// observe records one request. a is nil if the action is unknown.
func (m *metrics) observe(a *actions.Action, code string, took time.Duration) {
	am := m.unknown
	if a != nil {
		found, ok := m.actions.Load(a)
		if !ok {
			found, _ = m.actions.LoadOrStore(a, m.newAction(a.Name))
		}
		am = found.(*actionMetrics)
	}
	if code == codeOK {
		am.ok.Inc()
	} else {
		m.requests.WithLabelValues(am.name, code).Inc()
	}
	am.duration.Observe(took.Seconds())
}
