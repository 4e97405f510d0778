package simulation

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/membership/authority"
	"meridian/cluster/node"
	"meridian/store/storepb"
)

// restartAt stops all nodes, and starts them at a later simulated time. It returns the metrics of the first node.
func (r *region) restartAt(later time.Time) prometheus.Gatherer {
	metrics := prometheus.NewRegistry()
	r.kill(r.nodes...)
	time.Sleep(time.Until(later))
	r.nodes[0].configure = func(c *node.Config) { c.Metrics = metrics }
	r.start(r.nodes...)
	r.awaitService(r.nodes...)
	r.nodes[0].configure = nil
	return metrics
}

func (r *region) awaitExpiryMetric(metrics prometheus.Gatherer, kind string, want time.Time) {
	r.Helper()
	r.await("the metric of "+kind+" is "+want.String(), func() bool {
		families, err := metrics.Gather()
		r.must(err)
		for _, family := range families {
			for _, m := range family.Metric {
				if family.GetName() == "meridian_expiry_timestamp_seconds" && m.Label[0].GetValue() == kind {
					return int64(m.Gauge.GetValue()) == want.Unix()
				}
			}
		}
		return false
	})
}

// importCAFor31Days replaces the region's CA with one that expires in 31 days, and returns the time of that expiry.
// Simulating the ten years of the original CA would take minutes.
func (r *region) importCAFor31Days() time.Time {
	a, err := authority.New("short", time.Now().Add(31*day-3650*day))
	r.must(err)
	r.must(r.importCA(r.nodes[0], a))
	return a.NotAfter()
}

// The region restarts a day after its CA has expired. The expiry metrics must show that date, and importing a new CA
// must renew all certificates. The metric for certificates that an operator must renew by hand is 0, because there are
// none.
func TestExpiredCAsAreReportedAndReplaced(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		_, n2, _ := r.grownToThree()
		end := r.importCAFor31Days()
		metrics := r.restartAt(end.Add(day))
		r.awaitExpiryMetric(metrics, "api_ca", end)
		r.awaitExpiryMetric(metrics, "cluster_ca", end)

		next := r.externalCA()
		r.must(r.importCA(n2, next))
		r.awaitFresh(".crt", next.Root())
		r.awaitFresh("-api.crt", next.Root())
		r.awaitExpiryMetric(metrics, "api_ca", next.NotAfter())
		r.awaitExpiryMetric(metrics, "manual_certificate", time.Unix(0, 0))
	})
}

// A bridge certificate is a cross-signature: it lets clients that trust only the previous CA verify certificates from
// the new one. A metric gives its expiry date. The metric must still show that date six days after the expiry, and be 0
// after eight days.
func TestBridgeIsReportedUntilAWeekAfterItsExpiry(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		end := r.importCAFor31Days()
		metrics := r.restartAt(end.Add(-day))
		next := r.externalCA()
		r.must(r.importCA(r.nodes[0], next))
		r.awaitExpiryMetric(metrics, "bridge", end)
		r.awaitExpiryMetric(r.restartAt(end.Add(6*day)), "bridge", end)

		metrics = r.restartAt(end.Add(8 * day))
		r.awaitExpiryMetric(metrics, "api_ca", next.NotAfter())
		r.awaitExpiryMetric(metrics, "bridge", time.Unix(0, 0))
	})
}

func TestExpiryOfManualCertificatesAndTheirCAIsReported(t *testing.T) {
	simulate(t, 1, func(r *region) {
		metrics := r.restartAt(time.Now())
		r.awaitExpiryMetric(metrics, "manual_certificate", r.certificates("n1.crt")[0].NotAfter)
		r.awaitExpiryMetric(metrics, "cluster_ca", r.certificates("ca.crt")[0].NotAfter)
	})
}

// An access key with a lifetime of 31 days must count as expiring during its last 30 days, and no longer once it has
// expired. An access key with a lifetime of only 30 days is never counted, and never shown in the expiry metric.
func TestExpiryOfAnAccessKeyIsCountedForItsLast30Days(t *testing.T) {
	simulate(t, byInit, func(r *region) {
		n1 := r.nodes[0]
		now := time.Now()
		end := now.Add(31 * day)
		user := &storepb.User{Id: "1", Name: "app", AccessKeys: []*storepb.AccessKey{
			{Id: "long", CreatedMs: now.UnixMilli(), ExpiresMs: end.UnixMilli()},
			{Id: "30-days-rounded-up", CreatedMs: now.UnixMilli(), ExpiresMs: now.Add(30*day + time.Second).UnixMilli()},
		}}
		_, err := n1.open.Load().Propose(r.Context(), &storepb.Command{
			Body: &storepb.Command_SetUser{SetUser: &storepb.SetUser{Name: user.Name, User: user, Limit: 1}},
		})
		r.must(err)
		for _, step := range []struct {
			left  time.Duration // the time that is left until the access key "long" expires
			first time.Time     // the expected metric: the time of the next expiry, or 0 for none
			count int           // the expected number of expiring access keys
		}{{30*day + time.Minute, end, 0}, {30 * day, end, 1}, {0, time.Unix(0, 0), 0}} {
			r.awaitExpiryMetric(r.restartAt(end.Add(-step.left)), "access_key", step.first)
			if got := n1.status().Expiring.AccessKeys.Count; got != step.count {
				r.Errorf("%v before the expiry: got %d access keys, want %d", step.left, got, step.count)
			}
		}
	})
}
