package daemon

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"meridian/cmd/meridian/internal/cli/process"
)

// newRegistry returns a metrics registry with the Go runtime, process and build collectors.
func newRegistry() *prometheus.Registry {
	r := prometheus.NewRegistry()
	r.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		collectors.NewBuildInfoCollector(),
		newBuildInfoMetric(process.ThisBuild()),
	)
	return r
}

// newBuildInfoMetric returns a gauge whose value is always 1 and whose labels describe the build.
func newBuildInfoMetric(b process.Build) prometheus.Collector {
	g := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "meridian_build_info", Help: "Always 1; the labels identify the running build.",
		ConstLabels: prometheus.Labels{
			"version": b.Version, "commit": b.Commit, "commit_date": b.Date, "modified": strconv.FormatBool(b.Modified),
		},
	})
	g.Set(1)
	return g
}
