package audit

import (
	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/audit/auditlog"
)

// metrics reads the trail's own figures when they are asked for.
type metrics struct{ recorder *Recorder }

func byFile(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("meridian_audit_"+name, help, []string{"file"}, nil)
}

var (
	linesDesc   = byFile("lines_total", "Lines written to the audit trail.")
	bytesDesc   = byFile("bytes", "Room that the audit trail takes on disk.")
	failingDesc = byFile("failing", "1 while the disk takes no lines.")
	oldestDesc  = byFile("oldest_record_age_seconds", "Age of the oldest record that this node keeps.")
	evictedDesc = byFile("evicted_files_total", "Files that were removed because of audit.keep or a full disk.")
	lostDesc    = byFile("lost_files_total", "Open files that another program removed, replaced or truncated.")
	gaveWayDesc = prometheus.NewDesc("meridian_audit_gave_way_total", "Files of uses that were removed for want of room on the disk.", nil, nil)
)

// Describe implements prometheus.Collector.
func (m metrics) Describe(to chan<- *prometheus.Desc) { prometheus.DescribeByCollect(m, to) }

// Collect implements prometheus.Collector.
func (m metrics) Collect(to chan<- prometheus.Metric) {
	for _, kind := range auditlog.Kinds {
		s := m.recorder.trail.Stats(kind)
		failing := 0.0
		if s.Failing {
			failing = 1
		}
		to <- prometheus.MustNewConstMetric(linesDesc, prometheus.CounterValue, float64(s.Lines), string(kind))
		to <- prometheus.MustNewConstMetric(bytesDesc, prometheus.GaugeValue, float64(s.Bytes), string(kind))
		to <- prometheus.MustNewConstMetric(failingDesc, prometheus.GaugeValue, failing, string(kind))
		to <- prometheus.MustNewConstMetric(evictedDesc, prometheus.CounterValue, float64(s.Evicted), string(kind))
		to <- prometheus.MustNewConstMetric(lostDesc, prometheus.CounterValue, float64(s.Lost), string(kind))
		to <- prometheus.MustNewConstMetric(oldestDesc, prometheus.GaugeValue, s.OldestAge.Seconds(), string(kind))
	}
	to <- prometheus.MustNewConstMetric(gaveWayDesc, prometheus.CounterValue, float64(m.recorder.trail.Stats(auditlog.Uses).GaveWay))
}
