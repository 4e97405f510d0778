package audit

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/audit/auditlog"
)

// collector exports the audit log's statistics, which it reads at each scrape.
type collector struct{ recorder *Recorder }

// descByFile describes a metric whose "file" label is the kind of stream.
func descByFile(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("meridian_audit_"+name, help, []string{"file"}, nil)
}

var (
	recordsDesc = descByFile("lines_total", "Records written to the audit log.")
	bytesDesc   = descByFile("bytes", "Disk space used by the audit log.")
	failingDesc = descByFile("failing", "1 while audit records cannot be written to disk.")
	oldestDesc  = descByFile("oldest_record_age_seconds", "Age of the oldest audit record that this node retains.")
	evictedDesc = descByFile("evicted_files_total", "Audit log files removed because of audit.keep or a full disk.")
	lostDesc    = descByFile("lost_files_total",
		"Open audit log files that another program removed, replaced or truncated.")

	diskFullEvictionsDesc = prometheus.NewDesc(
		"meridian_audit_gave_way_total",
		"Audit log files of the kind uses that were evicted to free disk space.", nil, nil)
)

// Describe implements prometheus.Collector.
func (m collector) Describe(to chan<- *prometheus.Desc) { prometheus.DescribeByCollect(m, to) }

// Collect implements prometheus.Collector.
func (m collector) Collect(to chan<- prometheus.Metric) {
	for _, kind := range auditlog.Kinds {
		s := m.recorder.log.Stats(kind)
		failing := 0.0
		if s.Failing {
			failing = 1
		}
		to <- prometheus.MustNewConstMetric(recordsDesc, prometheus.CounterValue, float64(s.Records), string(kind))
		to <- prometheus.MustNewConstMetric(bytesDesc, prometheus.GaugeValue, float64(s.Bytes), string(kind))
		to <- prometheus.MustNewConstMetric(failingDesc, prometheus.GaugeValue, failing, string(kind))
		to <- prometheus.MustNewConstMetric(evictedDesc, prometheus.CounterValue, float64(s.Evicted), string(kind))
		to <- prometheus.MustNewConstMetric(lostDesc, prometheus.CounterValue, float64(s.Lost), string(kind))
		to <- prometheus.MustNewConstMetric(oldestDesc, prometheus.GaugeValue, s.OldestAge.Seconds(), string(kind))
	}
	evictions := m.recorder.log.Stats(auditlog.Uses).EvictedDiskFull
	to <- prometheus.MustNewConstMetric(diskFullEvictionsDesc, prometheus.CounterValue, float64(evictions))
}

// History returns the age of the oldest record of a use, or 0 if this process has not evicted any. After an
// eviction it returns at least one second, so that a log with no history left is not mistaken for a complete one.
func (r *Recorder) History() time.Duration {
	if !r.isOpen.Load() { // a node reports its status while it starts
		return 0
	}
	uses := r.log.Stats(auditlog.Uses)
	if uses.Evicted == 0 {
		return 0
	}
	return max(uses.OldestAge, time.Second)
}
