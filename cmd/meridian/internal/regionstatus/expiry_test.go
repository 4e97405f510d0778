package regionstatus

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/protocol"
)

// statusWithExpiry returns the status of a region in which something expires at the given time. The callback writes
// that expiry into each follower's report. The leader runs an older release, which reports no expiries.
func statusWithExpiry(set func(*protocol.NodeStatus, time.Time), end time.Time) Status {
	all := []protocol.MemberStatus{serving("a", "leader", 11), serving("b", "follower", 10), serving("c", "follower", 10)}
	for _, m := range all[1:] {
		m.Status.Certificates = &protocol.CertificateStatus{Node: protocol.CertificateExpiry{End: end, Renews: true}}
		m.Status.Expiring = new(protocol.ExpiryStatus)
		set(m.Status, end)
	}
	return statusFromOps(&protocol.OpsStatus{Ready: true, Status: all[0].Status, Members: all})
}

// The region's status warns about a certificate, key material or access key from 30 days before it expires, and also
// after it has expired. There is only one warning even if two nodes report the expiry, and the region's state stays
// "ok". The fake clock starts on 2000-01-01.
func TestEachKindOfExpiryTakesOneLineAndLeavesTheRegionHealthy(t *testing.T) {
	kinds := map[string]func(*protocol.NodeStatus, time.Time){
		"the API's CA":     func(s *protocol.NodeStatus, end time.Time) { s.Certificates.API.CAEnd = end },
		"the cluster's CA": func(s *protocol.NodeStatus, end time.Time) { s.Certificates.Node.CAEnd = end },
		"region pair":      func(s *protocol.NodeStatus, end time.Time) { s.Certificates.API.BridgeEnd = end },
		"b (api), c (api)": func(s *protocol.NodeStatus, end time.Time) { s.Certificates.API.End = end },
		"b (cluster)":      func(s *protocol.NodeStatus, _ time.Time) { s.Certificates.Node.Renews = false },
		"material of the first of at least 1 000 keys": func(s *protocol.NodeStatus, end time.Time) {
			s.Expiring.Material = protocol.ExpiringKeys{First: end, Count: protocol.MaxExpiringKeys}
		},
		"1 access key": func(s *protocol.NodeStatus, end time.Time) {
			s.Expiring.AccessKeys = protocol.ExpiringKeys{First: end, Count: 1}
		},
	}
	dates := map[time.Duration]string{protocol.ExpiryNotice: "expires on 2000-01-31", -time.Hour: "expired on 1999-12-31"}
	synctest.Test(t, func(t *testing.T) {
		for kind, set := range kinds {
			if view := statusWithExpiry(set, time.Now().Add(protocol.ExpiryNotice+time.Second)); len(view.Problems) > 0 {
				t.Errorf("%s: got %q more than 30 days ahead, want no problem", kind, view.Problems)
			}
			for left, date := range dates {
				view := statusWithExpiry(set, time.Now().Add(left))
				isNamed := strings.Contains(view.WorstProblem(), kind) && strings.Contains(view.WorstProblem(), date)
				if view.State != StateOK || len(view.Problems) != 1 || !isNamed {
					t.Errorf("got %s and %q, want ok and one problem with %q and %q", view.State, view.Problems, kind, date)
				}
			}
		}
	})
}
