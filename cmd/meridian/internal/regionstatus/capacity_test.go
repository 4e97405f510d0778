package regionstatus

import (
	"fmt"
	"testing"
	"time"

	"meridian/cluster/protocol"
)

// Nodes report that they are near various limits. The region's status must have one warning for each resource, and its
// overall state must still be "ok".
func TestCapacityWarningsLeaveTheRegionHealthy(t *testing.T) {
	all := []protocol.MemberStatus{serving("a", "leader", 10), serving("b", "follower", 10), serving("c", "follower", 10)}
	keys := protocol.LimitUsage{Resource: "keys", Setting: "limits.keys", Used: 8000, Max: 10_000}
	all[0].Status.NearLimits = []protocol.LimitUsage{keys, {Resource: "issuers", Used: 40, Max: 50}}
	// Node b allows 9,000 keys, and node a allows 10,000. The warning must name the lower limit.
	keys.Max = 9000
	all[1].Status.NearLimits = []protocol.LimitUsage{keys}
	// An audit log that reaches back 24 hours is long enough, and one of 29 minutes is not.
	all[1].Status.AuditHistory = 24 * time.Hour
	all[2].Status.AuditHistory = 29 * time.Minute
	// The warning about nonces begins at 80% of the limit. Node a is just below that, and node b has reached it.
	nonces := protocol.LimitUsage{Resource: "nonces of one user", Setting: "limits.nonces_per_key", Used: 799, Max: 1000}
	all[0].Status.Nonces = nonces
	nonces.Used++
	all[1].Status.Nonces = nonces
	view := statusFromOps(&protocol.OpsStatus{Ready: true, Status: all[0].Status, Members: all})
	want := []Problem{
		{"the region has 8 000 of at most 9 000 keys. Raise limits.keys on every node", runbookNearLimit},
		{"the region has 40 of at most 50 issuers. That limit is fixed", runbookNearLimit},
		{"b holds 800 nonces of one user, and throttles at 1 000. " +
			"Spread the calls over more nodes, use batches, or raise limits.nonces_per_key", runbookThrottled},
		{"the audit log of c reaches back only 29m0s for uses of keys. Raise audit.keep.uses, or ship the records", runbookAudit},
	}
	if view.State != StateOK || fmt.Sprint(view.Problems) != fmt.Sprint(want) {
		t.Errorf("got the state %s and the problems %v; want %s and %v", view.State, view.Problems, StateOK, want)
	}
}
