package metrics

import (
	"fmt"

	gometrics "github.com/hashicorp/go-metrics/compat"
	gometricsprom "github.com/hashicorp/go-metrics/compat/prometheus"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// latencies are the buckets of all durations here, in seconds.
var LatencyBuckets = prometheus.ExponentialBuckets(0.0001, 2.5, 14)

func (r Registry) GaugeFunc(name, help string, value func() float64) {
	promauto.With(r.Registry).NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value)
}

func (r Registry) CounterVec(name, help, label string, values []string) *prometheus.CounterVec {
	c := promauto.With(r.Registry).NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label})
	for _, value := range values {
		c.WithLabelValues(value)
	}
	return c
}

func (r Registry) Counter(name, help string) prometheus.Counter {
	return promauto.With(r.Registry).NewCounter(prometheus.CounterOpts{Name: name, Help: help})
}

func (r Registry) Gauge(name, help string) prometheus.Gauge {
	return promauto.With(r.Registry).NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
}

// Histogram is one of durations, in seconds.
func (r Registry) Histogram(name, help string) prometheus.Histogram {
	return promauto.With(r.Registry).NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: LatencyBuckets})
}

func Bool(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// Register makes the figures visible, Raft's among them. Raft knows only one
// sink in a process: with several nodes the last one to register has it.
func (r Registry) Publish(to prometheus.Registerer) error {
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

type Registry struct{ *prometheus.Registry }

func NewRegistry() Registry { return Registry{prometheus.NewRegistry()} }
