package migrate

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/spf13/cobra"

	"meridian/cluster/base/outfile"
	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/places"
)

// metricsFlag names the Prometheus textfile for a run's metrics.
type metricsFlag struct{ path string }

func (f *metricsFlag) addTo(c *cobra.Command) {
	c.Flags().StringVar(
		&f.path, "metrics-textfile", "",
		"`FILE` (NAME.prom) to write the run's metrics to at each checkpoint, or at each census of --places, for the "+
			"textfile collector of the Prometheus node exporter",
	)
}

// check fails if the flag names a file that cannot or must not be replaced.
func (f metricsFlag) check() error {
	if f.path == "" {
		return nil
	}
	return cmp.Or(checkMetricsFile(f.path), checkWritable([]namedFile{{"--metrics-textfile", f.path}}))
}

// writeSurvey writes the metrics of a census of --places, if the flag is set.
func (f metricsFlag) writeSurvey(survey *places.Survey) error {
	if f.path == "" {
		return nil
	}
	registry := prometheus.NewRegistry()
	registered := promauto.With(registry)
	left := registered.NewGaugeVec(prometheus.GaugeOpts{
		Name: "meridian_migrate_ciphertexts_left",
		Help: "Ciphertexts that the last census has found to move, by column, and by whether the file leaves that column.",
	}, []string{"column", "on_purpose"})
	for _, c := range survey.Columns {
		onPurpose := strconv.FormatBool(c.LeaveBecause != "")
		left.WithLabelValues(strings.ToValidUTF8(c.Name, "?"), onPurpose).Set(float64(c.NeedSource))
	}
	registered.NewGauge(prometheus.GaugeOpts{
		Name: "meridian_migrate_last_census_timestamp_seconds", Help: "Time of the last census of a run with --places.",
	}).SetToCurrentTime()
	done := registered.NewGauge(prometheus.GaugeOpts{Name: "meridian_migrate_done", Help: doneHelp})
	if survey.Verdict() == nil {
		done.Set(1)
	}
	return writeMetrics(f.path, registry)
}

// doneHelp is the same for all runs, because the node exporter rejects files that differ in the help of a metric.
const doneHelp = "1 once the whole input has been processed."

// metricsFile writes the metrics of a run. A nil metricsFile writes nothing.
type metricsFile struct {
	path     string
	printer  *cliout.Printer
	regions  []migrate.TrafficSource
	registry *prometheus.Registry
	failed   bool // a write error has been reported

	rows, waits                         *prometheus.GaugeVec
	input, output, done, lastCheckpoint prometheus.Gauge
}

// start writes the initial metrics and wraps cfg.Progress to rewrite them at each checkpoint. It returns nil if the
// flag is not set. A write error is fatal now, but only a warning once the run has started.
func (f *metricsFlag) start(p *cliout.Printer, cfg *migrate.Config) (*metricsFile, error) {
	if f.path == "" {
		return nil, nil
	}
	if err := checkMetricsFile(f.path); err != nil {
		return nil, err
	}
	m := &metricsFile{path: f.path, printer: p, regions: cfg.Regions, registry: prometheus.NewRegistry()}
	registered := promauto.With(m.registry)
	gauge := func(name, help string) prometheus.Gauge {
		return registered.NewGauge(prometheus.GaugeOpts{Name: "meridian_migrate_" + name, Help: help})
	}
	vector := func(name, help string, labels ...string) *prometheus.GaugeVec {
		return registered.NewGaugeVec(prometheus.GaugeOpts{Name: "meridian_migrate_" + name, Help: help}, labels)
	}
	m.rows = vector(
		"rows", "Rows processed up to the last checkpoint, across all starts of the run, by outcome.", "outcome",
	)
	m.waits = vector(
		"waits",
		"Calls since this start that a region throttled or could not serve (throttled), or that got no response from a "+
			"node (unreached).",
		"region", "reason",
	)
	m.input = gauge("input_bytes", "Bytes of input processed up to the last checkpoint.")
	m.output = gauge("output_bytes", "Bytes of output on disk.")
	m.done = gauge("done", doneHelp)
	m.lastCheckpoint = gauge(
		"last_checkpoint_timestamp_seconds",
		"Time of the last checkpoint; 0 until the first checkpoint since this start.",
	)
	if err := m.write(); err != nil {
		return nil, clierr.UsageError("--metrics-textfile: %w", err)
	}
	next := cfg.Progress
	cfg.Progress = func(c journal.Checkpoint) {
		if next != nil {
			next(c)
		}
		m.lastCheckpoint.SetToCurrentTime()
		m.update(c)
	}
	return m, nil
}

// finish writes the final metrics, which also covers a run that was already done.
func (m *metricsFile) finish(last journal.Checkpoint) {
	if m != nil {
		m.update(last)
	}
}

// update writes the metrics of a checkpoint. It warns about the first write error and ignores later ones.
func (m *metricsFile) update(c journal.Checkpoint) {
	for outcome, rows := range map[rowfile.Status]int64{
		rowfile.Moved: c.Counts.Moved, rowfile.Kept: c.Counts.Kept, rowfile.Skipped: c.Counts.Skipped,
		rowfile.Failed: c.Counts.Failed,
	} {
		m.rows.WithLabelValues(string(outcome)).Set(float64(rows))
	}
	m.input.Set(float64(c.Input))
	m.output.Set(float64(c.Output))
	if c.Done {
		m.done.Set(1)
	}
	if err := m.write(); err != nil && !m.failed {
		m.failed = true
		fmt.Fprintf(m.printer.Err, "warning: metrics: %v\n", err)
	}
}

// write updates each region's counts of throttled and unreached calls, and writes all metrics to the file.
func (m *metricsFile) write() error {
	for _, r := range m.regions {
		t := r.Traffic()
		m.waits.WithLabelValues(t.Region, "throttled").Set(float64(t.Throttled))
		m.waits.WithLabelValues(t.Region, "unreached").Set(float64(t.Unreached))
	}
	return writeMetrics(m.path, m.registry)
}

func writeMetrics(name string, registry *prometheus.Registry) error {
	path, err := outfile.StoredPath(name)
	if err != nil {
		return err
	}
	return prometheus.WriteToTextfile(path, registry)
}
