package k8splugin

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// method names a call of KMS v2 in logs and metrics.
type method string

const (
	methodStatus  method = "Status"
	methodEncrypt method = "Encrypt"
	methodDecrypt method = "Decrypt"
)

type metrics struct {
	registry *prometheus.Registry
	requests *prometheus.CounterVec
	duration *prometheus.HistogramVec
	healthy  prometheus.Gauge
	keyID    *prometheus.GaugeVec
}

func newMetrics() *metrics {
	const prefix = "meridian_k8s_plugin_"
	registry := prometheus.NewRegistry()
	factory := promauto.With(registry)
	m := &metrics{
		registry: registry,
		requests: factory.NewCounterVec(prometheus.CounterOpts{
			Name: prefix + "requests_total",
			Help: "Calls by method and result (ok or error).",
		}, []string{"method", "result"}),
		duration: factory.NewHistogramVec(prometheus.HistogramOpts{
			Name:    prefix + "request_duration_seconds",
			Help:    "Duration of calls, including failover and retries.",
			Buckets: []float64{0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1, 2, 3},
		}, []string{"method"}),
		healthy: factory.NewGauge(prometheus.GaugeOpts{
			Name: prefix + "healthy",
			Help: "1 if the last encryption succeeded and, in a health check, could be decrypted.",
		}),
		keyID: factory.NewGaugeVec(prometheus.GaugeOpts{
			Name: prefix + "key_info",
			Help: "Always 1. The label is the key_id of the last successful encryption.",
		}, []string{"key_id"}),
	}
	// A counter must exist before its first increase, or a rate misses that increase.
	for _, name := range []method{methodStatus, methodEncrypt, methodDecrypt} {
		m.requests.WithLabelValues(string(name), "ok")
		m.requests.WithLabelValues(string(name), "error")
	}
	return m
}

func (m *metrics) observe(name method, duration time.Duration, err error) {
	result := "ok"
	if err != nil {
		result = "error"
	}
	m.requests.WithLabelValues(string(name), result).Inc()
	m.duration.WithLabelValues(string(name)).Observe(duration.Seconds())
}

func (m *metrics) setKeyID(keyID string) {
	m.keyID.Reset()
	m.keyID.WithLabelValues(keyID).Set(1)
}
