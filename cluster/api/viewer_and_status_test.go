package api

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/policycatalog"
)

const viewerPolicy = "MeridianViewerAccess"

func (h *harness) newViewer(tb testing.TB) *harness {
	tb.Helper()
	u := h.newUser(tb)
	h.ok(tb, "AttachPolicyToUser", u.named("PolicyName", viewerPolicy, "PolicyType", "System"))
	return u
}

// The viewer policy allows the reads that the console needs, but no write and no backup.
func TestViewerOnlyReads(t *testing.T) {
	document := policycatalog.SystemPolicy(viewerPolicy).Default().Document
	viewer, err := policycatalog.ParsePolicy(viewerPolicy, document)
	if err != nil {
		t.Fatal(err)
	}
	needed := strings.Fields(`DescribeStatus DescribeKeyring DescribeFeatureLevel GetTransportKey ListTrustedRegions
		SearchKeys DescribeKeyUse DescribeKeyReplicas ListKeyUsers DescribeUsers SearchAuditTrail ExplainRefusal`)
	for _, a := range protocol.Actions() {
		mustDeny := a.Kind != protocol.KindRead || a.Name == protocol.ActionSaveBackup
		for _, need := range a.Permissions {
			allowed := viewer.AllowsAction(need.Action)
			if allowed && mustDeny {
				t.Errorf("%s allows %s, which %s needs; want it denied", viewerPolicy, need.Action, a.Name)
			}
			if !allowed && slices.Contains(needed, a.Name) {
				t.Errorf("%s denies %s, which %s needs; want it allowed", viewerPolicy, need.Action, a.Name)
			}
		}
	}
}

// DescribeStatus reports each member's status, or why it is missing. Root can call it even without a quorum.
func TestDescribeStatus(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		h, region, servers := realRegion(t, 3)
		h.server = servers[0]
		viewer := h.newViewer(t)
		// wantMembers calls DescribeStatus. Its second argument is the number of members that are running, which are the
		// first ones in the list. Each of them must have a status, and each other member an error.
		wantMembers := func(caller *harness, running int) {
			t.Helper()
			r := caller.ok(t, "DescribeStatus", nil)
			var got protocol.RegionStatus
			if err := json.Unmarshal([]byte(r.text("Status")), &got); err != nil {
				t.Fatal(err)
			}
			if got.Status == nil || got.Status.Applied == 0 || len(got.Members) != 3 {
				t.Fatalf("got %s, want this node's status and three members", r.raw)
			}
			for i, m := range got.Members {
				hasStatus := m.Status != nil && m.Status.NodeID == m.ID
				if want := i < running; hasStatus != want {
					t.Errorf("member %s has a status: %t, want %t: %+v", m.ID, hasStatus, want, m)
				}
				if hasStatus != (m.Error == "") {
					t.Errorf("member %s is %+v, want either a status or an error", m.ID, m)
				}
			}
			if strings.Contains(r.raw, testSecret) || strings.Contains(r.raw, viewer.secret) {
				t.Error("the status contains a secret")
			}
		}
		wantMembers(viewer, 3)
		h.newUser(t, allow("meridian:DescribeCluster", "*")).fails(t, forbidden, "DescribeStatus", nil)
		region.Kill(1)
		region.Kill(2)
		time.Sleep(time.Minute) // On the simulated clock, this lets the remaining node's lease expire.
		wantMembers(h, 1)
	})
}
