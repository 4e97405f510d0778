package regionstatus

import (
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
)

// Several nodes have trouble with the signing keys of OIDC issuers. The status must show one warning for each issuer.
// All three nodes report the issuer "ci": two cannot update its keys at all, and the third only skips a malformed key.
// The warning must name the first two nodes, and quote the older of their errors.
func TestFailingIssuerIsReportedOnceAndLeavesTheRegionHealthy(t *testing.T) {
	since := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	all := []protocol.MemberStatus{serving("a", "leader", 10), serving("b", "follower", 10), serving("c", "follower", 10)}
	all[0].Status.Issuers = []protocol.IssuerProblem{{ID: "1", Name: "ci", Error: "later", Since: since.Add(time.Hour)}}
	all[1].Status.Issuers = []protocol.IssuerProblem{
		{ID: "1", Name: "ci", Error: "status 404", Since: since},
		{ID: "2", Name: "prod", Error: "it has no key"},
	}
	all[2].Status.Issuers = []protocol.IssuerProblem{
		{ID: "1", Name: "ci", Error: "key 1 is malformed", OnlySkipsKeys: true},
		{ID: "3", Name: "dev", Error: "key 2 is malformed", OnlySkipsKeys: true},
	}
	view := statusFromOps(&protocol.OpsStatus{Ready: true, Status: all[0].Status, Members: all})
	want := []string{
		"a, b cannot update the keys of issuer ci since 2026-01-02 03:04:05 UTC: status 404.",
		"b cannot update the keys of issuer prod: it has no key.",
		"issuer dev publishes keys that the region skips: key 2 is malformed.",
	}
	if view.State != StateOK || len(view.Problems) != len(want) {
		t.Fatalf("got the state %s and the problems %q, want %s and %q", view.State, view.Problems, StateOK, want)
	}
	for i, p := range view.Problems {
		if !strings.HasPrefix(p.Text, want[i]) || p.Runbook != runbookIssuerKeys {
			t.Errorf("got %q with the runbook %s, want %q with %s", p.Text, p.Runbook, want[i], runbookIssuerKeys)
		}
	}
}
