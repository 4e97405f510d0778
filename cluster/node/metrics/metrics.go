// Package metrics has the Prometheus registry that the parts of a node add their metrics to.
package metrics

import (
	"fmt"

	gometrics "github.com/hashicorp/go-metrics/compat"
	gometricsprom "github.com/hashicorp/go-metrics/compat/prometheus"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Registry holds the metrics of one node, so that they can be registered and unregistered together.
type Registry struct{ *prometheus.Registry }

// NewRegistry returns an empty Registry.
func NewRegistry() Registry { return Registry{prometheus.NewRegistry()} }

// LatencyBuckets are the buckets of all latency histograms of a node, in seconds.
var LatencyBuckets = prometheus.ExponentialBuckets(0.0001, 2.5, 14)

// GaugeFunc adds a gauge that calls value at each scrape.
func (r Registry) GaugeFunc(name, help string, value func() float64) {
	promauto.With(r.Registry).NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value)
}

// CounterVec adds a counter with one label. The given label values are exported from the start, at 0.
func (r Registry) CounterVec(name, help, label string, values []string) *prometheus.CounterVec {
	c := promauto.With(r.Registry).NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label})
	for _, value := range values {
		c.WithLabelValues(value)
	}
	return c
}

// Counter adds a counter.
func (r Registry) Counter(name, help string) prometheus.Counter {
	return promauto.With(r.Registry).NewCounter(prometheus.CounterOpts{Name: name, Help: help})
}

// Gauge adds a gauge.
func (r Registry) Gauge(name, help string) prometheus.Gauge {
	return promauto.With(r.Registry).NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
}

// Histogram adds a histogram of durations in seconds.
func (r Registry) Histogram(name, help string) prometheus.Histogram {
	return promauto.With(r.Registry).NewHistogram(prometheus.HistogramOpts{
		Name:    name,
		Help:    help,
		Buckets: LatencyBuckets,
	})
}

// Bool returns 1 for true and 0 for false.
func Bool(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// Publish registers the node's metrics and Raft's with to. It does nothing if to is nil. Raft has only one sink per
// process, so with several nodes the last one to publish gets Raft's metrics.
func (r Registry) Publish(to prometheus.Registerer) error {
	if to == nil {
		return nil
	}
	// The sink comes from the compat packages, which Raft writes to. It has no expiry, so that a quiet region keeps its
	// metrics.
	sink, err := gometricsprom.NewPrometheusSinkFrom(gometricsprom.PrometheusOpts{
		Registerer: r.Registry,
		Name:       "meridian_raft_sink",
	})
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
